//! A pause of block production in the whole cluster.
//!
//! The admin protocol, and the log before command version 6, hold a pause as one string, whose first words are a tag
//! for its kind. The tags never change.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The cause of a pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PauseKind {
    /// An operator or a recovery has paused the chain. `baton resume` ends the pause.
    Ordinary,
    /// An operator has resumed the chain. The pause ends by itself once DA confirms the tip.
    AwaitsDa,
    /// A resume has failed, because a source contradicts the tip.
    Refuted,
}

impl PauseKind {
    const fn tag(self) -> Option<&'static str> {
        match self {
            Self::Ordinary => None,
            Self::AwaitsDa => Some("resumed, but blocks wait for DA"),
            Self::Refuted => Some("the chain stays paused:"),
        }
    }

    fn decode(stored: &str) -> Self {
        let is_tagged = |kind: &Self| kind.tag().is_some_and(|tag| stored.starts_with(tag));
        [Self::AwaitsDa, Self::Refuted].into_iter().find(is_tagged).unwrap_or(Self::Ordinary)
    }
}

/// A pause, displayed and serialized in its stored form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Pause {
    kind: PauseKind,
    stored: String,
}

impl Pause {
    /// Creates a pause of this kind, whatever the words of `text`.
    #[must_use]
    pub fn new(kind: PauseKind, text: &str) -> Self {
        let stored = match kind.tag() {
            _ if PauseKind::decode(text) == kind => text.to_owned(),
            Some(tag) => format!("{tag} {text}"),
            None => format!("\"{text}\""),
        };
        Self { kind, stored }
    }

    #[must_use]
    pub const fn kind(&self) -> PauseKind {
        self.kind
    }
}

impl fmt::Display for Pause {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.stored)
    }
}

impl From<String> for Pause {
    fn from(stored: String) -> Self {
        Self { kind: PauseKind::decode(&stored), stored }
    }
}

impl From<Pause> for String {
    fn from(pause: Pause) -> Self {
        pause.stored
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kind_of_a_pause_does_not_depend_on_its_words() {
        let released = [
            (PauseKind::Ordinary, "the chain stays paused for an hour"),
            (PauseKind::AwaitsDa, "resumed, but blocks wait for DA (code 7): no reply"),
            (PauseKind::Refuted, "the chain stays paused: DA has block 9"),
        ];
        for (kind, stored) in released {
            assert_eq!(Pause::from(stored.to_owned()).kind(), kind);
            assert_eq!(String::from(Pause::new(kind, stored)), stored);
            for (_, text) in released {
                assert_eq!(Pause::from(String::from(Pause::new(kind, text))).kind(), kind, "{text}");
            }
        }
    }
}
