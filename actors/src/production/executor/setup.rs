//! The executor's dependencies.

use std::sync::Arc;

use actix::Recipient;
use baton_messages::chain::Signer;
use baton_messages::clock::CheckClock;
use baton_messages::da_limit::GetDaLimit;
use baton_messages::engine::GetExecutionInfo;
use baton_messages::roots::ConfirmRoot;
use baton_messages::sequencer::CheckBacklog;
use baton_messages::settings::Rules;
use baton_ports::world::World;
use baton_storage::Reader;

use super::{Config, DiskBudget, KeyLimits, Links, Metrics};
use crate::support::patience::Patience;

/// Everything that an executor needs, except its grant.
#[derive(Clone, Debug)]
pub struct Setup {
    pub config: Config,
    pub links: Links,
    pub metrics: Metrics,
    pub world: World,
    pub reader: Reader,
    /// This node's public key, until the signer reports its keys.
    pub signer: Signer,
    /// Checks the clock before a first block that would move the chain's time far ahead.
    pub check_clock: Recipient<CheckClock>,
    /// Waits until other engines have confirmed the root in a new header. Without it, this engine decides alone.
    pub confirm_root: Option<Recipient<ConfirmRoot>>,
    /// Reports whether the backlog of the app's pool waits for empty blocks.
    pub check_backlog: Option<Recipient<CheckBacklog>>,
    /// Provides each block's byte budget while the DA layer's rate is the limit. `None` on a witness.
    pub da_limit: Option<Recipient<GetDaLimit>>,
    /// Shrinks blocks while held blocks fill the disk. `None` if the free space is not measured.
    pub disk_budget: Option<DiskBudget>,
    /// Reports the engine's limits. `None` without the built-in engine actor.
    pub info: Option<Recipient<GetExecutionInfo>>,
    /// Extends the timeouts of engine calls while the engine works.
    pub patience: Patience,
    /// The message sizes that this node's keys can sign.
    pub key_limits: KeyLimits,
    /// The engine's rules, some of which the header of their first block announces.
    pub rules: Arc<Rules>,
}
