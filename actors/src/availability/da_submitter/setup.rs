//! The DA submitter's dependencies.

use actix::Recipient;
use baton_messages::da::{HasMempool, MempoolWaitChanged, SubmitUntil};
use baton_messages::da_limit::GetDaLimit;
use baton_ports::world::World;
use baton_storage::Reader;

use super::{Config, Links, Metrics, Tracking, fees};
use crate::support::patience::Patience;

/// Everything that a DA submitter needs, except its grant.
#[derive(Clone, Debug)]
pub struct Setup {
    pub config: Config,
    pub links: Links,
    pub metrics: Metrics,
    pub world: World,
    pub reader: Reader,
    /// Lets posting continue while the engine works on a slow block.
    pub patience: Patience,
    /// Distinguishes a halted network from a server that makes blocks only for submissions.
    pub mempool: Option<Recipient<HasMempool>>,
    /// Submits blobs with a timeout height. `None` unless the DA layer enforces that height.
    pub submit_until: Option<Recipient<SubmitUntil>>,
    /// Finds the transactions of those submissions without a search. `None` unless the DA layer tracks them.
    pub tracking: Option<Tracking>,
    /// Counts the fees of the submissions through `submit_until`. Not exported if the DA actor counts them.
    pub fee_metrics: fees::Metrics,
    /// Notified when posting only waits for DA's mempool.
    pub wait_changed: Recipient<MempoolWaitChanged>,
    /// Reports whether DA's rate limits blocks. Data then waits for no batch, and submissions are shorter.
    /// `None` on a witness.
    pub da_limit: Option<Recipient<GetDaLimit>>,
}
