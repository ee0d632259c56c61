//! A user's program: it depends on the behaviour of a DA layer, of reasons and of the EVM.

mod da;
mod evm;

use baton_messages::cluster::Condition;
use baton_messages::reason::{Effect, Kind};

#[test]
fn a_warning_is_a_reason_that_leaves_a_member_eligible() {
    let with = |reason: &str| Condition { reasons: vec![reason.to_owned()], ..Condition::default() };
    assert!(with("deadline: a certificate expires").is_eligible());
    assert!(!with("disk: it is full").is_eligible() && !with("any other text").is_eligible());
    assert_eq!(with("disk: it is full").kinds().collect::<Vec<_>>(), [Kind::Disk]);
    assert_eq!(Kind::Disk.because("it is full").to_string(), "disk: it is full");
    assert!(Kind::Disk.has(Effect::Stops) && Kind::Deadline.is_warning());
}
