//! Wire format of the requests and replies between members, encoded with the versioned codec.
//!
//! openraft's types are never sent, because their layout is not stable across openraft versions.
//!
//! Nodes of two Baton versions communicate during a rolling upgrade, so changing any type here requires a new
//! format version. The tests detect such a change by comparing the encoding with fixed bytes.

mod consensus;
mod request;
mod status;

use baton_messages::chain::Signer;
use baton_messages::cluster::{
    ChangeError, FetchError, FetchedBlock, ForwardError, LeaderHint, MemberSettings,
};
use baton_messages::codec::{self, CodecError};
use baton_messages::history::{HistoryItem, HistoryView};
use baton_messages::relay::{Admitted, RelayError};
use baton_messages::sequencer::Receipt;
use baton_messages::settings::ClusterSettings;
use baton_messages::signer::KeyView;
use baton_messages::snapshot::Offer;
use baton_messages::timing::{Measurement, TimingError};
use baton_messages::types::{DaHeight, LogIndex, Member};
use baton_storage::raft_types::TypeConfig;
use baton_storage::{LogIdRecord, VoteRecord};
use bytes::Bytes;
use openraft::raft::VoteResponse;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::denial::Denial;
pub use consensus::{Append, Appended, Ballot, Call, Content, RaftCall, Record};
pub(crate) use consensus::{Commit, ReadReport, TransferRefusal, head_bytes};
pub use request::Request;
pub(crate) use status::StatusReport;

/// The reply to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// Reply to a vote or pre-vote request.
    Vote {
        /// The voter's current vote.
        vote: VoteRecord,
        /// Whether the vote was granted.
        granted: bool,
        /// The voter's last log entry.
        last: Option<LogIdRecord>,
    },
    /// Reply to an append.
    Append(Appended),
    /// Reply to a snapshot, with the receiver's current vote.
    Snapshot(VoteRecord),
    /// Reply to a leadership transfer.
    Transfer(Result<(), TransferRefusal>),
    /// Acknowledges a request that has no result, such as a status report.
    Taken,
    /// Reply to forwarded transactions.
    Forward(Result<Vec<Receipt>, ForwardError>),
    /// Reply to a block fetch.
    Fetch(Result<Vec<FetchedBlock>, FetchError>),
    /// Reply to `Request::Identify`.
    Identity(Identity),
    /// Reply to a join request.
    Join(Result<(), JoinRefusal>),
    /// Reply to a pause or resume command, with the index of its log entry.
    Pause(Result<LogIndex, ChangeError>),
    /// The number of accepted transactions, or `None` if the queue cannot be read now.
    Accepted(Option<u64>),
    /// The DA height, or `None` if the member has no DA layer or the DA layer did not reply in time.
    DaHead(Option<DaHeight>),
    /// The member's settings.
    Settings(MemberSettings),
    /// The available snapshots, newest first.
    Offers(Vec<Offer>),
    /// The requested chunk, or `None` if the member does not have it.
    Chunk(Option<Bytes>),
    /// Reply to relayed posts.
    Admit(Result<Admitted, RelayError>),
    /// The response of the app's server, or the encoded reply to a request that has no variant here.
    App(Bytes),
    /// The requested history, newest first. Empty if the member does not have it.
    History(Vec<HistoryItem>),
    /// The extent of the member's history, or `None` if its engine keeps none.
    HistoryView(Option<HistoryView>),
    /// Reply to `Request::ReadIndex`.
    ReadIndex(ReadReport),
    /// The member's values of the settings that the log records, or `None` on a witness.
    ClusterSettings(Option<ClusterSettings>),
    /// A denial. 0.6.0 reads it only as the reply to a status report, so other calls fail with `reason` instead.
    Denied {
        denial: Denial,
        /// A description for the operator.
        reason: String,
    },
    /// Reply to `Request::Timing`.
    Timing(Result<Measurement, TimingError>),
    /// The response of the admin service.
    Control(Bytes),
    /// Reply to `Request::Keys`.
    Keys {
        /// The state of the member's keys, or `None` if its signer does not respond.
        keys: Option<Vec<KeyView>>,
        /// All public keys that the member knows.
        known: Vec<Signer>,
    },
}

/// A node's description of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The membership entry that the node wants for itself.
    pub member: Member,
    /// The cluster that the node belongs to.
    pub cluster: Option<Uuid>,
    /// Whether the node has a membership.
    pub initialised: bool,
    /// The current leader, if known.
    pub leader: Option<LeaderHint>,
    /// The sorted member names of the cluster that the node wants to form. Empty if it has no peer list.
    pub forming: Vec<String>,
}

