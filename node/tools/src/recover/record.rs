//! The vote record in a recovery: it may know of later commits, and must never vote for the old cluster again.

use std::sync::Arc;

use baton_actors::consensus::members::fence::{Evidence, Inspection};
use baton_base::exit::ExitError;
use baton_base::logging::note;
use baton_ports::vote_store::{VoteStore, VoteStoreError, VoteStores};
use baton_runtime::config::Config;
use baton_storage::{LogIdRecord, Store, SurvivorState};
use uuid::Uuid;

/// A record that does not contradict the recovery.
pub(super) struct CheckedRecord {
    client: Arc<dyn VoteStore>,
    inspection: Inspection,
}

impl CheckedRecord {
    /// Compares the membership's record with the survivor's log. Returns `None` if there is no record to fence.
    pub(super) async fn read(
        config: &Config,
        store: &Store,
        survivor: &SurvivorState,
        unreachable_ok: bool,
    ) -> Result<Option<Self>, ExitError> {
        let Some(member) = survivor.others.iter().find(|member| member.is_record()) else { return Ok(None) };
        let address = &member.address;
        let uncertain = |why: &str| {
            let doubt =
                format!("the other machine may have committed later blocks: the vote record {address} {why}");
            if !unreachable_ok {
                return Err(ExitError::retry_later(format!(
                    "nothing was changed: {doubt}. If you are certain that there are none, add --unreachable-ok"
                )));
            }
            note(&format!("warning: {doubt}"));
            Ok(())
        };
        let read = async {
            let client = config.raft.record.open(address)?;
            Ok::<_, VoteStoreError>(Self { inspection: Inspection::read(&*client).await?, client })
        };
        let record = match read.await {
            Ok(record) => record,
            Err(error) => {
                uncertain(&format!("cannot be read ({error})"))?;
                note(
                    "warning: the vote record still votes for the old cluster: delete it if its store returns",
                );
                return Ok(None);
            }
        };
        let (cluster, highest) = (store.cluster().unwrap_or_default(), store.record_counter(member.storage)?);
        match record.inspection.evidence(survivor, cluster, highest) {
            Evidence::Complete => Ok(Some(record)),
            Evidence::Lacks(LogIdRecord { term, index }) => Err(ExitError::config(format!(
                "nothing was changed: the vote record {address} has entry {index} of term {term}, which this member \
                 lacks: start the other machine. If its disk is lost, delete the record, back up this member and restore \
                 the backup, which fetches the later blocks from DA and peers"
            ))),
            Evidence::OtherCluster(other) => Err(ExitError::config(format!(
                "nothing was changed: the vote record {address} belongs to cluster {other}, so the other machine may \
                 have been recovered already: join it with a new home. Delete the record only if that cluster is gone"
            ))),
            _ => uncertain("was deleted, replaced or restored").map(|()| Some(record)),
        }
    }

    /// Takes the record from the old cluster.
    pub(super) async fn fence(&self, survivor: &SurvivorState, new_cluster: Uuid) -> Result<(), ExitError> {
        self.inspection.fence(&*self.client, survivor, new_cluster).await.map_err(|error| {
            ExitError::retry_later(format!(
                "this member was not changed, because the vote record cannot be fenced: {error}. Make sure that the other \
                 machine has stopped, and try again"
            ))
        })
    }
}
