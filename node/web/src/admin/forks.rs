//! Shows a member's evidence of a fork in the cluster status.

use std::time::Duration;

use baton_messages::types::Timestamp;
use baton_storage::Evidence;

use crate::admin::status::Status;

/// Duration of the warning, equal to that of the alert. A branch that continues leaves new evidence after it.
const SHOWN_FOR: Duration = Duration::from_secs(3_600);

/// Adds the lowest recent fork to the reporting member's notes. `now` is the time of the tip.
pub(super) fn note(status: &mut Status, evidence: &[Evidence], now: Timestamp) {
    let recent = evidence.iter().filter(|it| now < it.found.plus(SHOWN_FOR));
    let own = status.members.iter_mut().find(|line| Some(&line.id) == status.member_id.as_ref());
    if let (Some(own), Some(fork)) = (own, recent.min_by_key(|it| it.height)) {
        own.notes.push(format!(
            "the chain has forked: the key signed two blocks of height {}; see \
             docs/operate/failures.md#the-key-signed-two-blocks",
            fork.height
        ));
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::SignedHeader;
    use baton_messages::types::Height;

    use super::*;
    use crate::admin::show::page;
    use crate::admin::status::{behind, status, tests::node_status};

    #[test]
    fn the_status_warns_of_the_lowest_fork_for_an_hour() {
        let found = Timestamp(1);
        let evidence = [8, 5].map(|height| Evidence {
            height: Height(height),
            first: SignedHeader::default(),
            first_from: String::new(),
            second: SignedHeader::default(),
            second_from: String::new(),
            found,
        });
        let warning = "n1: the chain has forked: the key signed two blocks of height 5;";
        for (now, is_shown) in [(found, true), (found.plus(SHOWN_FOR), false)] {
            let mut status = status("n1", &node_status());
            note(&mut status, &evidence, now);
            assert_eq!(page(&status).contains(warning), is_shown);
            assert_eq!(behind(&status), None, "the member stays eligible");
        }
    }
}
