//! The access file, which assigns roles to the names of client certificates.
//!
//! Each line is `ROLE NAME…` or `revoked FINGERPRINT…`. A `#` starts a comment. A name that looks like another
//! kind of comment ends its line too, with a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use baton_messages::control::{AccessRole, ClientCertificate};
use baton_messages::text::decode_lossy;
use baton_ports::signer::files::{FileError, read_public};

/// Maximum size of the file, in bytes.
const MAX_FILE_BYTES: u64 = 256 << 10;

/// An error in the access file.
#[derive(Debug, thiserror::Error)]
pub enum AccessFileError {
    /// The file cannot be read.
    #[error("control.access: {0}; it needs lines like `admin alice`")]
    File(#[from] FileError),
    /// A line is invalid.
    #[error("{}:{line}: {reason}", path.display())]
    Line { path: PathBuf, line: usize, reason: String },
}

/// The reason why a trusted certificate has no role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Denial {
    #[error("it is valid for a server, as a member's certificate is: create one with `baton tls client`")]
    Member,
    #[error("it has expired")]
    Expired,
    #[error("it is revoked")]
    Revoked,
    #[error("the access file gives it no role")]
    NoRole,
}

/// The content of an access file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessList {
    /// The highest role of each name, by the name in lower case.
    roles: BTreeMap<String, AccessRole>,
    revoked: BTreeSet<[u8; 32]>,
    /// The first name that looks like the start of a comment, and its line.
    doubtful: Option<(usize, String)>,
}

impl AccessList {
    /// Reads an access file.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read, or has an invalid line.
    pub fn load(path: &Path) -> Result<Self, AccessFileError> {
        let bytes = read_public(path, MAX_FILE_BYTES)?;
        Self::parse(&decode_lossy(&bytes)).map_err(|(line, reason)| AccessFileError::Line {
            path: path.to_owned(),
            line,
            reason,
        })
    }

    /// Describes the first name that looks like the start of a comment.
    #[must_use]
    pub fn doubt(&self, path: &Path) -> Option<AccessFileError> {
        let (line, word) = self.doubtful.clone()?;
        let reason = format!("{word:?} and the words after it get no role: only # starts a comment");
        Some(AccessFileError::Line { path: path.to_owned(), line, reason })
    }

    /// Returns the revoked fingerprints, in hex.
    #[must_use]
    pub fn revoked(&self) -> Vec<String> {
        self.revoked.iter().map(hex::encode).collect()
    }

    /// Returns the names with a role, in lower case.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.roles.keys().cloned().collect()
    }

    /// Returns the number of names with the role `amender`.
    pub(super) fn amenders(&self) -> usize {
        self.roles.values().filter(|role| **role == AccessRole::Amender).count()
    }

    fn parse(text: &str) -> Result<Self, (usize, String)> {
        let mut list = Self::default();
        for (number, line) in (1..).zip(text.lines()) {
            let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
            let Some(first) = words.next() else { continue };
            let role = AccessRole::ALL.into_iter().find(|role| role.name() == first);
            if role.is_none() && first != "revoked" {
                let reason =
                    "a line must begin with viewer, operator, amender, admin, break-glass or revoked";
                return Err((number, reason.to_owned()));
            }
            for word in words {
                let is_comment = word.starts_with(|first: char| !first.is_alphanumeric() && first != '_')
                    || ["//", "/*", ";", "("].iter().any(|mark| word.replace("://", "").contains(mark));
                if is_comment && role.is_some() {
                    list.doubtful.get_or_insert_with(|| (number, word.to_owned()));
                    break;
                }
                list.add(role, word).map_err(|reason| (number, reason))?;
            }
        }
        Ok(list)
    }

    /// Gives a name a role or, without a role, revokes a fingerprint.
    fn add(&mut self, role: Option<AccessRole>, word: &str) -> Result<(), String> {
        match role {
            Some(_) if word.contains(',') => return Err("separate names with spaces, not commas".to_owned()),
            Some(role) => {
                let known = self.roles.entry(word.to_lowercase()).or_insert(role);
                if role.min(*known) == AccessRole::Amender && role != *known {
                    return Err(format!(
                        "{word:?} cannot be both an amender and an admin: use two certificates"
                    ));
                }
                *known = role.max(*known);
            }
            None => {
                let mut fingerprint = [0; 32];
                hex::decode_to_slice(word.replace(':', ""), &mut fingerprint)
                    .map_err(|_| format!("{word:?} is not a SHA-256 fingerprint of 64 hex digits"))?;
                self.revoked.insert(fingerprint);
            }
        }
        Ok(())
    }

    /// Returns the role of a certificate at `now`, in seconds since the Unix epoch.
    ///
    /// # Errors
    ///
    /// Returns the reason if the certificate has no role.
    pub(crate) fn role(&self, certificate: &ClientCertificate, now: i64) -> Result<AccessRole, Denial> {
        match certificate {
            ClientCertificate { can_serve: true, .. } => Err(Denial::Member),
            ClientCertificate { ends, .. } if now > *ends => Err(Denial::Expired),
            ClientCertificate { fingerprint, .. } if self.revoked.contains(&fingerprint.0) => {
                Err(Denial::Revoked)
            }
            ClientCertificate { name, .. } => {
                self.roles.get(&name.to_lowercase()).copied().ok_or(Denial::NoRole)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Hash;

    use super::*;

    #[test]
    fn a_certificate_has_the_highest_role_of_its_name() {
        let revoked = ["AB"; 32].join(":");
        let text =
            format!("\u{feff}admin Alice n1 # on call\r\n\r\nviewer alice bob\r\nrevoked {revoked}\r\n");
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let list = AccessList::load(file.path()).unwrap();
        let of = |name: &str| ClientCertificate {
            name: name.to_owned(),
            fingerprint: Hash([1; 32]),
            ends: 10,
            can_serve: false,
        };
        for (certificate, role) in [
            (of("alice"), Ok(AccessRole::Admin)),
            (of("bob"), Ok(AccessRole::Viewer)),
            (of("call"), Err(Denial::NoRole)),
            (of(""), Err(Denial::NoRole)),
            (ClientCertificate { ends: 9, ..of("alice") }, Err(Denial::Expired)),
            (ClientCertificate { can_serve: true, ..of("n1") }, Err(Denial::Member)),
            (ClientCertificate { fingerprint: Hash([0xab; 32]), ..of("alice") }, Err(Denial::Revoked)),
        ] {
            assert_eq!(list.role(&certificate, 10), role, "{certificate:?}");
        }
    }

    #[test]
    fn an_amender_is_no_admin() {
        assert_eq!(
            AccessList::parse("amender alice bob Bob\nviewer alice\nadmin carol").unwrap().amenders(),
            2
        );
        assert!(AccessList::parse("amender alice\nbreak-glass alice").is_err());
    }

    #[test]
    fn a_foreign_comment_gives_nobody_a_role() {
        let list = AccessList::parse("admin alice // was bob\nviewer carol (for dave)\n").unwrap();
        assert_eq!(list.names(), ["alice", "carol"]);
        assert_eq!(list.doubtful, Some((1, "//".to_owned())));
    }

    #[test]
    fn an_invalid_line_is_reported_with_its_number() {
        for bad in ["alice admin", "root alice", "admin alice, bob", "revoked alice"] {
            assert_eq!(AccessList::parse(&format!("viewer bob\n{bad}\n")).unwrap_err().0, 2, "{bad}");
        }
    }
}
