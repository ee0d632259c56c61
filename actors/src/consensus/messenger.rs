//! The messenger takes the requests of this node's actors to other members, unless they end in the log.
//!
//! It keeps no state of its own. Each message goes to one function of `members::services`, whose module also has the
//! receiver's side.

use std::sync::Arc;

use actix::{Actor, Context, MessageResult};
use baton_messages::app_calls::{CallApp, ServeApp};
use baton_messages::clock::ReadClocks;
use baton_messages::cluster::{CollectDaHeads, CompareSettings, FetchBlocks, ForwardTxs, SurveyKeys};
use baton_messages::control::{CallControl, ServeControl};
use baton_messages::da::{CollectDaReadings, CollectDaTrials};
use baton_messages::hint::ShareHint;
use baton_messages::history::{CompareHistory, FetchHistory};
use baton_messages::p2p::ExchangePeerAddresses;
use baton_messages::pace::SurveyStepTimes;
use baton_messages::report::DaReport;
use baton_messages::roots::SendRootReport;
use baton_messages::snapshot::{FetchChunk, FindSnapshots};
use baton_messages::timing::MeasureTiming;
use baton_messages::tips::{CollectFreshEvidence, SupportWitnesses, SurveyTips};

use crate::consensus::members::delegate::delegate;
use crate::consensus::members::protocol::Protocol;
use crate::consensus::members::services::{
    Services, app_calls, blocks, clocks, compare_settings, da_heads, da_reads, da_trials, forwarding,
    fresh_evidence, hints, history, keys, peer_addresses, reporting, roots, snapshots, step_times, timing,
    tips,
};
use crate::consensus::members::shared::ClusterState;

#[derive(Debug)]
pub struct Messenger {
    shared: Arc<ClusterState>,
    services: Arc<Services>,
}

impl Messenger {
    #[must_use]
    pub fn new(protocol: &Protocol) -> Self {
        Self { shared: protocol.services.cluster.clone(), services: protocol.services.clone() }
    }
}

impl Actor for Messenger {
    type Context = Context<Self>;
}

delegate! { Messenger, async:
    CallApp => |shared, message| app_calls::call_app(&shared, message);
    CallControl => |shared, message| app_calls::call_control(&shared, message);
    CollectDaHeads => |services, _| da_heads::collect(&services);
    CollectFreshEvidence => |shared, message| fresh_evidence::collect(&shared, message);
    CollectDaReadings => |services, _| da_reads::collect(&services);
    CollectDaTrials => |services, _| da_trials::collect(&services);
    CompareHistory => |services, _| history::compare(&services);
    CompareSettings => |services, _| compare_settings::collect(&services);
    FetchBlocks => |services, message| blocks::fetch(&services, message);
    FetchChunk => |shared, message| snapshots::fetch(&shared, message);
    FetchHistory => |shared, message| history::fetch(&shared, message);
    FindSnapshots => |shared, message| snapshots::find(&shared, message.from);
    ForwardTxs => |shared, message| forwarding::send(&shared, message);
    MeasureTiming => |services, message| timing::run(services, message.duration);
    ReadClocks => |shared, _| clocks::collect(&shared);
    SendRootReport => |shared, message| roots::send(&shared, message);
    SurveyKeys => |services, _| keys::survey(&services);
    SurveyStepTimes => |shared, _| step_times::survey(&shared);
    SurveyTips => |shared, message| tips::survey(&shared, message.own);
}

delegate! { Messenger, ():
    DaReport => |services, message| reporting::broadcast(services, message);
    ServeApp => |services, message| drop(services.app.set(message.0));
    ServeControl => |services, message| drop(services.control.set(message.0));
    ShareHint => |services, message| hints::share(services, message.0);
    SupportWitnesses => |shared, message| shared.stale_logs.support(message);
}

delegate! { Messenger, MessageResult<ExchangePeerAddresses>:
    ExchangePeerAddresses => |shared, message| MessageResult(peer_addresses::exchange(shared, &message.own));
}
