//! The vote record in a restore. One old machine and the record are a majority, so the record must not vote again.

use baton_actors::consensus::members::fence::Inspection;
use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_ports::vote_store::{VoteStoreError, VoteStores};
use baton_runtime::config::Config;
use baton_runtime::this_thread;
use baton_storage::Store;

/// Erases the record of the backup's cluster. Only warns if its store fails, which may be lost with the machines.
pub(super) fn erase(config: &Config, store: &Store) -> Result<(), ExitError> {
    let membership = store.reader().membership();
    let record = membership.membership().nodes().find(|(_, member)| member.is_record());
    let Some(address) = record.map(|(_, member)| &member.address) else { return Ok(()) };
    let erase = async {
        let client = config.raft.record.open(address)?;
        Inspection::read(&*client).await?.erase(&*client, store.cluster().unwrap_or_default()).await
    };
    let cause = match this_thread()?.block_on(erase) {
        Ok(None) => {
            note(&format!("erased the vote record {address}"));
            return Ok(());
        }
        Ok(Some(other)) => format!("it belongs to cluster {other}, and not to the backup's"),
        Err(VoteStoreError::Conflict) => {
            return Err(ExitError::retry_later(format!(
                "nothing was changed: a member still writes the vote record {address}. Stop it, and try again"
            )));
        }
        Err(error) => error.to_string(),
    };
    note(&format!(
        "warning: the vote record {address} was not erased: {cause}. Unless another chain uses it, delete it before the \
         start: with its vote, one old machine can continue the old chain"
    ));
    Ok(())
}
