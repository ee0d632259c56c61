//! Histories whose network faults last: closed ports, and links that are cut, held or lose large messages.
//!
//! A closed port blocks only incoming connections, so the replies to the member's own calls still arrive.
//!
//! - **P16.** While a majority of the voters can call each other, a client behind the balancer is served.
//! - A full node follows, although the peer-to-peer port of all members but one is closed.

use std::time::Duration;

use crate::history::SeededRng;
use crate::history::faults::Faults;
pub use crate::net::Firewall;
use crate::{Cluster, ClusterPlan, FakeVoteStore, P2pNet, Sources, name};

/// The voters of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Voters {
    Three,
    Five,
    /// Two members and a witness.
    Witness,
    /// Two members and the vote record, which both always reach.
    Record,
}

impl Voters {
    /// Returns the number of machines.
    #[must_use]
    pub const fn machines(self) -> usize {
        match self {
            Self::Record => 2,
            Self::Three | Self::Witness => 3,
            Self::Five => 5,
        }
    }

    /// Returns every link, as the positions of caller and callee. The leader is at position 0, and a witness last.
    #[must_use]
    pub fn links(self) -> Vec<(usize, usize)> {
        let all = (0..self.machines()).flat_map(|from| (0..self.machines()).map(move |to| (from, to)));
        all.filter(|(from, to)| from != to).collect()
    }

    /// Returns whether a majority can call each other without the `closed` links.
    #[must_use]
    pub fn has_majority(self, closed: &[(usize, usize)]) -> bool {
        let is_majority = |set: u32| {
            let is_inside = |position: usize| set & (1 << position) != 0;
            set.count_ones() as usize > self.machines() / 2
                && !closed.iter().any(|(from, to)| is_inside(*from) && is_inside(*to))
        };
        self == Self::Record || (0..1 << self.machines()).any(is_majority)
    }
}

/// A cluster with the settings of `baton init`, whose members are addressed by position.
#[derive(Debug)]
pub struct Site {
    pub cluster: Cluster,
    /// The index of the member at each position.
    pub members: Vec<usize>,
    /// The members that the balancer reaches.
    backends: Vec<usize>,
    /// The further bytes in each of the clients' transactions.
    padding: usize,
}

impl Site {
    /// Starts a cluster, and waits until it could lose any machine.
    #[must_use]
    pub fn start(seed: u64, voters: Voters, p2p: Option<P2pNet>) -> Self {
        let witness = (voters == Voters::Witness).then_some(2);
        let vote_store = (voters == Voters::Record).then(FakeVoteStore::default);
        let plan = ClusterPlan { witness, vote_store, p2p, ..ClusterPlan::recommended() };
        let mut cluster = Cluster::start_initialised(voters.machines(), seed, plan);
        cluster.reach_everywhere(if voters == Voters::Record { 30 } else { 5 });
        let leader = cluster.wait_for_leader();
        let mut members: Vec<usize> = (0..voters.machines()).collect();
        members.swap(0, leader);
        let backends = members.iter().copied().filter(|index| Some(*index) != witness).collect();
        Self { cluster, members, backends, padding: 0 }
    }

    /// Closes the Raft port of each link's callee to its caller.
    pub fn close(&mut self, links: &[(usize, usize)], firewall: Firewall) {
        for (from, to) in links {
            self.cluster.close_port(self.members[*from], self.members[*to], firewall);
        }
    }

    /// Makes each link lose its large messages, and the clients send large transactions.
    pub fn narrow(&mut self, links: &[(usize, usize)]) {
        self.padding = 1_500;
        for (from, to) in links {
            self.cluster.lose_large_messages(self.members[*from], self.members[*to]);
        }
    }

    /// Returns the time for which clients are not served from now on.
    ///
    /// # Errors
    ///
    /// Describes the failure if that time breaks P16.
    pub fn outage(&mut self) -> Result<Duration, String> {
        self.cluster.outage(&self.backends, self.padding)
    }
}

/// A lasting fault of the link from one member to another.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Closed(Firewall),
    /// All packets in this direction are lost, also the replies to calls in the other.
    Cut,
    Held,
}

const FAULTS: [Fault; 4] =
    [Fault::Closed(Firewall::Rejects), Fault::Closed(Firewall::Drops), Fault::Cut, Fault::Held];

/// Draws links that a majority does not need: those into or out of one member, or any.
fn draw_links(rng: &mut SeededRng, voters: Voters) -> Vec<(usize, usize)> {
    loop {
        let victim = if rng.percent(60) { 0 } else { rng.index(voters.machines()) };
        let mut links = voters.links();
        match rng.below(4) {
            0 => links.retain(|(_, to)| *to == victim),
            1 => links.retain(|(from, _)| *from == victim),
            _ => links.retain(|_| rng.percent(35)),
        }
        if voters.has_majority(&links) {
            return links;
        }
    }
}

pub(super) fn play(seed: u64, faults: &mut Faults) {
    let rng = &mut SeededRng::new(seed ^ 0x6669_7265_7761_6c6c);
    let voters = rng.pick(&[Voters::Three, Voters::Three, Voters::Five, Voters::Witness, Voters::Record]);
    let peers = P2pNet::new(seed);
    let mut site = Site::start(seed, voters, Some(peers.clone()));
    let open = rng.pick(&site.backends);
    for index in site.backends.clone().into_iter().filter(|index| *index != open) {
        if rng.percent(50) && faults.inject(site.cluster.elapsed(), "closed peer-to-peer port", name(index)) {
            peers.close_port(&name(index));
        }
    }
    site.cluster.add_full(Sources { peers: true, da: false }, false);
    site.cluster.start_full();
    // With two backends, the other one may be the member that is cut off.
    let hidden = rng.index(site.backends.len());
    if site.backends.len() > 2
        && rng.percent(30)
        && faults.inject(site.cluster.elapsed(), "closed RPC port", hidden)
    {
        site.backends.remove(hidden);
    }
    for _ in 0..2 {
        let fault = rng.pick(&FAULTS);
        let links = draw_links(rng, voters);
        site.cluster.advance(Duration::from_millis(rng.below(200)));
        let detail = format!("{links:?} among {:?} of {voters:?}", site.members);
        if !faults.inject(site.cluster.elapsed(), &format!("{fault:?}").to_lowercase(), detail) {
            continue;
        }
        for (from, to) in links.iter().map(|(from, to)| (site.members[*from], site.members[*to])) {
            match fault {
                Fault::Closed(firewall) => site.cluster.close_port(from, to, firewall),
                Fault::Cut => site.cluster.cut_one_way(from, to),
                Fault::Held => site.cluster.hold(from, to),
            }
        }
        require_service(&mut site, "while the fault lasts");
        site.cluster.heal();
        require_service(&mut site, "after the fault");
    }
    let links = draw_links(rng, voters);
    let detail = format!("{links:?} among {:?} of {voters:?}", site.members);
    if faults.inject_optional(site.cluster.elapsed(), "large messages lost", detail) {
        site.narrow(&links);
        require_service(&mut site, "while large messages are lost");
        site.cluster.heal();
        require_service(&mut site, "after large messages were lost");
    }
    let goal = site.cluster.highest_tip();
    site.cluster.until("L1: the full node follows", |cluster| cluster.full_is_level(goal));
    site.cluster.come_to_rest();
}

fn require_service(site: &mut Site, when: &str) {
    if let Err(failure) = site.outage() {
        panic!("P16: {when}, {failure}; {}; {}", site.cluster.describe(), site.cluster.obstacles());
    }
}
