//! Checks P15 in all small worlds: every short sequence of outages, prunings and imports, on every small cluster.
//!
//! The holds and the planner are the product's. Stores, Raft, DA and the archive are reduced to a few heights. No floor
//! delays pruning here, so the other holds must suffice.

use std::collections::BTreeSet;

use baton_actors::support::planner::{self, History, Missing, Offers, Snapshot, Source, Way};
use baton_messages::holds::{self, Facts, Holds, Import, Role};
use baton_messages::types::Height;

use crate::history::Broken;

/// Maximum number of steps in a sequence.
const STEPS: usize = 7;
/// The blocks of one `Step::Grow`, and the chain's last block.
const GROWTH: u8 = 2;
const LAST_BLOCK: u8 = 6;

#[derive(Clone, Copy, Debug)]
enum Step {
    Grow,
    /// DA gets every block, also the lost ones.
    Post,
    /// DA loses the last final blocks.
    LoseOnDa,
    Archive,
    /// The node stops, or starts again.
    Toggle(usize),
    /// The node takes a snapshot if it can, and prunes.
    Prune(usize),
    CatchUp(usize),
}

/// The parts of a node that no step changes.
#[derive(Clone, Copy, Debug)]
struct Kind {
    role: Role,
    keep_blocks: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Node {
    is_down: bool,
    /// One bit per stored block.
    blocks: u8,
    pruned: u8,
    executed: u8,
    snapshot: u8,
}

impl Node {
    const fn has(self, height: u8) -> bool {
        self.blocks & (1 << height) != 0
    }

    fn store(&mut self, first: u8, last: u8) {
        (first..=last).for_each(|height| self.blocks |= 1 << height);
    }

    fn remove_up_to(&mut self, last: u8) {
        (1..=last).for_each(|height| self.blocks &= !(1 << height));
        self.pruned = self.pruned.max(last);
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    nodes: Vec<Node>,
    tip: u8,
    included: u8,
    /// The first final block that DA has lost.
    lost_from: Option<u8>,
    /// The archive's last block, if the chain has one.
    archived: Option<u8>,
}

fn at(height: u8) -> Height {
    Height(height.into())
}

fn require(holds: bool, problem: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(problem) }
}

/// The rules of one shape. Its voters come first.
struct Shape {
    kinds: Vec<Kind>,
    voters: usize,
}

impl Shape {
    fn engines(&self) -> impl Iterator<Item = usize> {
        (0..self.voters).filter(|index| self.kinds[*index].role == Role::Member)
    }

    fn facts(&self, world: &World, index: usize) -> Facts {
        let (Kind { role, keep_blocks }, node) = (self.kinds[index], world.nodes[index]);
        let reported =
            |index: usize| if world.nodes[index].is_down { 0 } else { world.nodes[index].executed };
        let executed = self.engines().map(reported).map(at).collect();
        Facts {
            role,
            keep_blocks,
            tip: at(if role == Role::Full { node.executed } else { world.tip }),
            pruned: at(node.pruned),
            prunes_headers: true,
            executed: at(node.executed),
            included: at(world.included),
            repost_data: world.lost_from.filter(|_| role != Role::Full).map(at),
            snapshot: (role == Role::Member).then_some(at(node.snapshot)),
            archived: world.archived.filter(|_| role == Role::Member).map(at),
            voter_executed: (role == Role::Witness)
                .then(|| holds::executed_after_any_loss(executed, self.voters)),
            floor: at(LAST_BLOCK + 1),
            ..Facts::default()
        }
    }

    /// Returns what the archive and some voters serve.
    fn offers(world: &World, voters: impl Iterator<Item = usize>) -> Offers {
        let mut offers = Offers::default();
        offers.add_blocks(Source::Archive, Height(1), at(world.archived.unwrap_or(0)));
        for node in voters.map(|index| world.nodes[index]) {
            for height in (1..=world.tip).filter(|height| node.has(*height)) {
                offers.add_blocks(Source::Members, at(height), at(height));
            }
            offers.snapshots.push(Snapshot::at(Source::Members, at(node.snapshot)));
        }
        offers
    }

