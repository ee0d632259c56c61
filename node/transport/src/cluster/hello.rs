//! The hello message that identifies a node, the checks on it, and the reasons for refusing a peer.

use std::fmt;

use baton_messages::codec;
use baton_messages::types::{Hash, MemberId};
use baton_ports::transport::{Caller, Class};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::cluster::frame::{Frame, HELLO};

/// The protocol version. It covers frames, hellos and the contents of calls.
pub(crate) const PROTOCOL: u16 = 1;

/// A node's identity, sent as the first frame in each direction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    pub chain_id: String,
    /// The hash of the chain's genesis.
    pub genesis: Hash,
    /// The cluster id, or `None` if the node has not joined a cluster yet.
    pub cluster: Option<Uuid>,
    /// The node's name.
    pub name: String,
    /// The node's storage UUID, which identifies its database (its *storage*).
    pub storage: Uuid,
    /// The boot counter: how many times the storage has been opened.
    pub boot: u64,
    /// A random process id, which distinguishes two processes with the same storage and boot counter.
    pub run: Uuid,
    /// The connection's `Class`, encoded as a number. The dialling node chooses the class.
    pub class: u8,
}

impl Hello {
    /// Encodes the hello as a frame.
    #[must_use]
    pub fn frame(&self) -> Frame {
        Frame::Hello { version: PROTOCOL, body: codec::encode(self).into() }
    }

    /// Decodes the body of a hello frame.
    ///
    /// # Errors
    ///
    /// Returns an error if the protocol version is unsupported or the body is malformed.
    pub(crate) fn read(version: u16, body: &Bytes) -> Result<Self, Refusal> {
        if version != PROTOCOL {
            return Err(Refusal::new(
                Cause::Version,
                format!(
                    "cluster protocol version {version} is not supported, this version of baton supports {PROTOCOL}"
                ),
            ));
        }
        codec::decode_within::<Self, HELLO>(body)
            .map_err(|error| Refusal::new(Cause::Malformed, format!("invalid hello: {error}")))
    }

    /// Returns the connection's class, or `None` if the number is unknown.
    #[must_use]
    pub fn class(&self) -> Option<Class> {
        Class::ALL.into_iter().find(|class| class_number(*class) == self.class)
    }

    /// Converts the hello to a `Caller`. The transport attaches that value to each call and reply from the
    /// peer, to identify the sender.
    #[must_use]
    pub fn caller(&self) -> Caller {
        Caller {
            id: MemberId::of(self.storage),
            name: self.name.clone(),
            storage: self.storage,
            boot: self.boot,
            cluster: self.cluster,
        }
    }
}

/// Returns the number that encodes `class` in a hello.
pub(super) const fn class_number(class: Class) -> u8 {
    match class {
        Class::Urgent => 1,
        Class::Append => 2,
        Class::Bulk => 3,
    }
}

/// The category of a refusal, also used as a metric label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Cause {
    /// The peer uses another protocol version.
    Version,
    /// The peer has another chain id or genesis.
    Chain,
    /// The peer belongs to another cluster.
    Cluster,
    /// The peer's name is unacceptable. It differs from the expected name, or is missing from the peer's
    /// certificate, or equals this node's name.
    Name,
    /// One node rejected the other's certificate.
    Certificate,
    /// The peer's storage UUID differs from that of the dialled member.
    Storage,
    /// The node dialled itself.
    Itself,
    /// Another process or member uses the same storage, so a disk was copied.
    Clone,
    /// This storage has already been seen with a higher boot counter, so the peer's disk was restored or
    /// copied.
    OlderBoot,
    /// The table that records the latest boot of each peer's storage is full.
    TooMany,
    /// The connection uses plaintext with a non-loopback address.
    Plaintext,
    /// A member sent a frame above the size limit.
    TooLarge,
    /// The peer violated the protocol.
    Malformed,
    /// The handshake timed out.
    Slow,
    /// The peer closed the connection during the handshake.
    Closed,
    /// A limit on inbound connections was reached.
    Full,
    /// The peer reported a cause that this version does not know.
    Other,
}

impl Cause {
    const ALL: [Self; 17] = [
        Self::Version,
        Self::Chain,
        Self::Cluster,
        Self::Name,
        Self::Certificate,
        Self::Storage,
        Self::Itself,
        Self::Clone,
        Self::OlderBoot,
        Self::TooMany,
        Self::Plaintext,
        Self::TooLarge,
        Self::Malformed,
        Self::Slow,
        Self::Closed,
        Self::Full,
        Self::Other,
    ];

