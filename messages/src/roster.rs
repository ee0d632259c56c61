//! The roster: an operator's standing orders on who may join, vote, lead and connect.
//!
//! Statements edit a roster, and the log stores the result.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::codec;

/// Maximum size of an encoded roster, in bytes. It fits about 2,000 fingerprints.
pub(crate) const MAX_ROSTER_BYTES: usize = 128 << 10;

const MAX_NAME_BYTES: usize = 253;

/// The entry of [`Published::members`] that stands for `admission auto`. It is no valid name.
const AUTO: &str = "*";

/// The statements, for help texts and errors.
pub const STATEMENTS: &str = "admit NODE[=PRIORITY]…, forget NODE…, members NODE[=PRIORITY]…, admission named|open|auto, \
    repair-after TIME|off, prefer-after TIME, maintenance on|off, revoke NAME|FINGERPRINT…, reinstate NAME|FINGERPRINT…";

/// The nodes that may join at their own request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Admission {
    /// Any node that is not revoked.
    Open,
    /// Like `Open`, until a statement names a member.
    Auto,
    /// Only named members.
    Named,
}

/// The named members, the rules for self-repair, and the revoked certificates. Names are in lower case.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Published", into = "Published")]
pub struct Roster {
    /// Increases by one with every change. Zero if the roster is not in the log.
    pub revision: u64,
    /// The named members, each with its priority as leader.
    pub members: BTreeMap<String, u8>,
    pub admission: Admission,
    /// Time after which a silent member is replaced; `None`: never.
    pub repair_after: Option<Duration>,
    /// Time for which a voter with a higher priority must be eligible before it gets the leadership.
    pub prefer_after: Duration,
    /// Whether repairs and the return of leadership are suspended.
    pub in_maintenance: bool,
    /// Names of certificates, and SHA-256 fingerprints in hex.
    pub revoked: BTreeSet<String>,
}

impl Default for Roster {
    fn default() -> Self {
        Self {
            revision: 0,
            members: BTreeMap::new(),
            admission: Admission::Open,
            repair_after: None,
            prefer_after: Duration::from_secs(60),
            in_maintenance: false,
            revoked: BTreeSet::new(),
        }
    }
}

/// The roster as the admin protocol and a restored backup have it, and the log before command version 6.
#[derive(Serialize, Deserialize)]
struct Published {
    revision: u64,
    members: BTreeMap<String, u8>,
    is_closed: bool,
    repair_after: Option<Duration>,
    prefer_after: Duration,
    in_maintenance: bool,
    revoked: BTreeSet<String>,
}

impl From<Roster> for Published {
    fn from(roster: Roster) -> Self {
        let Roster { revision, mut members, admission, repair_after, prefer_after, in_maintenance, revoked } =
            roster;
        if admission == Admission::Auto {
            members.insert(AUTO.to_owned(), 0);
        }
        let is_closed = admission == Admission::Named;
        Self { revision, members, is_closed, repair_after, prefer_after, in_maintenance, revoked }
    }
}

impl From<Published> for Roster {
    fn from(roster: Published) -> Self {
        let Published {
            revision,
            mut members,
            is_closed,
            repair_after,
            prefer_after,
            in_maintenance,
            revoked,
        } = roster;
        let admission = match (is_closed, members.remove(AUTO)) {
            (true, _) => Admission::Named,
            (false, Some(_)) => Admission::Auto,
            (false, None) => Admission::Open,
        };
        Self { revision, members, admission, repair_after, prefer_after, in_maintenance, revoked }
    }
}

/// The roster as the log has it from command version 6 on.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Roster")]
pub(crate) struct Logged {
    revision: u64,
    members: BTreeMap<String, u8>,
    admission: Admission,
    repair_after: Option<Duration>,
    prefer_after: Duration,
    in_maintenance: bool,
    revoked: BTreeSet<String>,
}

impl Roster {
    /// Returns whether an operator has named this member.
    #[must_use]
    pub fn names(&self, name: &str) -> bool {
        self.members.contains_key(&name.to_lowercase()) && !self.revokes(name)
    }

    /// Returns whether a node may join at its own request.
    #[must_use]
    pub fn admits(&self, name: &str) -> bool {
        if self.admission == Admission::Named { self.names(name) } else { !self.revokes(name) }
    }

    /// Returns a member's priority as leader. The highest is preferred.
    #[must_use]
    pub fn priority(&self, name: &str) -> u8 {
        self.members.get(&name.to_lowercase()).copied().unwrap_or(0)
    }

    /// Returns whether a certificate's name, or its fingerprint in hex, is revoked.
    #[must_use]
    pub fn revokes(&self, label: &str) -> bool {
        self.revoked.contains(&label.to_lowercase())
    }

    /// Applies [`STATEMENTS`], in which `#` starts a comment. A repeat changes nothing.
    ///
    /// # Errors
    ///
    /// Returns the reason if a statement is invalid, or the result is too large.
    pub fn edited(mut self, statements: &[impl AsRef<str>]) -> Result<Self, String> {
        for statement in statements {
            let text = statement.as_ref().split('#').next().unwrap_or_default().to_lowercase();
            self.edit(&text.split_whitespace().collect::<Vec<_>>())?;
        }
        match codec::encode(&Self { revision: u64::MAX, ..self.clone() }).len() {
            ..=MAX_ROSTER_BYTES => Ok(self),
            _ => Err("the roster is full: reinstate certificates that have expired".to_owned()),
        }
    }

