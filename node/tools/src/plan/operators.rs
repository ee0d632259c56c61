//! Gives the plan's operators access to the control API.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_messages::control::AccessRole;
use baton_runtime::config::cluster::is_name;
use baton_runtime::config::table;

use super::file::Role;
use super::hosts::GENERATED;
use super::nodes::Node;
use super::update;

/// Maximum number of operators, and of revoked certificates. The access file then stays below its limit.
const MAX_ENTRIES: usize = 1000;

/// The clients of the control API.
#[derive(Debug)]
pub(super) struct Operators {
    pub(super) roles: BTreeMap<String, AccessRole>,
    /// The fingerprints of withdrawn certificates.
    revoked: Vec<String>,
}

impl Operators {
    /// Validates the keys `operators` and `revoked`. Without the first, there is one operator, `admin`.
    ///
    /// An error has the key and the violated rule.
    pub(super) fn new(
        roles: Option<BTreeMap<String, AccessRole>>,
        revoked: Vec<String>,
    ) -> Result<Self, (&'static str, String)> {
        let roles = roles.unwrap_or_else(|| [("admin".to_owned(), AccessRole::Admin)].into());
        for (key, count) in [("operators", roles.len()), ("revoked", revoked.len())] {
            if count > MAX_ENTRIES {
                return Err((key, format!("has more than {MAX_ENTRIES} entries")));
            }
        }
        // Members ignore the case of a name, so two spellings would share the higher role.
        if let Some(name) = roles.keys().find(|name| !is_name(name) || name.to_lowercase() != **name) {
            let rule = format!("has the name {name:?}: use lowercase letters, digits, '-', '_' and '.'");
            return Err(("operators", rule));
        }
        let is_fingerprint = |text: &str| hex::decode_to_slice(text.replace(':', ""), &mut [0; 32]).is_ok();
        match revoked.iter().find(|text| !is_fingerprint(text)) {
            Some(text) => Err(("revoked", format!("has {text:?}, which is not a SHA-256 fingerprint"))),
            None => Ok(Self { roles, revoked }),
        }
    }

    /// Returns the name and the directory of each operator.
    pub(super) fn directories(&self, out: &Path) -> impl Iterator<Item = (&str, PathBuf)> {
        self.roles.keys().map(move |name| (name.as_str(), out.join("operators").join(name)))
    }

    /// Returns the text of the members' `control.access`.
    pub(super) fn access_file(&self) -> String {
        let mut text = GENERATED.to_owned();
        let roles = self.roles.iter().map(|(name, role)| (role.name(), name));
        for (first, second) in roles.chain(self.revoked.iter().map(|fingerprint| ("revoked", fingerprint))) {
            let _ = writeln!(text, "{first} {second}");
        }
        text
    }

    /// Writes each operator's `env`, a shell script that points `baton` at the members, also from a copy of the
    /// operator's directory.
    pub(super) fn write_environments(&self, out: &Path, nodes: &[Node<'_>]) -> Result<(), ExitError> {
        let members = nodes.iter().filter(|node| node.host.role == Role::Member);
        let addresses = members.filter_map(|member| member.dial(table::CONTROL_ADDRESS));
        let urls = addresses.map(|address| format!("https://{address}")).collect::<Vec<_>>().join(",");
        for (_, directory) in self.directories(out) {
            let directory = std::path::absolute(directory).map_err(ExitError::other)?;
            let (urls, tls) = (quoted(&urls), quoted(&directory.to_string_lossy()));
            let text = format!(
                r#"{GENERATED}export BATON_REMOTE={urls}
# Only bash and zsh know this file's path. With another shell, load a copy from within its directory.
case ${{BASH_SOURCE:-$0}} in
    *env) BATON_REMOTE_TLS=$(dirname -- "$(realpath -- "${{BASH_SOURCE:-$0}}")") ;;
    *) BATON_REMOTE_TLS={tls} ;;
esac
[ -e "$BATON_REMOTE_TLS/client.pem" ] || BATON_REMOTE_TLS=$PWD
export BATON_REMOTE_TLS
"#
            );
            update(&directory.join("env"), text.as_bytes())?;
        }
        Ok(())
    }
}

/// Quotes a word for a POSIX shell.
fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}