    /// Returns the label for logs and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Version => "version",
            Self::Chain => "chain",
            Self::Cluster => "cluster",
            Self::Name => "name",
            Self::Certificate => "certificate",
            Self::Storage => "storage",
            Self::Itself => "itself",
            Self::Clone => "clone",
            Self::OlderBoot => "older_boot",
            Self::TooMany => "too_many",
            Self::Plaintext => "plaintext",
            Self::TooLarge => "too_large",
            Self::Malformed => "malformed",
            Self::Slow => "slow",
            Self::Closed => "closed",
            Self::Full => "full",
            Self::Other => "other",
        }
    }

    /// Returns whether the cause is relevant to an operator. Returns `false` for causes typical of port
    /// scans.
    #[must_use]
    pub(crate) const fn is_reportable(self) -> bool {
        !matches!(self, Self::Malformed | Self::Slow | Self::Closed)
    }
}

/// The cause and explanation of a refused connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The category of the refusal.
    pub cause: Cause,
    /// A human-readable explanation.
    pub reason: String,
}

impl Refusal {
    #[must_use]
    pub fn new(cause: Cause, reason: impl Into<String>) -> Self {
        Self { cause, reason: reason.into() }
    }

    /// Encodes the refusal as a frame. The body is plain text in every protocol version.
    #[must_use]
    pub fn frame(&self) -> Frame {
        Frame::Refused(format!("{}: {}", self.cause.name(), self.reason))
    }