    /// Returns the roster after the removal of `leaver`, which can then not join again.
    ///
    /// Open admission ends, because it would admit the same machine. The `remaining` members get names in that case.
    #[must_use]
    pub fn without(mut self, leaver: &str, remaining: &[&str]) -> Self {
        if self.admission != Admission::Named {
            self.admission = Admission::Named;
            for name in remaining {
                self.members.entry(name.to_lowercase()).or_default();
            }
        }
        self.members.remove(&leaver.to_lowercase());
        self
    }

    fn edit(&mut self, words: &[&str]) -> Result<(), String> {
        if self.admission == Admission::Auto && matches!(*words, ["admit" | "members" | "forget", ..]) {
            self.admission = Admission::Named;
        }
        match *words {
            [] => {}
            ["admission", "named"] => self.admission = Admission::Named,
            ["admission", "open"] => self.admission = Admission::Open,
            ["admission", "auto"] => self.admission = Admission::Auto,
            ["maintenance", mode @ ("on" | "off")] => self.in_maintenance = mode == "on",
            ["repair-after", "off"] => self.repair_after = None,
            ["repair-after", text] => self.repair_after = Some(time(text)?),
            ["prefer-after", text] => self.prefer_after = time(text)?,
            [verb @ ("admit" | "members"), _, ..] => {
                if verb == "members" {
                    self.members.clear();
                }
                words[1..].iter().try_for_each(|word| self.admit(word))?;
            }
            [verb @ ("forget" | "revoke" | "reinstate"), _, ..] => {
                for word in &words[1..] {
                    match verb {
                        "forget" => self.members.remove(&name(word)?).is_some(),
                        "revoke" if self.members.contains_key(*word) => self.revoked.insert(name(word)?),
                        "revoke" => self.revoked.insert(label(word)?),
                        _ => self.revoked.remove(*word) || self.revoked.remove(&label(word)?),
                    };
                }
            }
            _ => return Err(format!("`{:.80}` must be one of: {STATEMENTS}", words.join(" "))),
        }
        Ok(())
    }

    fn admit(&mut self, word: &str) -> Result<(), String> {
        let (member, priority) =
            word.split_once('=').map_or((word, None), |(name, number)| (name, Some(number)));
        let entry = self.members.entry(name(member)?).or_default();
        if let Some(priority) = priority {
            *entry = priority.parse().map_err(|_| format!("the priority of {member} must be 0 to 255"))?;
        }
        Ok(())
    }
}

fn name(word: &str) -> Result<String, String> {
    let is_name = word.len() <= MAX_NAME_BYTES
        && word.starts_with(|first: char| first.is_alphanumeric() || first == '_')
        && word.chars().all(|letter| letter.is_alphanumeric() || "-_.@".contains(letter));
    is_name.then(|| word.to_owned()).ok_or_else(|| format!("`{word:.80}` is not a name"))
}

/// Reads a name or a fingerprint. A damaged fingerprint must not pass as a name, which would revoke nothing.
fn label(word: &str) -> Result<String, String> {
    let digits = word.trim_start_matches("0x").replace(':', "");
    match digits.chars().filter(char::is_ascii_hexdigit).count() {
        64 if digits.len() == 64 => Ok(digits),
        count @ 16.. if count + 2 >= digits.len() => {
            Err(format!("`{word:.100}` is not a SHA-256 fingerprint of 64 hex digits"))
        }
        _ => name(word),
    }
}

fn time(text: &str) -> Result<Duration, String> {
    let with = |(unit, seconds)| Some(u64::from(text.strip_suffix(unit)?.parse::<u32>().ok()?) * seconds);
    let seconds: Option<u64> = [('s', 1_u64), ('m', 60), ('h', 3_600)].into_iter().find_map(with);
    let seconds = seconds.filter(|seconds| *seconds > 0);
    seconds.map(Duration::from_secs).ok_or_else(|| format!("`{text:.80}` must be a time like 30s, 10m or 2h"))
}

/// Prints the statements that make this roster.
impl fmt::Display for Roster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# revision {}", self.revision)?;
        match self.admission {
            Admission::Named => writeln!(f, "admission named")?,
            Admission::Open => writeln!(f, "admission open")?,
            Admission::Auto => {}
        }
        self.members.iter().try_for_each(|(name, priority)| writeln!(f, "admit {name}={priority}"))?;
        // It follows the names, because `admit` ends this mode.
        if self.admission == Admission::Auto {
            writeln!(f, "admission auto")?;
        }
        match self.repair_after {
            Some(after) => writeln!(f, "repair-after {}s", after.as_secs())?,
            None => writeln!(f, "repair-after off")?,
        }
        writeln!(f, "prefer-after {}s", self.prefer_after.as_secs())?;
        writeln!(f, "maintenance {}", if self.in_maintenance { "on" } else { "off" })?;
        self.revoked.iter().try_for_each(|label| writeln!(f, "revoke {label}"))
    }
}
