use uuid::Uuid;

use super::*;

const LIMIT: Duration = Duration::from_secs(1);

fn member(number: u64) -> Member {
    let storage = Uuid::from_u64_pair(number + 1, number + 1);
    Member { name: format!("n{number}"), address: format!("host{number}"), storage, ..Member::default() }
}

fn id(number: u64) -> MemberId {
    MemberId::of(member(number).storage)
}

/// Runs three members for `millis`, and returns the reasons of `n0` and its number of probes.
fn run(leader: u64, millis: u64, can_call: impl Fn(u64, u64) -> bool) -> (Vec<String>, usize) {
    let start = Instant::now();
    let (own, others, voters) = (member(0), [member(1), member(2)], [id(0), id(1), id(2)]);
    let mut links = Links::new(LIMIT);
    links.set_members(others.iter(), start);
    let (mut reasons, mut probes) = (vec![], 0);
    for now in (0..millis).step_by(50).map(|ms| start + Duration::from_millis(ms)) {
        let probed = links.begin_probes(now);
        probes += probed.len();
        for other in [1, 2] {
            if can_call(other, 0) {
                links.on_call(id(other), now);
            }
            links.on_reply(id(other), (!can_call(0, other)).then(|| "refused".to_owned()), now);
            if probed.contains(&member(other)) {
                let (reached, failed): (Vec<_>, Vec<_>) =
                    [0, 3 - other].into_iter().partition(|to| can_call(other, *to));
                let ids = |numbers: Vec<u64>| numbers.into_iter().map(id).collect();
                let report = LinkReport { status: None, reached: ids(reached), failed: ids(failed) };
                links.on_probed(id(other), can_call(0, other).then_some(report), now);
            }
        }
        reasons = links.review(Roles { own: &own, leader: Some(id(leader)), voters: &voters }, now);
    }
    (reasons.iter().map(Reason::to_string).collect(), probes)
}

#[test]
fn a_healthy_cluster_sends_no_probes() {
    assert_eq!(run(0, 5_000, |_, _| true), (vec![], 0));
}

#[test]
fn a_dead_member_and_a_short_cut_are_no_reasons() {
    assert_eq!(run(0, 5_000, |from, to| from != 1 && to != 1).0, [""; 0]);
    assert_eq!(run(0, 1_400, |_, to| to != 0).0, [""; 0]);
    assert_eq!(run(1, 950, |from, _| from != 0).0, [""; 0]);
}

#[test]
fn a_member_must_be_callable_by_the_leader_and_by_a_majority() {
    assert_eq!(run(0, 2_000, |_, to| to != 0).0, ["inbound: n1 and n2 cannot call n0 at host0"]);
    assert_eq!(run(1, 2_000, |from, to| (from, to) != (1, 0)).0, ["inbound: n1 cannot call n0 at host0"]);
    assert_eq!(run(0, 2_000, |from, to| (from, to) != (1, 0)).0, [""; 0]);
    let (crossed, _) = run(0, 2_000, |from, to| ![(1, 0), (0, 2)].contains(&(from, to)));
    assert_eq!(crossed.last().unwrap(), "inbound: n1 cannot call n0 at host0");
}

#[test]
fn the_weight_of_a_failing_call_depends_on_the_callee() {
    let cut = "cannot call n1 at host1: refused";
    assert_eq!(run(1, 2_000, |from, to| (from, to) != (0, 1)).0, [format!("leader_link: {cut}")]);
    assert_eq!(run(2, 2_000, |from, to| from + to != 1).0, [format!("link: {cut}")], "n2 reaches n1");
    let (reasons, _) = run(2, 2_000, |from, _| from != 0);
    assert_eq!(reasons.last().unwrap(), "outbound: reaches no majority without n1 and n2");
}

#[test]
fn the_encoding_of_a_report_is_stable() {
    let report = LinkReport { status: None, reached: vec![MemberId(7)], failed: vec![MemberId(8)] };
    assert_eq!(super::super::wire::encode(&report)[..], [1, 0, 1, 7, 1, 8]);
}