impl From<VoteResponse<TypeConfig>> for Answer {
    fn from(response: VoteResponse<TypeConfig>) -> Self {
        Self::Vote {
            vote: response.vote.into(),
            granted: response.vote_granted,
            last: response.last_log_id.map(Into::into),
        }
    }
}

/// The reason why a join request failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinRefusal {
    /// The receiver is not the leader. Contains the leader, if known.
    NotLeader(Option<LeaderHint>),
    /// A temporary failure: another change is in progress, or there is no quorum.
    Later(String),
    /// A failure that requires manual intervention.
    Refused(String),
}

/// Encodes a request or a reply.
#[must_use]
pub fn encode<T: Serialize>(value: &T) -> Bytes {
    codec::encode(value).into()
}

/// Decodes a request and truncates its oversized fields.
///
/// # Errors
///
/// Returns an error if the bytes are not a valid request.
pub fn request(bytes: &[u8]) -> Result<Request, CodecError> {
    let mut request = Request::decode(bytes)?;
    match &mut request {
        Request::Report(report) => report.shorten(),
        Request::Hint(hint) => hint.shorten(),
        _ => {}
    }
    Ok(request)
}

/// Decodes a reply.
///
/// # Errors
///
/// Returns an error if the bytes are not a valid reply.
pub fn answer(bytes: &[u8]) -> Result<Answer, CodecError> {
    codec::decode(bytes)
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::fmt::Debug;
    use std::time::Duration;

    use baton_messages::cluster::Condition;
    use baton_messages::command::{Command, Lane};
    use baton_messages::hint::BuildHint;
    use baton_messages::history::ReadHistory;
    use baton_messages::pace::{Step, StepTimes};
    use baton_messages::relay::{AdmitPosts, RelayedPost, Repeats};
    use baton_messages::report::{DaReport, Outcome, Submission};
    use baton_messages::sequencer::{Posted, SubmitError};
    use baton_messages::tips::TipReport;
    use baton_messages::types::{Hash, Height, MemberId, Term, Timestamp, Tx};
    use baton_storage::MembersRecord;
    use baton_storage::raft_types::{Entry, Membership, log_id};
    use openraft::EntryPayload;

    use super::consensus::{entry_of, record_of};
    use super::*;

    trait Sent: Serialize + PartialEq + Debug + Sized {
        fn read(bytes: &[u8]) -> Result<Self, CodecError>;
    }

    impl Sent for Request {
        fn read(bytes: &[u8]) -> Result<Self, CodecError> {
            Self::decode(bytes)
        }
    }

    impl Sent for Answer {
        fn read(bytes: &[u8]) -> Result<Self, CodecError> {
            answer(bytes)
        }
    }

    fn golden<T: Sent>(value: &T, expected: &str) {
        assert_eq!(hex::encode(encode(value)), expected, "{value:?}");
        let bytes = hex::decode(expected).expect("hexadecimal");
        assert_eq!(T::read(&bytes).as_ref(), Ok(value));
    }

    const CLUSTER: Uuid = Uuid::from_u128(0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10);

    fn raft(call: Call) -> Request {
        Request::Raft(RaftCall { cluster: CLUSTER, call })
    }

    fn vote() -> VoteRecord {
        VoteRecord { term: 3, voted_for: MemberId(5), committed: true }
    }

    fn id(term: u64, index: u64) -> LogIdRecord {
        LogIdRecord { term, index }
    }

    const RAFT: &str = "0100100102030405060708090a0b0c0d0e0f10";

    #[test]
    fn the_encoding_of_raft_calls_is_stable() {
        let ballot = Ballot { vote: vote(), last: Some(id(2, 9)), transfer: true };
        golden(&raft(Call::Vote(ballot)), &format!("{RAFT}0003050101020901"));
        golden(&raft(Call::PreVote(ballot)), &format!("{RAFT}0103050101020901"));
        let members = MembersRecord {
            configs: vec![BTreeSet::from([MemberId(1)])],
            nodes: BTreeMap::from([(MemberId(1), Member { name: "a".into(), ..Member::default() })]),
        };
        let content =
            [Content::Blank, Content::Membership(members), Content::Command(Command::Included(Height(4)))];
        let entries = content
            .into_iter()
            .zip(10..)
            .map(|(content, index)| Record { id: id(3, index), content })
            .collect();
        let append = Append { vote: vote(), previous: Some(id(2, 9)), committed: None, entries };
        let nil = "00".repeat(16);
        golden(
            &raft(Call::Append(append)),
            &format!(
                "{RAFT}0203050101020900\
                03030a00030b0101010101010161\
                0010{nil}00030c020304"
            ),
        );
        let snapshot = Call::Snapshot { vote: vote(), head: Bytes::from_static(&[7, 8]) };
        golden(&raft(snapshot), &format!("{RAFT}03030501020708"));
        let transfer = Call::Transfer { from: vote(), to: MemberId(6), last: None };
        golden(&raft(transfer), &format!("{RAFT}040305010600"));
    }

    #[test]
    fn the_encoding_of_other_requests_is_stable() {
        let nines = "09".repeat(32);
        golden(&Answer::Denied { denial: Denial::Stranger, reason: "r".into() }, "0115020172");
        golden(&Answer::Denied { denial: Denial::Reverted, reason: "r".into() }, "0115050172");
        let forward = Request::Forward { txs: vec![Tx(Bytes::from_static(b"a"))], checked: Height(3) };
        golden(&forward, "010201016103");
        let fetch =
            Request::Fetch { from: Height(9), hash: Hash([9; 32]), max_bytes: 300, down_to: Height(1) };
        golden(&fetch, &format!("010309{nines}fb2c0101"));
        golden(&Request::Identify, "0104");
        let nil = "00".repeat(16);
        golden(&Request::Join { member: Member::default() }, &format!("0105000010{nil}00"));
        golden(&Request::Pause { reason: None }, "010600");
        golden(&Request::Pause { reason: Some("da".to_owned()) }, "010601026461");
        golden(&Request::Peer { address: "/p2p/a".to_owned() }, "0107062f7032702f61");
        golden(&Request::Accepted, "0108");
        let post =
            RelayedPost { txs: vec![Tx(Bytes::from_static(&[9]))], since: None, repeats: Repeats::Refuse };
        let posts = AdmitPosts { posts: vec![post], checked: Some(Height(7)) };
        golden(&Request::Admit(posts.clone()), "01100101010900010107");
        golden(&Request::AdmitWithoutNotice(posts), "011a170101010900010107");
        let results = vec![Ok(Posted::new(vec![], Height(5))), Err(SubmitError::NotReady("a".to_owned()))];
        let admitted = Admitted { results, index: LogIndex(8), tip: Height(6) };
        golden(&Answer::Admit(Ok(admitted)), "010f0002000005010301610806");
        golden(&Answer::Admit(Err(RelayError::NoLeader("a".to_owned()))), "010f01010161");
        golden(&Request::DaHead, "0109");
        golden(&Request::Report(DaReport::default()), "010a0000");
        let submission = Submission {
            time: Timestamp(1),
            lane: Lane::Data,
            from: Height(2),
            to: Height(3),
            blobs: 4,
            bytes: 5,
            gas_price: "6".into(),
            outcome: Outcome::Included { da_height: DaHeight(7), commitments: vec![Hash([9; 32])] },
        };
        let report = DaReport { trouble: None, submission: Some(submission.clone()) };
        golden(&Request::Report(report), &format!("010a00010101020304050136000701{nines}"));
        let outcome = Outcome::Failed { reason: "r".into(), message: "m".into() };
        let submission = Submission { outcome, ..submission };
        let report = DaReport { trouble: Some("t".into()), submission: Some(submission) };
        golden(&Request::Report(report), "010a010174010101020304050136010172016d");
        golden(&Request::Settings, "010b");
        golden(&Request::App(Bytes::from_static(&[7])), "01110107");
        golden(&Request::Offers { from: Height(7) }, "010c07");
        let chunk = Request::Chunk { height: Height(7), index: 2, hash: Hash([9; 32]) };
        golden(&chunk, &format!("010d0702{nines}"));
        let hint = BuildHint { height: Height(7), block: Hash([9; 32]), built: None };
        golden(&Request::Hint(hint.clone()), &format!("010f07{nines}00"));
        let hint = BuildHint { built: Some(Bytes::from_static(&[1, 2])), ..hint };
        golden(&Request::Hint(hint), &format!("010f07{nines}01020102"));
    }

    #[test]
    fn the_encoding_of_requests_with_long_tags_is_stable() {
        golden(&Request::Clock, "011a00");
        let report = TipReport { tip: Height(7), vouches: true, ..TipReport::default() };
        golden(&Request::Tip(report), "011a01070001");
        golden(&Request::Evidence, "011a02");
        golden(&Request::DaNetwork, "011a03");
        let condition = hex::encode(&encode(&Condition::default())[1..]);
        golden(&Request::Status(StatusReport(Condition::default())), &format!("011a04{condition}0000"));
        golden(&Request::StepTimes, "011a05");
        golden(&Request::FreshEvidence(Hash([7; 32])), &format!("011a06{}", "07".repeat(32)));
        golden(&Request::DaReading, "011a07");
        golden(&Request::Holdings, "011a08");
        golden(&Request::Rotations, "011a09");
        golden(&Request::DaTrial, "011a0a");
        golden(&Request::Links, "011a0b");
        golden(&Request::LastBlock, "011a14");
        golden(&Request::Padded { padding: "a".into(), echoes: true }, "011a15016101");
        golden(&Request::Stall { is_confirmed: true }, "011a1601");
        golden(&Request::EvidenceAndTip, "011a0c");
        let times = StepTimes::new(|step| (step == Step::Engine).then_some(Duration::new(7, 9)));
        assert_eq!(encode(&times)[..], [1, 5, 0, 0, 1, 7, 9, 0, 0]);
    }

    #[test]
    fn unknown_and_truncated_requests_are_errors() {
        for bytes in [&[1, 26][..], &[1, 26, 200], &[1, 26, 2, 0], &[1, 26, 1, 7], &[1, 27], &[2, 4]] {
            assert!(request(bytes).is_err(), "{bytes:?}");
        }
    }

    #[test]
    fn the_encoding_of_replies_is_stable() {
        golden(&Answer::Vote { vote: vote(), granted: true, last: None }, "01000305010100");
        golden(&Answer::Append(Appended::Success), "010100");
        golden(&Answer::Append(Appended::Partial(Some(id(2, 9)))), "010101010209");
        golden(&Answer::Append(Appended::Conflict), "010102");
        golden(&Answer::Append(Appended::HigherVote(vote())), "010103030501");
        golden(&Answer::Snapshot(vote()), "0102030501");
        golden(&Answer::Transfer(Ok(())), "010300");
        let refusal = TransferRefusal::VoteChanged { expected: vote(), actual: vote() };
        golden(&Answer::Transfer(Err(refusal)), "01030100030501030501");
        let refusal = TransferRefusal::NotFlushed { expected: None, actual: Some(id(1, 1)) };
        golden(&Answer::Transfer(Err(refusal)), "0103010100010101");
        golden(&Answer::Taken, "0104");
        golden(&Answer::Forward(Err(ForwardError::Full)), "01050101");
        golden(&Answer::Forward(Ok(vec![])), "01050000");
        golden(&Answer::Fetch(Err(FetchError::Missing(Height(4)))), "0106010104");
        let nil = "00".repeat(16);
        golden(&Answer::Identity(Identity::default()), &format!("0107000010{nil}0000000000"));
        golden(&Answer::Join(Ok(())), "010800");
        golden(&Answer::Join(Err(JoinRefusal::NotLeader(None))), "0108010000");
        golden(&Answer::Join(Err(JoinRefusal::Later("a".into()))), "010801010161");
        golden(&Answer::Join(Err(JoinRefusal::Refused("a".into()))), "010801020161");
        golden(&Answer::Pause(Ok(LogIndex(7))), "01090007");
        golden(&Answer::Pause(Err(ChangeError::NotLeader(None))), "0109010000");
        golden(&Answer::Accepted(Some(3)), "010a0103");
        golden(&Answer::Accepted(None), "010a00");
        golden(&Answer::DaHead(None), "010b00");
        golden(&Answer::DaHead(Some(DaHeight(7))), "010b0107");
        let settings = MemberSettings::from([("k".to_owned(), "v".to_owned())]);
        golden(&Answer::Settings(settings), "010c01016b0176");
        golden(&Answer::App(Bytes::from_static(&[7])), "01100107");
        golden(&Answer::Offers(vec![]), "010d00");
        golden(&Answer::Chunk(None), "010e00");
        golden(&Request::ClusterSettings, "0115");
        golden(&Answer::ClusterSettings(None), "011400");
        golden(&Request::Control("a".into()), "01180161");
        golden(&Answer::Control("a".into()), "01170161");
        golden(&Request::Keys, "0119");
        let key = KeyView { signer: Signer::default(), needed: true, trouble: Some("a".into()) };
        golden(&Answer::Keys { keys: Some(vec![key]), known: vec![] }, "0118010100000101016100");
        golden(&Answer::Chunk(Some(Bytes::from_static(&[7]))), "010e010107");
    }

    #[test]
    fn the_encoding_of_timing_is_stable() {
        use baton_messages::timing::{Latency, Probe};

        golden(&Request::Timing { millis: 100 }, "011764");
        let sync = Probe::Measured(Latency { samples: 1, failures: 2, median_us: 3, p99_us: 4, max_us: 5 });
        let round_trips = [("a".to_owned(), Probe::Failed("b".to_owned()))].into();
        let measurement =
            Measurement { sync, round_trips, heartbeat_interval_ms: 6, election_timeout_max_ms: 7 };
        golden(&Answer::Timing(Ok(measurement)), "0116000001020304050101610101620607");
        golden(&Answer::Timing(Err(TimingError::NoCluster)), "01160102");
    }

    #[test]
    fn the_encoding_of_read_rounds_is_stable() {
        golden(&Request::ReadIndex, "0114");
        golden(&Answer::ReadIndex(ReadReport { vote: vote(), commit: None }), "011303050100");
        let commit = Some(Commit { id: id(3, 9), voters: vec![BTreeSet::from([MemberId(5), MemberId(6)])] });
        golden(&Answer::ReadIndex(ReadReport { vote: vote(), commit }), "011303050101030901020506");
    }

    /// Any user can cause a block of maximum size by posting forced transactions. Every member must be able
    /// to decode such a block, or the block is never committed.
    #[test]
    fn the_largest_possible_block_is_decodable_by_every_member() {
        use baton_messages::chain::{Block, Data, Header};
        use baton_messages::codec::{MAX_BLOCK_BYTES, MAX_ENCODED};
        use baton_messages::command::BlockEntry;
        use baton_messages::wire::p2p::MAX_TXS;

        let entry = |count: usize, bytes: usize| {
            let txs = vec![Tx(Bytes::from(vec![7; bytes / count])); count];
            let block = Block::shared(Header::default(), Data { metadata: None, txs });
            let content = Content::Command(Command::Block(BlockEntry {
                term: Term(3),
                block,
                tail: None,
                forced: Default::default(),
            }));
            let entries = vec![Record { id: id(3, 10), content }];
            raft(Call::Append(Append { vote: vote(), previous: None, committed: None, entries }))
        };
        for count in [1, MAX_TXS] {
            let sent = encode(&entry(count, MAX_BLOCK_BYTES));
            assert!(sent.len() <= MAX_ENCODED, "{count} transactions are {} bytes", sent.len());
            assert!(request(&sent).is_ok(), "{count} transactions of {MAX_BLOCK_BYTES} bytes together");
        }
        assert!(request(&encode(&entry(1, MAX_ENCODED))).is_err(), "more than that nobody reads");
    }

    #[test]
    fn a_log_entry_round_trips_through_its_wire_form() {
        let nodes = BTreeMap::from([(MemberId(1), Member::default()), (MemberId(2), Member::default())]);
        let membership = Membership::new(vec![BTreeSet::from([MemberId(1)])], nodes).expect("coherent");
        for payload in [
            EntryPayload::Blank,
            EntryPayload::Membership(membership),
            EntryPayload::Normal(Command::Activate(2)),
        ] {
            let entry = Entry { log_id: log_id(2, 3), payload };
            assert_eq!(entry_of(record_of(entry.clone())), Ok(entry));
        }
    }

    #[test]
    fn a_membership_that_contradicts_itself_is_refused() {
        let members = MembersRecord { configs: vec![BTreeSet::from([MemberId(1)])], nodes: BTreeMap::new() };
        let record = Record { id: id(1, 1), content: Content::Membership(members) };
        assert!(entry_of(record).is_err());
    }

    #[test]
    fn arbitrary_bytes_are_an_error_and_no_panic() {
        let bytes = encode(&Request::Join { member: Member::default() });
        for end in 0..bytes.len() {
            assert!(request(&bytes[..end]).is_err());
        }
        for flipped in 0..bytes.len() {
            let mut bytes = bytes.to_vec();
            bytes[flipped] ^= 0xff;
            let _ = request(&bytes);
        }
    }

    #[test]
    fn the_encoding_of_history_is_stable() {
        let parts = baton_messages::history::Parts::Records;
        golden(&Request::History(ReadHistory { from: Height(9), down_to: Height(7), parts }), "0112090700");
        golden(&Request::HistoryView, "0113");
        let item = HistoryItem { record: Bytes::from_static(&[5, 6]), block: None };
        golden(&Answer::History(vec![item]), "01110102050600");
        let view = HistoryView { first: Height(7), last: Height(9), wanted: Height(1), trouble: None };
        golden(&Answer::HistoryView(Some(view)), "01120107090100");
    }
}
