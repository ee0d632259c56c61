//! Records the chain's DA network in the log (ADR 66). The leader needs no grant, which may depend on the record.

use std::error::Error;
use std::time::Duration;

use baton_messages::command::{Command, DaNote, Lane, NoteEntry};
use baton_messages::da_network::{DaNetworkSeen, Standing};
use baton_messages::facts::Fact;
use baton_messages::types::Term;
use tracing::{debug, warn};

use crate::consensus::members::services::{Services, da_networks};
use crate::consensus::raft::change;
use crate::consensus::raft::proposing::confirmed;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

pub(crate) async fn review(services: &Services, seen: DaNetworkSeen) {
    if let Some(_turn) = da_networks::note(services, &seen)
        && let Err(error) = record(services, &seen).await
    {
        debug!(%error, network = seen.id, "the DA network is not recorded");
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

async fn record(services: &Services, seen: &DaNetworkSeen) -> Result<(), Box<dyn Error>> {
    let shared = &services.cluster;
    let reader = services.cluster.reader();
    let Ok((raft, view)) = change::leading(shared) else { return Ok(()) };
    let term = Term(view.current_term);
    // An earlier leader's record may not be applied yet.
    if reader.applied().is_none_or(|(_, applied)| applied != term) {
        return Ok(());
    }
    let logged = reader.logged_da_network();
    let known = reader.da_network()?;
    let moves = seen.standing == Standing::Destination && known.as_ref() != Some(&seen.id);
    let id = match known {
        Some(_) if !moves && logged.is_some() => return Ok(()),
        Some(known) if !moves => known,
        _ => {
            let agreed = da_networks::agreed(services, &view, seen).await;
            agreed.filter(|id| !moves || *id == seen.id).ok_or("too few voters use it")?
        }
    };
    let mut commands = vec![];
    if moves {
        warn!(network = id, "the chain moves to another DA network: posting all blocks again");
        // These notes come first, so that no log has the new network without them.
        let first = reader.initial_height();
        let progress = reader.da_progress();
        for (lane, done) in [(Lane::Header, progress.headers), (Lane::Data, progress.data)] {
            let lost = NoteEntry { lane, blocks: (first, done), note: DaNote::Lost };
            commands.extend((done >= first).then_some(Command::Note(lost)));
        }
    }
    commands.push(Command::Fact(Fact::DaNetwork(id.clone())));
    for command in commands {
        confirmed(shared, &raft, term, command).await?;
    }
    Ok(shared.store.keep_da_network(&id).await?)
}
