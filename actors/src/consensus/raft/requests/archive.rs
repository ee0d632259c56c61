//! Records in the log that the chain has an archive, so that a member without `archive.url` cannot end it unnoticed.
//!
//! A leader with an archive records it. Only a leader without one, and with `archive.ended`, records its end.

use baton_messages::cluster::ChangeError;
use baton_messages::command::Command;
use baton_messages::facts::Fact;
use baton_messages::reason::Kind;
use baton_messages::types::Term;
use tracing::{info, warn};

use crate::consensus::members::services::{Services, holdings};
use crate::consensus::raft::change;
use crate::consensus::raft::proposing::confirmed;

const UNREADABLE: &str = "the chain has an archive, but this member has no archive.url, so it neither uploads nor prunes: \
                          set archive.url, or archive.ended on all members";
const ENDING: &str = "archive.ended is set: this member prunes again once a member with that setting has led";

/// Reports an archive that this member lacks and, on the leader, updates the record.
///
/// # Errors
///
/// Returns an error if the record is not committed.
pub(super) async fn review(services: &Services) -> Result<(), ChangeError> {
    let shared = &services.cluster;
    let has_own = services.links.archive.is_some();
    let recorded = shared.reader().has_archive();
    let before = std::mem::replace(&mut holdings::state(services).had_archive, recorded);
    if recorded != before && !has_own && !shared.own.witness {
        report(services, recorded);
    }

    let is_ended = services.links.ends_archive;
    let has_archive = has_own || (recorded && !is_ended);
    if has_archive == recorded {
        return Ok(());
    }
    let Ok((raft, view)) = change::leading(shared) else { return Ok(()) };
    let term = Term(view.current_term);
    // An earlier leader's record may not be applied yet.
    if shared.reader().applied().is_none_or(|(_, applied)| applied != term) {
        return Ok(());
    }
    confirmed(shared, &raft, term, Command::Fact(Fact::Archive(has_archive))).await.map(drop)
}

fn report(services: &Services, has_archive: bool) {
    let cause = if services.links.ends_archive { ENDING } else { UNREADABLE };
    if has_archive {
        warn!("{cause}");
    } else {
        info!("the chain's archive has ended");
    }
    services.links.reasons.do_send(Kind::Archive.found(has_archive.then(|| cause.to_owned())));
}
