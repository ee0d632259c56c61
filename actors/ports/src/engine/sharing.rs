//! The exchange of hints. A hint is a block as the leader's engine built it.

use bytes::Bytes;

/// How a hint was used in the execution of a block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HintOutcome {
    /// This node is the leader and receives no hints.
    #[default]
    Leads,
    /// There was no hint.
    Missing,
    /// The engine refused the hint and built the block.
    Refused,
    /// The engine verified the hint instead of building the block.
    Used,
}

/// The hint exchange for one block. On the leader, the adapter shares the block that it built. On a follower,
/// the adapter receives that block as a hint.
#[derive(Default)]
pub struct Sharing {
    hint: Option<Bytes>,
    share: Option<Share>,
    end: HintOutcome,
}

/// Sends the built block to the other members. `None` notifies them that no hint will follow.
type Share = Box<dyn FnOnce(Option<Bytes>)>;

crate::debug_with!(Sharing { end });

impl Sharing {
    /// Creates the leader's side. `share` is called once, with the built block or with `None`.
    pub fn leading(share: impl FnOnce(Option<Bytes>) + 'static) -> Self {
        Self { share: Some(Box::new(share)), ..Self::default() }
    }

    /// Creates a follower's side, with the leader's hint if it has arrived.
    #[must_use]
    pub fn following(hint: Option<Bytes>) -> Self {
        Self { hint, share: None, end: HintOutcome::Missing }
    }

    /// Takes the hint: the bytes that the leader passed to [`share`](Self::share). The caller must verify
    /// them.
    pub fn hint(&mut self) -> Option<Bytes> {
        let hint = self.hint.take();
        if hint.is_some() {
            self.end = HintOutcome::Refused;
        }
        hint
    }

    /// Records that the hint was valid and that the block was executed with it.
    pub const fn used(&mut self) {
        self.end = HintOutcome::Used;
    }

    /// Returns whether the block was executed with the hint.
    #[must_use]
    pub const fn is_used(&self) -> bool {
        matches!(self.end, HintOutcome::Used)
    }

    /// Returns whether the adapter should share the block that it builds.
    #[must_use]
    pub const fn is_wanted(&self) -> bool {
        self.share.is_some()
    }

    /// Sends the built block to the other members. Call this before executing the block, so that all members
    /// execute it in parallel.
    pub fn share(&mut self, built: Bytes) {
        if let Some(share) = self.share.take() {
            share(Some(built));
        }
    }

    /// Ends the exchange. If the leader shared nothing, notifies the other members so that they stop waiting.
    pub fn end(self) -> HintOutcome {
        if let Some(share) = self.share {
            share(None);
        }
        self.end
    }
}
