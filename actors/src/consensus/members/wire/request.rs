//! The requests between members. Each is encoded as its tag, followed by its fields.

use baton_messages::codec::{self, CodecError};
use baton_messages::hint::BuildHint;
use baton_messages::history::ReadHistory;
use baton_messages::relay::AdmitPosts;
use baton_messages::report::DaReport;
use baton_messages::roots::RootReport;
use baton_messages::tips::TipReport;
use baton_messages::types::{Hash, Height, Member, Tx};
use bytes::Bytes;
use serde::{Serialize, Serializer};

use super::{RaftCall, StatusReport};

/// Declares [`Request`] and its encoding, from one row per variant: `[tag] Name(field: Type),` or `[tag] Name { .. },`.
macro_rules! requests {
    ($(
        $(#[$doc:meta])*
        [$($tag:literal),+] $name:ident
        $(($value:ident: $value_type:ty))?
        $({ $($(#[$field_doc:meta])* $field:ident: $field_type:ty,)+ })?,
    )+) => {
        /// A request to another member.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Request {
            $($(#[$doc])* $name $(($value_type))? $({ $($(#[$field_doc])* $field: $field_type,)+ })?,)+
        }

        impl Serialize for Request {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match self {
                    $(Self::$name $(($value))? $({ $($field),+ })? => {
                        let tag: [u8; _] = [$($tag),+];
                        (tag, $($value,)? $($($field,)+)?).serialize(serializer)
                    })+
                }
            }
        }

        impl Request {
            pub(super) fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
                match bytes {
                    $([_format, $($tag,)+ ..] => {
                        type Tag = [u8; [$($tag),+].len()];
                        let (_, $($value,)? $($($field,)+)?): (Tag, $($value_type,)? $($($field_type,)+)?) =
                            codec::decode(bytes)?;
                        Ok(Self::$name $(($value))? $({ $($field),+ })?)
                    })+
                    _ => Err(CodecError::Malformed("unknown request".to_owned())),
                }
            }
        }
    };
}

// A tag is never used again. 1, 14 and 22 are those of `members::legacy`.
requests! {
    /// A Raft protocol call.
    [0] Raft(call: RaftCall),
    /// Transactions for the leader's queue.
    [2] Forward {
        txs: Vec<Tx>,
        /// A height up to which the caller has checked the chain. No block up to this height contains any of
        /// these transactions.
        checked: Height,
    },
    /// Requests blocks in descending order of height.
    [3] Fetch {
        /// Height of the highest block.
        from: Height,
        /// Header hash of the highest block.
        hash: Hash,
        /// Size limit of the reply, in bytes. The first block is returned even if it is larger.
        max_bytes: u64,
        /// Height of the lowest block.
        down_to: Height,
    },
    /// Requests the receiver's identity.
    [4] Identify,
    /// Requests to add the caller as a learner.
    [5] Join {
        /// The membership entry to add. Its storage must be the caller's.
        member: Member,
    },
    /// Forwards an operator's command to pause or resume block production.
    [6] Pause {
        /// The reason for the pause, or `None` to resume.
        reason: Option<String>,
    },
    /// Announces the caller's peer-to-peer address. The reply is `Answer::Taken`.
    [7] Peer {
        /// A multiaddress that ends in `/p2p/<id>`.
        address: String,
    },
    /// Requests the receiver's count of accepted transactions. The leader sends this before it removes the
    /// receiver.
    [8] Accepted,
    /// Requests the receiver's DA height. The leader sends this when its blocks do not reach the DA layer.
    [9] DaHead,
    /// Reports the caller's DA submissions. The reply is `Answer::Taken`.
    [10] Report(report: DaReport),
    /// Requests the receiver's settings and release.
    [11] Settings,
    /// Requests the list of the receiver's engine state snapshots.
    [12] Offers {
        /// The lowest useful snapshot height.
        from: Height,
    },
    /// Requests one chunk of an engine state snapshot.
    [13] Chunk {
        /// The snapshot's height.
        height: Height,
        /// The index of the chunk.
        index: u32,
        /// The SHA-256 hash of the chunk.
        hash: Hash,
    },
    /// The block that the leader's engine built. The reply is `Answer::Taken`.
    [15] Hint(hint: BuildHint),
    /// Clients' posts for the shared queue. The leader notifies the caller of their commit at once.
    [16] Admit(posts: AdmitPosts),
    /// A request from the app's server to the receiver's.
    [17] App(request: Bytes),
    /// Requests the engine's records of old blocks.
    [18] History(wanted: ReadHistory),
    /// Requests the extent of the receiver's history, for an operator to compare.
    [19] HistoryView,
    /// Requests the receiver's vote and, from a leader, its commit index.
    [20] ReadIndex,
    /// Requests the receiver's values of the settings that the log records.
    [21] ClusterSettings,
    /// Requests a measurement of the receiver's round trips and sync times.
    [23] Timing {
        /// The duration of the measurement.
        millis: u64,
    },
    /// An operator's command for the receiver's admin service.
    [24] Control(request: Bytes),
    /// Requests the receiver's signing keys.
    [25] Keys,
    /// Requests the receiver's `ClockReading`.
    [26, 0] Clock,
    /// Reports the caller's chain, and requests the receiver's [`TipReport`].
    [26, 1] Tip(report: TipReport),
    /// Requests the receiver's `DaEvidence`. Only 0.6.0 sends this, after a denial of the other two requests for it.
    [26, 2] Evidence,
    /// Requests the id of the receiver's DA network, if the chain may use it.
    [26, 3] DaNetwork,
    /// The caller's status report. The reply is `Answer::Taken` or `Answer::Denied`.
    [26, 4] Status(report: StatusReport),
    /// Requests the receiver's `StepTimes`.
    [26, 5] StepTimes,
    /// Requests the receiver's `DaEvidence` from a read that began after this check did.
    [26, 6] FreshEvidence(check: Hash),
    /// Requests the receiver's `DaReading`.
    [26, 7] DaReading,
    /// Requests the receiver's `Holdings`.
    [26, 8] Holdings,
    /// Requests the headers that the receiver has kept for their key rotations.
    [26, 9] Rotations,
    /// Requests the receiver's `DaTrial`.
    [26, 10] DaTrial,
    /// Requests the receiver's `LinkReport`.
    [26, 11] Links,
    /// Requests the receiver's `DaEvidence`, and its `voters_tip`.
    [26, 12] EvidenceAndTip,
    /// Requests the height and hash of the receiver's tip. The leader sends this before a Raft snapshot.
    [26, 20] LastBlock,
    /// Tests whether a connection carries large messages. The reply is `Answer::App`.
    [26, 21] Padded {
        padding: Bytes,
        /// Whether the reply repeats the padding.
        echoes: bool,
    },
    /// Reports that the caller's padded probes fail. The reply is `Answer::Taken`.
    [26, 22] Stall {
        /// Whether a connection to the receiver is stalled. Otherwise the receiver should test its own.
        is_confirmed: bool,
    },
    /// Like `Admit`, for a caller that does not wait until it has applied the posts.
    [26, 23] AdmitWithoutNotice(posts: AdmitPosts),
    /// Reports the caller's state root, and requests the receiver's `Ruling`.
    [26, 16] Root(report: RootReport),
}
