//! The table that ties each request to its traffic class and to the type of its reply.

use std::time::Duration;

use baton_messages::chain::{SignedHeader, Signer};
use baton_messages::clock::ClockReading;
use baton_messages::cluster::{
    ChangeError, Condition, FetchError, FetchedBlock, ForwardError, MemberSettings,
};
use baton_messages::codec;
use baton_messages::da::{DaReading, DaTrial};
use baton_messages::hint::BuildHint;
use baton_messages::history::{HistoryItem, HistoryView, ReadHistory};
use baton_messages::pace::StepTimes;
use baton_messages::relay::{AdmitPosts, Admitted, RelayError};
use baton_messages::report::DaReport;
use baton_messages::roots::{RootReport, Ruling};
use baton_messages::sequencer::Receipt;
use baton_messages::settings::ClusterSettings;
use baton_messages::signer::KeyView;
use baton_messages::snapshot::Offer;
use baton_messages::timing::{Measurement, TimingError};
use baton_messages::tips::{DaEvidence, TipReport};
use baton_messages::types::{DaHeight, Hash, Height, LogIndex, Member, Tx};
use bytes::Bytes;
use uuid::Uuid;

use super::denial::Denial;
use super::floor::Holdings;
use super::links::LinkReport;
use super::stalls::PADDING;
use super::transport::Class;
use super::wire::{self, Answer, Ballot, Call, Identity, JoinRefusal, RaftCall, Request, StatusReport};

/// An encoded request whose reply is an `R`.
#[derive(Clone)]
pub(crate) struct Question<R> {
    pub(super) request: Bytes,
    pub(super) class: Class,
    /// The timeout, if it differs from `Times::request_timeout`.
    pub(super) within: Option<Duration>,
    /// Returns `None` for the reply to another kind of request.
    pub(super) reply: fn(Answer) -> Option<R>,
}

impl<R> Question<R> {
    pub(crate) fn within(self, timeout: Duration) -> Self {
        Self { within: Some(timeout), ..self }
    }
}

/// Declares one constructor per row: `name(arguments) -> Reply = Class(request), answer => reply;`.
macro_rules! questions {
    ($($name:ident($($arguments:tt)*) -> $reply:ty = $class:ident($request:expr) $(, $answer:pat => $value:expr)+;)*) => {$(
        pub(crate) fn $name($($arguments)*) -> Question<$reply> {
            let reply = |answer| match answer {
                $($answer => Some($value),)+
                _ => None,
            };
            Question { request: wire::encode(&$request), class: Class::$class, within: None, reply }
        }
    )*};
}

