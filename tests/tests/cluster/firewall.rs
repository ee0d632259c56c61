//! Tests of P16: who can call whom, and whether clients are served.

use std::time::Duration;

use baton_messages::cluster::{PrepareStop, StopRefused};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use sim::cluster_run;
use sim::themes::firewall::{Firewall, Site, Voters};

type Link = (usize, usize);

/// Returns the links whose bits are set in `pattern`.
fn closed(voters: Voters, pattern: u64) -> Vec<Link> {
    let links = voters.links().into_iter().enumerate();
    links.filter(|(bit, _)| pattern & (1 << bit) != 0).map(|(_, link)| link).collect()
}

/// Closes the links of each pattern in a new cluster, and prints a row for it. Returns those without service.
fn unserved(voters: Voters, patterns: impl IntoIterator<Item = u64>) -> Vec<(Vec<Link>, String)> {
    let mut failures = vec![];
    for pattern in patterns {
        let firewall = if pattern.count_ones() % 2 == 0 { Firewall::Rejects } else { Firewall::Drops };
        let (outage, leader) = cluster_run(pattern, move |seed| {
            let mut site = Site::start(seed, voters, None);
            site.close(&closed(voters, pattern), firewall);
            let outage = site.outage();
            let leader = site.members.iter().position(|index| Some(*index) == site.cluster.leader());
            site.cluster.come_to_rest();
            (outage, leader)
        });
        let links = closed(voters, pattern);
        let shown =
            outage.as_ref().map_or("no service".to_owned(), |time| format!("{} ms", time.as_millis()));
        println!("| {voters:?} | {links:?} | {} | {shown} | {leader:?} |", voters.has_majority(&links));
        failures.extend(outage.err().map(|failure| (links, failure)));
    }
    failures
}

/// Requires service wherever a majority can call each other.
fn assert_majorities_serve(voters: Voters, patterns: impl IntoIterator<Item = u64>) {
    let mut failures = unserved(voters, patterns);
    failures.retain(|(links, _)| voters.has_majority(links));
    assert!(failures.is_empty(), "P16: {failures:#?}");
}

#[test]
fn three_members_serve_in_every_pattern_with_a_majority() {
    assert_majorities_serve(Voters::Three, 0..64);
}

#[test]
fn two_members_and_a_witness_do_too() {
    assert_majorities_serve(Voters::Witness, 0..64);
}

#[test]
fn two_members_and_the_record_serve_in_every_pattern() {
    assert_majorities_serve(Voters::Record, 0..4);
}

#[test]
fn five_members_serve_in_a_sample_of_patterns() {
    let mut rng = StdRng::seed_from_u64(5);
    // Every second pattern also closes the leader's port to all others.
    let to_leader = 0x1_1110;
    let patterns =
        [0, to_leader].into_iter().cycle().map(|bits| bits | ((rng.next_u64() & rng.next_u64()) % (1 << 20)));
    let with_majority = patterns.filter(|pattern| Voters::Five.has_majority(&closed(Voters::Five, *pattern)));
    assert_majorities_serve(Voters::Five, with_majority.take(40));
}

#[test]
fn a_leader_whose_port_is_closed_hands_over_for_good() {
    for firewall in [Firewall::Rejects, Firewall::Drops] {
        cluster_run(1, move |seed| {
            let mut site = Site::start(seed, Voters::Three, None);
            let first = site.members[0];
            site.close(&[(1, 0), (2, 0)], firewall);
            site.outage().unwrap();
            let successor = site.cluster.wait_for_leader();
            assert_ne!(successor, first);
            let view = site.cluster.view(successor);
            let reports = view.members.iter().filter_map(|member| member.condition.as_ref());
            let reasons: Vec<_> = reports.flat_map(|report| &report.reasons).collect();
            let link = format!("cannot call {}", sim::name(first));
            assert!(reasons.iter().any(|reason| reason.text.contains(&link)), "{reasons:?}");
            site.cluster.pass(Duration::from_secs(20));
            assert_eq!(site.cluster.leader(), Some(successor));
            site.cluster.heal();
            site.cluster.pass(Duration::from_secs(3));
            assert_eq!(site.cluster.unready(first), [""; 0]);
            site.cluster.come_to_rest();
        });
    }
}

/// Returns the reasons of all members, as one member's status shows them.
fn reasons(site: &mut Site, index: usize) -> Vec<String> {
    let view = site.cluster.view(index);
    let reports = view.members.iter().filter_map(|member| member.condition.as_ref());
    reports.flat_map(|report| &report.reasons).map(ToString::to_string).collect()
}

#[test]
fn a_leader_that_loses_large_messages_hands_over_for_good() {
    for links in [[(0, 1), (0, 2)], [(1, 0), (2, 0)]] {
        cluster_run(1, move |seed| {
            let mut site = Site::start(seed, Voters::Three, None);
            let first = site.members[0];
            site.narrow(&links);
            site.outage().unwrap();
            let successor = site.cluster.wait_for_leader();
            assert_ne!(successor, first);
            site.cluster.pass(Duration::from_secs(20));
            assert_eq!(site.cluster.leader(), Some(successor));
            let found = reasons(&mut site, successor);
            let link = format!("link: cannot call {}", sim::name(first));
            assert!(found.iter().any(|text| text.starts_with(&link) && text.contains("MTU")), "{found:?}");
            site.cluster.heal();
            site.cluster.pass(Duration::from_secs(7));
            assert_eq!(reasons(&mut site, successor), [""; 0]);
            site.cluster.come_to_rest();
        });
    }
}

#[test]
fn a_follower_that_loses_large_messages_is_only_not_ready() {
    for link in [(0, 1), (1, 0)] {
        cluster_run(1, move |seed| {
            let mut site = Site::start(seed, Voters::Three, None);
            site.narrow(&[link]);
            site.outage().unwrap();
            assert_eq!(site.cluster.leader(), Some(site.members[0]));
            let unready = site.cluster.unready(site.members[1]);
            assert!(unready.iter().any(|reason| reason.contains("leader_link")), "{unready:?}");
            site.cluster.come_to_rest();
        });
    }
}

#[test]
fn a_leader_stays_if_every_member_would_fare_the_same() {
    cluster_run(2, |seed| {
        let mut site = Site::start(seed, Voters::Three, None);
        // Each member can call only the next one.
        site.close(&[(1, 0), (2, 1), (0, 2)], Firewall::Drops);
        site.outage().unwrap();
        site.cluster.pass(Duration::from_secs(20));
        assert_eq!(site.cluster.leader(), Some(site.members[0]));
        site.cluster.come_to_rest();
    });
}

fn may_stop(site: &mut Site, position: usize) -> Result<(), StopRefused> {
    let stop = PrepareStop { force: false };
    let reply = site
        .cluster
        .ask(site.members[position], async move |node| node.ports().prepare_stop.send(stop).await);
    reply.expect("it runs").expect("its supervisor replies")
}

#[test]
fn a_leader_is_needed_while_its_followers_are_cut_apart() {
    cluster_run(3, |seed| {
        let mut site = Site::start(seed, Voters::Three, None);
        site.close(&[(1, 2), (2, 1)], Firewall::Drops);
        site.cluster.pass(Duration::from_secs(10));
        let refusal = StopRefused::NoQuorum { left: 1, voters: 3, quorum: 2 };
        assert_eq!(may_stop(&mut site, 0), Err(refusal));
        site.cluster.heal();
        site.cluster.pass(Duration::from_secs(5));
        assert_eq!(may_stop(&mut site, 0), Ok(()));
        site.cluster.come_to_rest();
    });
}
