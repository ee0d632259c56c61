//! Amendments of an Ethereum chain: decides what a request does, and keeps a node's rules current.

mod live;
pub mod schedule;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use baton_messages::amendment::{
    Amender, Amendment, Amendments, Edit, MAX_TOTAL_BYTES, Plan, Position, Request, Start,
};
use baton_messages::settings::Rules;
use baton_messages::types::{Height, Tip};

pub use self::live::LiveChain;
use crate::rules::chain::{Chain, Draft, GenesisError};
use crate::rules::genesis::has_public_key;

fn drafts(amendments: &Amendments) -> Result<Vec<Draft>, GenesisError> {
    amendments.list.iter().map(|amendment| Draft::read(&amendment.text, 0)).collect()
}

impl Chain {
    /// Returns this chain of a genesis file with a node's amendments.
    ///
    /// # Errors
    ///
    /// Returns an error if they do not fit the file, or have keys that this version does not know.
    pub fn with_amendments(&self, amendments: &Amendments) -> Result<Self, GenesisError> {
        self.amended(&drafts(amendments)?)
    }
}

/// The [`Amender`] for the chain of a genesis file.
#[derive(Clone)]
pub struct Planner(pub Arc<Chain>);

baton_ports::debug_with!(Planner {});

impl Amender for Planner {
    fn plan(&self, recorded: &Amendments, request: &Request, position: Position) -> Result<Plan, String> {
        let plan = match request {
            Request::Accept { text, height, replace, allow_public_keys } => {
                let draft = self.read(text, *height, recorded, position)?;
                let plan = self.accept(recorded, &draft, *replace, position)?;
                if plan.edit.add.is_some() && !allow_public_keys {
                    self.check_admins(&draft)?;
                }
                plan
            }
            Request::Withdraw { hash } => self.withdraw(recorded, hash)?,
        };
        if let Position::Leader { tip, .. } = position
            && recorded.is_late(&plan.edit, &tip)
        {
            let remedy = match request {
                Request::Accept { .. } => "choose a later one",
                Request::Withdraw { .. } => "only another amendment can correct it",
            };
            return Err(format!(
                "the chain has reached {}, and is at block {}: {remedy}",
                plan.start, tip.height.0
            ));
        }
        if !recorded.edited(&plan.edit).is_bounded() {
            return Err(format!("the chain's amendments would have more than {MAX_TOTAL_BYTES} bytes"));
        }
        Ok(plan)
    }
}

const fn tip_of(position: Position) -> Tip {
    match position {
        Position::Leader { tip, .. } | Position::Follower { executed: tip } => tip,
    }
}

impl Planner {
    /// Reads a file, and fills in what it leaves to the node.
    fn read(
        &self,
        text: &str,
        height: Option<u64>,
        recorded: &Amendments,
        position: Position,
    ) -> Result<Draft, String> {
        let next = tip_of(position).height.next().0;
        let mut draft = Draft::read(text, height.unwrap_or(next)).map_err(|error| error.to_string())?;
        if height.is_some() && height != draft.height() {
            return Err("--height is for a change of state whose file has no other height".to_owned());
        }
        draft.lacks_height &= height.is_none();
        if let Some(from) = draft.protect.take() {
            for protection in self.chain(recorded)?.missing_protections() {
                draft.evolve.extend(protection.keys(from));
            }
        }
        Ok(draft)
    }

    fn chain(&self, amendments: &Amendments) -> Result<Chain, String> {
        self.0.with_amendments(amendments).map_err(|error| error.to_string())
    }

    fn accept(
        &self,
        recorded: &Amendments,
        draft: &Draft,
        replace: bool,
        position: Position,
    ) -> Result<Plan, String> {
        let (hash, effects) = (draft.hash(), draft.summary());
        let others = drafts(recorded).map_err(|error| error.to_string())?;
        let others: Vec<_> = recorded.list.iter().map(AsRef::as_ref).zip(&others).collect();
        let known = match recorded.get(&hash) {
            Some(known) => Some(known.as_ref()),
            None if draft.lacks_height => repeated(draft, &others, position)?,
            None => None,
        };
        if let Some(known) = known {
            return Ok(Plan { hash: known.hash.clone(), start: known.start, effects, edit: Edit::default() });
        }
        let mut edit = Edit { remove: replaced(draft, &others, replace, position)?, add: None };
        let kept = others.iter().filter(|(other, _)| !edit.remove.contains(&other.hash));
        let mut kept: Vec<Draft> = kept.map(|(_, draft)| (*draft).clone()).collect();
        let rules = |drafts: &[Draft]| {
            self.0.amended(drafts).map(|chain| chain.rules()).map_err(|error| error.to_string())
        };
        let before = rules(&kept)?;
        kept.push(draft.clone());
        let after = rules(&kept)?;
        let start = first_difference(&before, &after);
        // Without a difference, the genesis has these rules already.
        if start != Start::default() {
            let is_new = |(name, time): &(String, Option<u64>)| before.forks.get(name) != Some(time);
            let rules = after.forks.into_iter().filter(is_new).collect();
            edit.add = Some(Arc::new(Amendment { hash: hash.clone(), start, rules, text: draft.text() }));
        }
        Ok(Plan { hash, start, effects, edit })
    }