questions! {
    // Membership and elections.
    identify() -> Identity = Bulk(Request::Identify), Answer::Identity(reply) => reply;
    open_append_link() -> () = Append(Request::Identify), Answer::Identity(_) => ();
    open_bulk_link() -> () = Bulk(Request::Identify), Answer::Identity(_) => ();
    join(member: Member) -> Result<(), JoinRefusal> =
        Bulk(Request::Join { member }), Answer::Join(reply) => reply;
    status(report: Condition) -> Option<(Denial, String)> = Urgent(Request::Status(StatusReport(report))),
        Answer::Taken => None, Answer::Denied { denial, reason } => Some((denial, reason));
    links() -> Option<LinkReport> = Urgent(Request::Links), Answer::App(reply) => codec::decode(&reply).ok();
    padded_append() -> () =
        Append(Request::Padded { padding: Bytes::from_static(&PADDING), echoes: false }), Answer::App(_) => ();
    padded_bulk() -> () =
        Bulk(Request::Padded { padding: Bytes::from_static(&PADDING), echoes: true }), Answer::App(_) => ();
    stall(is_confirmed: bool) -> () = Urgent(Request::Stall { is_confirmed }), Answer::Taken => ();
    step_times() -> Option<StepTimes> =
        Urgent(Request::StepTimes), Answer::App(reply) => codec::decode(&reply).ok();
    pre_vote(cluster: Uuid, ballot: Ballot) -> bool =
        Urgent(Request::Raft(RaftCall { cluster, call: Call::PreVote(ballot) })),
        Answer::Vote { granted, .. } => granted;
    cluster_settings() -> Option<ClusterSettings> =
        Bulk(Request::ClusterSettings), Answer::ClusterSettings(reply) => reply;
    clock() -> Option<ClockReading> = Urgent(Request::Clock), Answer::App(reply) => codec::decode(&reply).ok();
    tip(own: TipReport) -> Option<TipReport> =
        Urgent(Request::Tip(own)), Answer::App(reply) => codec::decode(&reply).ok();
    evidence_and_tip() -> Option<(DaEvidence, Height)> =
        Urgent(Request::EvidenceAndTip), Answer::App(reply) => codec::decode(&reply).ok();
    fresh_evidence(check: Hash) -> Option<DaEvidence> =
        Urgent(Request::FreshEvidence(check)), Answer::App(reply) => codec::decode(&reply).ok();

    // Transactions and the app.
    forward(txs: Vec<Tx>, checked: Height) -> Result<Vec<Receipt>, ForwardError> =
        Bulk(Request::Forward { txs, checked }), Answer::Forward(reply) => reply;
    admit(posts: AdmitPosts) -> Result<Admitted, RelayError> =
        Bulk(Request::Admit(posts)), Answer::Admit(reply) => reply;
    admit_without_notice(posts: AdmitPosts) -> Result<Admitted, RelayError> =
        Bulk(Request::AdmitWithoutNotice(posts)), Answer::Admit(reply) => reply;
    accepted() -> Option<u64> = Bulk(Request::Accepted), Answer::Accepted(reply) => reply;
    hint(hint: BuildHint) -> () = Urgent(Request::Hint(hint)), Answer::Taken => ();
    root(report: RootReport) -> Option<Ruling> =
        Urgent(Request::Root(report)), Answer::App(reply) => codec::decode(&reply).ok();
    large_hint(hint: BuildHint) -> () = Bulk(Request::Hint(hint)), Answer::Taken => ();
    app(request: Bytes) -> Bytes = Bulk(Request::App(request)), Answer::App(reply) => reply;

    // Catching up.
    blocks(from: Height, hash: Hash, max_bytes: u64, down_to: Height) -> Result<Vec<FetchedBlock>, FetchError> =
        Bulk(Request::Fetch { from, hash, max_bytes, down_to }), Answer::Fetch(reply) => reply;
    offers(from: Height) -> Vec<Offer> = Bulk(Request::Offers { from }), Answer::Offers(reply) => reply;
    chunk(height: Height, index: u32, hash: Hash) -> Option<Bytes> =
        Bulk(Request::Chunk { height, index, hash }), Answer::Chunk(reply) => reply;
    history(wanted: ReadHistory) -> Vec<HistoryItem> =
        Bulk(Request::History(wanted)), Answer::History(reply) => reply;
    holdings() -> Option<Holdings> =
        Bulk(Request::Holdings), Answer::App(reply) => codec::decode(&reply).unwrap_or(None);
    rotations() -> Vec<SignedHeader> =
        Bulk(Request::Rotations), Answer::App(reply) => codec::decode(&reply).unwrap_or_default();

    // DA and peers.
    da_head() -> Option<DaHeight> = Bulk(Request::DaHead), Answer::DaHead(reply) => reply;
    da_network() -> Option<String> =
        Bulk(Request::DaNetwork), Answer::App(reply) => codec::decode(&reply).unwrap_or(None);
    da_reading() -> Option<DaReading> =
        Bulk(Request::DaReading), Answer::App(reply) => codec::decode(&reply).unwrap_or(None);
    da_trial() -> Option<DaTrial> =
        Bulk(Request::DaTrial), Answer::App(reply) => codec::decode(&reply).unwrap_or(None);
    da_report(report: DaReport) -> () = Bulk(Request::Report(report)), Answer::Taken => ();
    peer_address(address: String) -> () = Bulk(Request::Peer { address }), Answer::Taken => ();

    // Operators' commands.
    control(request: Bytes) -> Bytes = Bulk(Request::Control(request)), Answer::Control(reply) => reply;
    pause(reason: Option<String>) -> Result<LogIndex, ChangeError> =
        Bulk(Request::Pause { reason }), Answer::Pause(reply) => reply;
    settings() -> MemberSettings = Bulk(Request::Settings), Answer::Settings(reply) => reply;
    release() -> MemberSettings = Urgent(Request::Settings), Answer::Settings(reply) => reply;
    history_view() -> Option<HistoryView> = Bulk(Request::HistoryView), Answer::HistoryView(reply) => reply;
    keys() -> (Option<Vec<KeyView>>, Vec<Signer>) =
        Bulk(Request::Keys), Answer::Keys { keys, known } => (keys, known);
    timing(millis: u64) -> Result<Measurement, TimingError> =
        Bulk(Request::Timing { millis }), Answer::Timing(reply) => reply;
    ping() -> () = Urgent(Request::Identify), Answer::Identity(_) => ();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_of_a_tip_report_is_stable() {
        let report = TipReport { tip: Height(7), vouches: true, ..TipReport::default() };
        assert_eq!(tip(report).request[..], [1, 26, 1, 7, 0, 1]);
        assert_eq!((tip(report).reply)(Answer::App(Bytes::from_static(&[1, 7, 0, 1]))), Some(Some(report)));
        let shown = DaEvidence { log_end: Height(7), is_highest: true, ..DaEvidence::default() };
        assert_eq!(fresh_evidence(Hash([7; 32])).request[..], [&[1, 26, 6][..], &[7; 32]].concat());
        let with_tip = Answer::App(Bytes::from_static(&[1, 7, 0, 1, 0, 9]));
        assert_eq!((evidence_and_tip().reply)(with_tip), Some(Some((shown.clone(), Height(9)))));
        let fresh = Answer::App(Bytes::from_static(&[1, 7, 0, 1, 0]));
        assert_eq!((fresh_evidence(Hash([7; 32])).reply)(fresh), Some(Some(shown)));
    }

    #[test]
    fn the_encoding_of_a_root_report_is_stable() {
        let own = baton_messages::types::StateRoot(Bytes::from_static(&[9]));
        let question = root(RootReport { height: Height(7), root: own.clone(), is_trusted: true });
        assert_eq!(question.request[..], [1, 26, 16, 7, 1, 9, 1]);
        for (bytes, ruling) in [
            (&[1, 0][..], Ruling::Open),
            (&[1, 1, 1, 9], Ruling::Agreed(own.clone())),
            (&[1, 2, 1, 1, 9], Ruling::Tie(vec![own])),
            (&[1, 3], Ruling::Past),
        ] {
            assert_eq!((question.reply)(Answer::App(Bytes::copy_from_slice(bytes))), Some(Some(ruling)));
        }
    }

    #[test]
    fn the_encoding_of_a_da_network_is_stable() {
        assert_eq!(da_network().request[..], [1, 26, 3]);
        let reply = Answer::App(Bytes::from_static(&[1, 1, 1, b'a']));
        assert_eq!((da_network().reply)(reply), Some(Some("a".to_owned())));
    }

    #[test]
    fn the_encoding_of_a_clock_reading_is_stable() {
        assert_eq!(clock().request[..], [1, 26, 0]);
        let reading = ClockReading::new(baton_messages::types::Timestamp(7), true);
        assert_eq!((clock().reply)(Answer::App(Bytes::from_static(&[1, 7, 1]))), Some(Some(reading)));
    }

    #[test]
    fn a_question_accepts_only_its_own_kind_of_reply() {
        let question = control("a".into());
        let body = Bytes::from("b");
        assert_eq!(wire::request(&question.request), Ok(Request::Control("a".into())));
        assert_eq!((question.reply)(Answer::App(body.clone())), None);
        assert_eq!((question.reply)(Answer::Control(body.clone())), Some(body));
    }
}