    fn plan(&self, world: &World, index: usize, offers: &Offers) -> Result<Way, Missing> {
        let facts = self.facts(world, index);
        let has_state = facts.executed > Height(0);
        let import = Import {
            highest: at(world.tip),
            has_history: has_state,
            has_state,
            keeps_records: true,
            ..Import::default()
        };
        let node = planner::Node {
            role: if facts.role == Role::Full { planner::Role::FullNode } else { planner::Role::Member },
            executed: facts.executed,
            goal: at(world.tip),
            needs_from: None,
            min_gain: Some(1),
            history: History::of(&facts, import, facts.executed),
            room: None,
        };
        planner::plan(&node, offers)
    }

    fn running_voters(&self, world: &World) -> Vec<usize> {
        (0..self.voters).filter(|index| !world.nodes[*index].is_down).collect()
    }

    /// Takes a step, if the world allows it.
    fn take(&self, world: &mut World, step: Step) -> Result<(), &'static str> {
        let running = self.running_voters(world);
        let is_level = |index| running.contains(&index) && world.nodes[index].executed == world.tip;
        let has_leader = running.len() > self.voters / 2 && self.engines().any(is_level);
        let serves = |first, last| {
            Self::offers(world, running.iter().copied()).first_lacking(at(first), at(last)).is_none()
        };
        match step {
            Step::Grow if has_leader && world.tip < LAST_BLOCK => self.grow(world),
            Step::Post if has_leader && serves(world.lost_from.unwrap_or(world.included + 1), world.tip) => {
                (world.included, world.lost_from) = (world.tip, None);
            }
            Step::LoseOnDa if world.included > 0 && world.lost_from.is_none() => {
                world.lost_from = Some(world.included - GROWTH + 1);
            }
            Step::Archive if has_leader && serves(1, world.tip) => {
                world.archived = world.archived.map(|_| world.tip)
            }
            Step::Toggle(index) => world.nodes[index].is_down ^= true,
            Step::Prune(index) if !world.nodes[index].is_down => return self.prune(world, index),
            Step::CatchUp(index)
                if !world.nodes[index].is_down && self.kinds[index].role != Role::Witness =>
            {
                return self.catch_up(world, index);
            }
            _ => {}
        }
        Ok(())
    }

    fn grow(&self, world: &mut World) {
        let (old, new) = (world.tip, world.tip + GROWTH);
        for (kind, node) in self.kinds.iter().zip(&mut world.nodes).filter(|(_, node)| !node.is_down) {
            if kind.role != Role::Witness && node.executed == old {
                node.executed = new;
            }
            if kind.role != Role::Full || node.executed == new {
                node.store(old + 1, new);
            }
        }
        world.tip = new;
    }

