//! The Raft actor's dependencies.

use std::sync::{Arc, OnceLock};

use baton_messages::settings::ClusterSettings;
use baton_messages::tips::SupportWitnesses;
use baton_ports::transport::Transport;
use baton_ports::vote_store::ThirdVote;
use baton_storage::Store;

use super::{Config, Links, Metrics};
use crate::consensus::members::protocol::Protocol;
use crate::consensus::members::recipients::Recipients;
use crate::consensus::members::record::link::RecordLink;
use crate::consensus::members::services::{Load, Services};
use crate::consensus::members::shared::{ClusterState, Times};

/// Everything that a Raft actor needs.
pub struct Setup {
    pub config: Config,
    pub links: Links,
    pub metrics: Metrics,
    pub store: Store,
    pub protocol: Protocol,
    /// Access to the record that holds a third vote.
    pub third_vote: ThirdVote,
}

baton_ports::debug_with!(Setup { config });

impl Config {
    /// Creates this member's state of the protocol. A witness has no `settings`.
    #[must_use]
    pub fn protocol(
        &self,
        store: Store,
        transport: Arc<dyn Transport>,
        metrics: Metrics,
        settings: Option<ClusterSettings>,
        recipients: Recipients,
    ) -> Protocol {
        let (record, record_jobs) = RecordLink::new(self.election_timeout_max);
        let times = Times {
            heartbeat: self.heartbeat_interval,
            election_max: self.election_timeout_max,
            request_timeout: self.question_within,
        };
        let forming = self.bootstrap.names(&self.member.name);
        let cluster =
            ClusterState::new(self.member.clone(), store, transport, metrics, forming, times, record);
        if let Some(settings) = settings {
            cluster.cluster_settings.get_or_init(|| Arc::new(settings));
        }
        if let Some(links) = &recipients.tip_verifier {
            cluster.check_resume.get_or_init(|| links.check_resume.clone());
            cluster.stale_logs.support(SupportWitnesses::Only(vec![]));
        }
        let services = Services {
            cluster: Arc::new(cluster),
            settings: self.settings.clone(),
            links: recipients,
            app: OnceLock::new(),
            control: OnceLock::new(),
            load: Load::default(),
        };
        Protocol { services: Arc::new(services), record_jobs }
    }
}