    /// Parses the text of a refusal frame from the peer.
    #[must_use]
    pub(crate) fn parse(text: &str) -> Self {
        let known = text.split_once(": ").and_then(|(word, reason)| {
            let cause = Cause::ALL.into_iter().find(|cause| cause.name() == word)?;
            Some(Self::new(cause, reason))
        });
        known.unwrap_or_else(|| Self::new(Cause::Other, text))
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

/// The values against which a peer's hello is checked.
#[derive(Clone, Copy, Debug)]
pub struct Expected<'a> {
    /// This node's hello.
    pub own: &'a Hello,
    /// The DNS names in the peer's certificate, or `None` without TLS.
    pub certified: Option<&'a [String]>,
    /// The name of the dialled member. An empty name matches any peer.
    pub name: &'a str,
    /// The storage UUID of the dialled member. The nil UUID matches any peer.
    pub storage: Uuid,
}

impl Expected<'_> {
    /// Checks the peer's hello. The boot counter is checked separately, in the `boots` module.
    ///
    /// # Errors
    ///
    /// Returns an error if the peer's name, chain, cluster, storage or class is not acceptable.
    pub fn check(&self, peer: &Hello) -> Result<(), Refusal> {
        let own = self.own;
        let refuse = |cause, reason| Err(Refusal::new(cause, reason));
        if let Some(names) = self.certified
            && !names.iter().any(|name| name.eq_ignore_ascii_case(&peer.name))
        {
            let reason = format!("{:?} has a certificate for another name: {}", peer.name, names.join(", "));
            return refuse(Cause::Name, reason);
        }
        if peer.chain_id != own.chain_id {
            let reason = format!(
                "{} runs chain {:?}, {} runs chain {:?}",
                peer.name, peer.chain_id, own.name, own.chain_id
            );
            return refuse(Cause::Chain, reason);
        }
        if peer.genesis != own.genesis {
            let reason = format!(
                "{} has genesis {}, {} has genesis {}",
                peer.name, peer.genesis, own.name, own.genesis
            );
            return refuse(Cause::Chain, reason);
        }
        if peer.storage == own.storage {
            return if peer.run == own.run {
                refuse(Cause::Itself, "the address is that of the calling node itself".to_owned())
            } else {
                refuse(
                    Cause::Clone,
                    format!(
                        "{} and {} run on copies of storage {}: stop one of them and wipe its disk",
                        own.name, peer.name, own.storage
                    ),
                )
            };
        }
        if let (Some(theirs), Some(ours)) = (peer.cluster, own.cluster)
            && theirs != ours
        {
            let reason =
                format!("{} belongs to cluster {theirs}, {} belongs to cluster {ours}", peer.name, own.name);
            return refuse(Cause::Cluster, reason);
        }
        if peer.name.eq_ignore_ascii_case(&own.name) {
            let reason = format!("both nodes are named {:?}: give each its own raft.node_id", own.name);
            return refuse(Cause::Name, reason);
        }
        if !self.name.is_empty() && !peer.name.eq_ignore_ascii_case(self.name) {
            return refuse(
                Cause::Name,
                format!("the caller expected {:?} and reached {:?}", self.name, peer.name),
            );
        }
        if !self.storage.is_nil() && peer.storage != self.storage {
            let reason = format!(
                "member {} has storage {}, the node at its address has storage {}: with a wiped or replaced disk it is \
                 a new member",
                peer.name, self.storage, peer.storage
            );
            return refuse(Cause::Storage, reason);
        }
        if peer.class != own.class {
            return refuse(Cause::Malformed, "a connection cannot change its class".to_owned());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{Rng, RngExt, SeedableRng};

    use super::*;

    fn hello(number: u128) -> Hello {
        Hello {
            chain_id: "chain".to_owned(),
            genesis: Hash::of(b"genesis"),
            cluster: Some(Uuid::from_u128(7)),
            name: format!("n{number}"),
            storage: Uuid::from_u128(number),
            boot: 3,
            run: Uuid::from_u128(1000 + number),
            class: 1,
        }
    }

    fn judged(change: impl FnOnce(&mut Hello)) -> Option<Cause> {
        let mut peer = hello(2);
        change(&mut peer);
        let names = ["n2".to_owned(), "n1".to_owned()];
        let expected =
            Expected { own: &hello(1), certified: Some(&names), name: "n2", storage: Uuid::from_u128(2) };
        expected.check(&peer).err().map(|refusal| refusal.cause)
    }

    #[test]
    fn each_difference_is_refused_for_its_own_reason() {
        assert_eq!(judged(|_| ()), None);
        assert_eq!(judged(|peer| peer.name = "N2".to_owned()), None, "names of hosts have no case");
        assert_eq!(judged(|peer| peer.cluster = None), None, "it has not joined yet");
        assert_eq!(judged(|peer| peer.boot = 1), None, "lives are judged elsewhere");
        assert_eq!(judged(|peer| peer.chain_id = "other".to_owned()), Some(Cause::Chain));
        assert_eq!(judged(|peer| peer.genesis = Hash::of(b"other")), Some(Cause::Chain));
        assert_eq!(judged(|peer| peer.cluster = Some(Uuid::from_u128(8))), Some(Cause::Cluster));
        assert_eq!(judged(|peer| peer.name = "n3".to_owned()), Some(Cause::Name), "not in the certificate");
        assert_eq!(judged(|peer| peer.name = "n1".to_owned()), Some(Cause::Name), "our own name");
        assert_eq!(judged(|peer| peer.storage = Uuid::from_u128(3)), Some(Cause::Storage));
        assert_eq!(judged(|peer| peer.storage = Uuid::from_u128(1)), Some(Cause::Clone));
        assert_eq!(judged(|peer| *peer = Hello { name: "n1".to_owned(), ..hello(1) }), Some(Cause::Itself));
        assert_eq!(judged(|peer| peer.class = 2), Some(Cause::Malformed));
    }

    #[test]
    fn a_peer_with_an_unexpected_name_is_refused_even_if_certified() {
        let expected = Expected { own: &hello(1), certified: None, name: "n3", storage: Uuid::nil() };
        assert_eq!(expected.check(&hello(2)).unwrap_err().cause, Cause::Name);
        let anybody = Expected { name: "", ..expected };
        assert_eq!(anybody.check(&hello(2)), Ok(()));
    }

    #[test]
    fn a_refusal_survives_encoding_even_with_an_unknown_cause() {
        for cause in Cause::ALL {
            let refusal = Refusal::new(cause, "the reason: this");
            let Frame::Refused(text) = refusal.frame() else { panic!("a refusal is a refusal") };
            assert_eq!(Refusal::parse(&text), refusal);
        }
        assert_eq!(Refusal::parse("newer: reason"), Refusal::new(Cause::Other, "newer: reason"));
        assert_eq!(Refusal::parse(""), Refusal::new(Cause::Other, ""));
    }

    #[test]
    fn the_hello_encoding_is_stable() {
        let Frame::Hello { version, body } = hello(2).frame() else { panic!("a hello is a hello") };
        assert_eq!(Hello::read(version, &body), Ok(hello(2)));
        let golden = "01".to_owned()
            + "05636861696e"
            + &Hash::of(b"genesis").to_string()
            + "011000000000000000000000000000000007"
            + "026e32"
            + "1000000000000000000000000000000002"
            + "03"
            + "10000000000000000000000000000003ea"
            + "01";
        assert_eq!(hex::encode(&body), golden);
        assert_eq!(Hello::read(2, &body).unwrap_err().cause, Cause::Version);
    }

    #[test]
    fn decoding_a_corrupt_hello_never_panics() {
        let Frame::Hello { body, .. } = hello(2).frame() else { panic!("a hello is a hello") };
        let mut rng = StdRng::seed_from_u64(5);
        for round in 0..20_000 {
            let mut bytes = body.to_vec();
            if round % 2 == 0 {
                bytes.truncate(rng.random_range(0..bytes.len()));
            }
            for _ in 0..rng.random_range(0..4) {
                if !bytes.is_empty() {
                    let at = rng.random_range(0..bytes.len());
                    bytes[at] = rng.random();
                }
            }
            if round % 10 == 0 {
                rng.fill_bytes(&mut bytes);
            }
            let _ = Hello::read(PROTOCOL, &bytes.into());
        }
    }
}