    fn prune(&self, world: &mut World, index: usize) -> Result<(), &'static str> {
        let Kind { role, keep_blocks } = self.kinds[index];
        let node = &mut world.nodes[index];
        if role == Role::Member && node.executed <= world.included {
            node.snapshot = node.executed;
        }
        let facts = self.facts(world, index);
        let last = u8::try_from(Holds::of(&facts).prunable().0).expect("the chain is short");
        if last <= world.nodes[index].pruned {
            return Ok(());
        }
        world.nodes[index].remove_up_to(last);
        let kept = facts.tip.0 - u64::from(last);
        require(
            keep_blocks.is_some_and(|keep| kept >= keep),
            "a node has pruned blocks that its settings keep",
        )?;
        let on_da = world.lost_from.filter(|_| role != Role::Full).map_or(world.included, |lost| lost - 1);
        require(last <= on_da, "a node has pruned blocks that DA lacks")?;
        let is_archived = role != Role::Member || world.archived.is_none_or(|archived| last <= archived);
        require(is_archived, "a member has pruned blocks that the archive lacks")
    }

    fn catch_up(&self, world: &mut World, index: usize) -> Result<(), &'static str> {
        let offers = Self::offers(world, self.running_voters(world).into_iter());
        let (Kind { role, keep_blocks }, executed) = (self.kinds[index], world.nodes[index].executed);
        let has_source = offers.first_lacking(at(executed + 1), at(world.tip)).is_none();
        let mut from = executed;
        match self.plan(world, index, &offers) {
            Err(_) => return require(!has_source, "a node does not take the blocks that a source has"),
            Ok(Way::Execute) => require(has_source, "a node waits for blocks that no source has")?,
            Ok(Way::Import(snapshot)) => {
                let behind = u64::from(world.tip - executed);
                let loses_history = executed > 0 && keep_blocks.is_none_or(|keep| behind < keep);
                require(!(loses_history && has_source), "a node has given up its history without need")?;
                let keeps_all = role == Role::Full && keep_blocks.is_none();
                require(!(loses_history && keeps_all), "a full node that keeps all blocks has dropped them")?;
                from = u8::try_from(offers.snapshots[snapshot].height.0).expect("the chain is short");
                world.nodes[index].snapshot = from;
                if role == Role::Full {
                    world.nodes[index].remove_up_to(from);
                }
            }
        }
        world.nodes[index].store(from + 1, world.tip);
        world.nodes[index].executed = world.tip;
        Ok(())
    }

    /// Checks that a new member could join, and that the rest can continue after the loss of any minority.
    fn check(&self, world: &World) -> Result<(), &'static str> {
        let all = Self::offers(world, 0..self.voters);
        let leads_to_tip =
            |snapshot: &Snapshot| all.first_lacking(snapshot.height.next(), at(world.tip)).is_none();
        let has_way =
            all.first_lacking(Height(1), at(world.tip)).is_none() || all.snapshots.iter().any(leads_to_tip);
        require(has_way, "no way leads a new member to the tip")?;
        for lost in (0..self.voters).filter(|_| self.voters > 2) {
            let offers = Self::offers(world, (0..self.voters).filter(|index| *index != lost));
            let continues = |index| index != lost && self.plan(world, index, &offers).is_ok();
            require(self.engines().any(continues), "the chain ends with the loss of one voter")?;
        }
        Ok(())
    }

    /// Visits every world within `STEPS` steps, and returns their number.
    fn explore(&self, has_archive: bool) -> Result<usize, String> {
        let mut steps = vec![Step::Grow, Step::Post, Step::LoseOnDa, Step::Archive];
        steps.extend(
            (0..self.kinds.len())
                .flat_map(|node| [Step::Toggle(node), Step::Prune(node), Step::CatchUp(node)]),
        );
        let nodes = vec![Node::default(); self.kinds.len()];
        let start = World { nodes, archived: has_archive.then_some(0), ..World::default() };
        let mut seen = BTreeSet::from([start.clone()]);
        let mut open = vec![(start, vec![])];
        for _ in 0..STEPS {
            for (world, taken) in std::mem::take(&mut open) {
                for step in &steps {
                    let mut next = world.clone();
                    let path = || [&taken[..], &[*step]].concat();
                    let describe = |problem| format!("P15: {problem}: {:?} after {:?}", self.kinds, path());
                    self.take(&mut next, *step).map_err(describe)?;
                    if !seen.contains(&next) {
                        self.check(&next).map_err(describe)?;
                        seen.insert(next.clone());
                        open.push((next, path()));
                    }
                }
            }
        }
        Ok(seen.len())
    }
}

/// Explores all shapes, and returns the number of worlds.
fn explore_all() -> Result<usize, String> {
    let kind = |role, keep_blocks| Kind { role, keep_blocks };
    let [short, long, all] = [Some(1), Some(3), None].map(|keep| kind(Role::Member, keep));
    let witness = kind(Role::Witness, Some(1));
    let mut count = 0;
    for voters in
        [&[short][..], &[short, short, witness], &[short, long, witness], &[short, long, all], &[short; 3]]
    {
        for keep_blocks in [None, Some(3)] {
            let shape =
                Shape { kinds: [voters, &[kind(Role::Full, keep_blocks)]].concat(), voters: voters.len() };
            count += shape.explore(false)? + shape.explore(true)?;
        }
    }
    Ok(count)
}

/// Returns the first violation of P15 in any world.
pub(crate) fn first_broken() -> Option<Broken> {
    explore_all().err().map(|text| Broken { promise: "P15".to_owned(), at_ms: 0, text })
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_small_world_loses_its_way_back() {
        let count = super::explore_all().unwrap();
        println!("{count} worlds");
        assert!(count > 100_000, "the steps reach only {count} worlds");
    }
}
