//! The messages that are addressed to the Raft actor, but need none of its state. Each goes to one function.

use actix::{Context, Handler, Message, MessageResult, Recipient, ResponseFuture};
use baton_messages::app_calls::{CallApp, ServeApp};
use baton_messages::clock::ReadClocks;
use baton_messages::cluster::{
    ChangeMembers, CollectDaHeads, CompareSettings, FetchBlocks, ForwardTxs, Pause, PlanChange, Repost,
    Resume, SurveyKeys,
};
use baton_messages::control::{CallControl, PauseInTerm, ServeControl, WriteKey};
use baton_messages::da::{CollectDaReadings, CollectDaTrials, GetBlobs, Namespace, TryPosting};
use baton_messages::da_network::DaNetworkSeen;
use baton_messages::floor::ReviewFloor;
use baton_messages::forced::NextForced;
use baton_messages::hint::ShareHint;
use baton_messages::history::{CompareHistory, FetchHistory};
use baton_messages::p2p::ExchangePeerAddresses;
use baton_messages::pace::{GetStepTimes, StepTimed, SurveyStepTimes};
use baton_messages::relay::SendToLeader;
use baton_messages::repair::RepairMembers;
use baton_messages::report::DaReport;
use baton_messages::signer::GetSignerView;
use baton_messages::snapshot::{FetchChunk, FindSnapshots};
use baton_messages::timing::MeasureTiming;
use baton_messages::tips::{
    CheckResume, CollectFreshEvidence, FinishResume, GetDaEvidence, GetFreshEvidence, MemberTip,
    SupportWitnesses, SurveyTips,
};

use super::requests::{control, da_network, floor, pausing, relaying, reposting};
use super::{Raft, change};
use crate::consensus::members::history::ServedHistory;
use crate::consensus::members::services::{
    app_calls, blocks, clocks, compare_settings, da_heads, da_reads, da_trials, forwarding, fresh_evidence,
    hints, history, keys, peer_addresses, reporting, snapshots, step_times, timing, tips,
};
use crate::world::World;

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
    ChangeMembers => |shared, message|
        change::carry_out(&shared, &message.change, message.version, message.force, None);
    DaNetworkSeen => |services, message| da_network::review(&services, message);
    PlanChange => |shared, message| change::plan(&shared, &message.0);
    RepairMembers => |services, message| floor::repair(&services, message);
    ReviewFloor => |services, message| floor::review(&services, message.0);
    Pause => |shared, message| pausing::send(&shared, Some(message.reason));
    PauseInTerm => |shared, message| pausing::record(&shared, Some(message.term), message.reason);
    Resume => |shared, _| pausing::send(&shared, None);
    FinishResume => |shared, _| pausing::finish_resume(&shared);
    Repost => |shared, message| reposting::note(&shared, message);
    SendToLeader => |services, message| relaying::send(&services, message.0);
    WriteKey => |shared, message| control::write_key(&shared, message.0);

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

impl Raft {
    /// Enables serving this node's history to other members.
    #[must_use]
    pub fn serving_history(self, history: ServedHistory) -> Self {
        self.services.registered.history.get_or_init(|| history);
        self
    }

    /// Enables the test of whether this node can read DA. `namespace` is that of headers.
    #[doc(hidden)]
    #[must_use]
    pub fn with_da_reads(
        self,
        get: Recipient<GetBlobs>,
        namespace: Namespace,
        inbox: Option<Recipient<NextForced>>,
    ) -> Self {
        self.services.registered.da_reads.get_or_init(|| da_reads::Probe { get, namespace, inbox });
        self
    }

    /// Enables the test of whether this node can post to DA.
    #[doc(hidden)]
    #[must_use]
    pub fn with_da_trials(self, da: Option<Recipient<TryPosting>>) -> Self {
        if let Some(da) = da {
            self.services.registered.da_trials.get_or_init(|| da);
        }
        self
    }

    /// Enables reporting this node's clock to other members.
    #[must_use]
    pub fn serving_clock(self, world: World) -> Self {
        self.services.registered.clock.get_or_init(|| world);
        self
    }

    /// Enables comparing this node's chain with those of other members.
    #[must_use]
    pub fn serving_tips(self, tip_verifier: Option<Recipient<MemberTip>>) -> Self {
        if let Some(tip_verifier) = tip_verifier {
            self.services.registered.tips.get_or_init(|| tip_verifier);
        }
        self
    }

    /// Enables sharing what this node's DA node has shown, and checking the tip before a resume.
    #[doc(hidden)]
    #[must_use]
    pub fn with_lookout(
        self,
        tip_verifier: Option<(Recipient<GetDaEvidence>, Recipient<CheckResume>)>,
    ) -> Self {
        if let Some((evidence, check_resume)) = tip_verifier {
            self.services.registered.evidence.get_or_init(|| evidence);
            self.shared.check_resume.get_or_init(|| check_resume);
            self.shared.stale_logs.support(SupportWitnesses::Only(vec![]));
        }
        self
    }

    /// Enables reading DA anew for the leader's check of a resume.
    #[doc(hidden)]
    #[must_use]
    pub fn with_fresh_evidence(self, tip_verifier: Option<Recipient<GetFreshEvidence>>) -> Self {
        if let Some(tip_verifier) = tip_verifier {
            self.services.registered.fresh_evidence.get_or_init(|| tip_verifier);
        }
        self
    }

    /// Enables reporting this node's times to other members, and its round trips to `timed`.
    #[must_use]
    pub fn serving_times(self, times: Recipient<GetStepTimes>, timed: Recipient<StepTimed>) -> Self {
        self.services.registered.step_times.get_or_init(|| times);
        self.services.registered.timed.get_or_init(|| timed);
        self
    }

    /// Enables reporting this node's keys to other members.
    #[must_use]
    pub fn serving_keys(self, view: Recipient<GetSignerView>) -> Self {
        self.services.registered.keys.get_or_init(|| view);
        self
    }
}
