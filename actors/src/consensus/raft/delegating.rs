//! The messages that are addressed to the Raft actor, but need none of its state. Each goes to one function.

use actix::{Context, Handler, Message, MessageResult, ResponseFuture};
use baton_messages::app_calls::{CallApp, ServeApp};
use baton_messages::clock::ReadClocks;
use baton_messages::cluster::{
    ChangeMembers, CollectDaHeads, CompareSettings, FetchBlocks, ForwardTxs, Pause, PlanChange, Repost,
    Resume, SurveyKeys,
};
use baton_messages::control::{CallControl, PauseInTerm, ServeControl, WriteKey};
use baton_messages::da::{CollectDaReadings, CollectDaTrials};
use baton_messages::da_network::DaNetworkSeen;
use baton_messages::floor::ReviewFloor;
use baton_messages::hint::ShareHint;
use baton_messages::history::{CompareHistory, FetchHistory};
use baton_messages::p2p::ExchangePeerAddresses;
use baton_messages::pace::SurveyStepTimes;
use baton_messages::relay::SendToLeader;
use baton_messages::repair::RepairMembers;
use baton_messages::report::DaReport;
use baton_messages::roots::SendRootReport;
use baton_messages::snapshot::{FetchChunk, FindSnapshots};
use baton_messages::timing::MeasureTiming;
use baton_messages::tips::{CollectFreshEvidence, FinishResume, SupportWitnesses, SurveyTips};

use super::Raft;
use super::requests::{control, da_network, floor, pausing, relaying, reposting};
use crate::consensus::members::services::{
    app_calls, blocks, clocks, compare_settings, da_heads, da_reads, da_trials, forwarding, fresh_evidence,
    hints, history, keys, peer_addresses, reporting, roots, snapshots, step_times, timing, tips,
};

/// Implements one handler per row: `Message => |field of Raft, message| call;`.
macro_rules! delegate {
    (async: $($type:ty => |$field:ident, $message:pat_param| $call:expr;)*) => {$(
        impl Handler<$type> for Raft {
            type Result = ResponseFuture<<$type as Message>::Result>;

            fn handle(&mut self, $message: $type, _: &mut Context<Self>) -> Self::Result {
                let $field = self.$field.clone();
                Box::pin(async move { $call.await })
            }
        }
    )*};
    ($result:ty: $($type:ty => |$field:ident, $message:pat_param| $call:expr;)*) => {$(
        impl Handler<$type> for Raft {
            type Result = $result;

            fn handle(&mut self, $message: $type, _: &mut Context<Self>) -> Self::Result {
                let $field = &self.$field;
                $call
            }
        }
    )*};
}

delegate! { async:
    // Requests that end in a log entry.
    ChangeMembers => |services, message| floor::change_members(&services, message);
    DaNetworkSeen => |services, message| da_network::review(&services, message);
    PlanChange => |services, message| floor::plan_change(&services, message.0);
    RepairMembers => |services, message| floor::repair(&services, message);
    ReviewFloor => |services, message| floor::review(&services, message.0);
    Pause => |shared, message| pausing::send(&shared, Some(message.reason));
    PauseInTerm => |shared, message| pausing::record(&shared, Some(message.term), message.reason);
    Resume => |shared, _| pausing::send(&shared, None);
    FinishResume => |shared, _| pausing::finish_resume(&shared);
    Repost => |shared, message| reposting::note(&shared, message);
    SendToLeader => |services, message| relaying::send(&services, message.0);
    WriteKey => |shared, message| control::write(&shared, message);

    // Other parts' traffic.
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

delegate! { ():
    DaReport => |services, message| reporting::broadcast(services, message);
    ServeApp => |services, message| drop(services.registered.app.set(message.0));
    ServeControl => |services, message| drop(services.registered.control.set(message.0));
    ShareHint => |services, message| hints::share(services, message.0);
    SupportWitnesses => |shared, message| shared.stale_logs.support(message);
}

delegate! { MessageResult<ExchangePeerAddresses>:
    ExchangePeerAddresses => |shared, message| MessageResult(peer_addresses::exchange(shared, &message.own));
}