    fn withdraw(&self, recorded: &Amendments, hash: &str) -> Result<Plan, String> {
        let amendment = recorded.get(hash).ok_or("no amendment has this hash")?;
        let edit = Edit { remove: vec![hash.to_owned()], add: None };
        self.chain(&recorded.edited(&edit))
            .map_err(|error| format!("another amendment needs this one: {error}"))?;
        // An amendment that this version cannot read must not be in the way for ever.
        let effects = Draft::read(&amendment.text, 0).map(|draft| draft.summary()).unwrap_or_default();
        Ok(Plan { hash: hash.to_owned(), start: amendment.start, effects, edit })
    }

    /// Refuses a role for a development account, except on a chain whose genesis funds such accounts.
    fn check_admins(&self, draft: &Draft) -> Result<(), String> {
        let replaced = draft.change.iter().flat_map(|change| &change.effects.admins);
        let replaced = replaced.map(|(role, admin)| (role.key(), *admin));
        let named = draft
            .evolve
            .iter()
            .filter_map(|(key, value)| Some((key.as_str(), value.as_str()?.parse().ok()?)));
        match replaced.chain(named).find(|(_, account)| has_public_key(*account)) {
            Some((role, account)) if !self.0.funds_public_keys() => Err(format!(
                "{account} would be {role}, but it is a development account, whose key is public: name an account of \
                 your own. For a trial, set --fund-dev-accounts"
            )),
            Some(_) | None => Ok(()),
        }
    }
}

/// Returns the amendment that a file without a height repeats, or `None` if the file is for the next block.
fn repeated<'a>(
    draft: &Draft,
    others: &[(&'a Amendment, &Draft)],
    position: Position,
) -> Result<Option<&'a Amendment>, String> {
    let Position::Leader { tip, is_paused } = position else {
        return Err("a full node needs the height of the change: add --height".to_owned());
    };
    let has_run =
        others.iter().rev().find(|(other, known)| known.repeats(draft) && other.start.is_reached(&tip));
    match (has_run, is_paused) {
        (None, true) => Ok(None),
        (Some((known, _)), false) => Ok(Some(known)),
        (None, false) => {
            Err("the change has no height, and the chain runs: run `baton pause`, or add --height".to_owned())
        }
        (Some((known, _)), true) => Err(format!(
            "this change has run at {}: to run it a second time, add --height {}",
            known.start,
            tip.height.next().0
        )),
    }
}

/// Returns the hashes of the amendments that `draft` replaces.
///
/// A cluster has one waiting amendment per subject, so that a postponed change cannot run twice. A full node that
/// catches up needs several.
fn replaced(
    draft: &Draft,
    others: &[(&Amendment, &Draft)],
    replace: bool,
    position: Position,
) -> Result<Vec<String>, String> {
    let is_follower = matches!(position, Position::Follower { .. });
    let mut hashes = vec![];
    for (other, known) in others {
        let waits = known.overlaps(draft) && !other.start.is_reached(&tip_of(position));
        let shares_block = is_follower && draft.height().is_some() && known.height() == draft.height();
        if replace && (waits || shares_block) {
            hashes.push(other.hash.clone());
        } else if shares_block || (waits && !is_follower) {
            return Err(format!(
                "{} is accepted for {}: add --replace to withdraw it",
                other.hash, other.start
            ));
        }
    }
    Ok(hashes)
}

/// Returns the first height and the first time at which two schedules differ.
fn first_difference(before: &Rules, after: &Rules) -> Start {
    let (mut heights, mut times): (Vec<Height>, Vec<u64>) = (vec![], vec![]);
    for name in before.forks.keys().chain(after.forks.keys()) {
        let [old, new] = [before, after].map(|rules| rules.forks.get(name).copied().flatten());
        match Rules::first_block_in(name) {
            _ if old == new => {}
            Some(height) => heights.push(height),
            None => times.extend(old.into_iter().chain(new)),
        }
    }
    Start { height: heights.into_iter().min(), time: times.into_iter().min() }
}
