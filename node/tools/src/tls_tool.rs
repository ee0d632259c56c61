//! `baton tls`: creates a certificate authority (CA) for a cluster, and certificates for its nodes and operators.
//!
//! This is for operators who have no CA of their own. The CA's key stays in the directory where it was
//! created. A node gets the CA certificate, its own certificate and its own key.

use std::fmt::Write;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use baton_base::exit::{ExitCode, ExitError};
use baton_base::logging::{note, print};
use baton_messages::types::Hash;
use baton_ports::signer::files::{self, FileError, Overwrite};
use baton_transport::cluster::certificates::read_certificate;
use baton_transport::cluster::issuing::{Pair, Validity, make_authority, make_client, make_node};
use clap::Subcommand;
use zeroize::Zeroizing;

use crate::git;

/// Subcommands of `tls`.
#[derive(Clone, Debug, Subcommand)]
pub enum TlsCommand {
    /// Create a certificate authority: the certificate for every node, and the key that signs node certificates.
    Ca {
        /// The directory for ca.pem and ca.key.
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        /// Days until it expires.
        #[arg(long, value_name = "N", default_value_t = 3650, value_parser = clap::value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
    /// Create a certificate and a key for one node.
    Node {
        /// The node's name, `raft.node_id`.
        name: String,
        /// The directory of the authority.
        #[arg(long, value_name = "DIR")]
        ca: PathBuf,
        /// The directory for ca.pem, node.pem and node.key.
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        /// Another name or an IP address of the node's host; may be repeated. Clients of the control API verify it; members verify only the node's name.
        #[arg(long, value_name = "HOST")]
        address: Vec<String>,
        /// Days until it expires; not later than the authority.
        #[arg(long, value_name = "N", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
    /// Create a certificate and a key for a client of the control API.
    Client {
        /// The name of a person or program, to which `control.access` assigns a role.
        #[arg(value_parser = client_name)]
        name: String,
        /// The directory of the authority.
        #[arg(long, value_name = "DIR")]
        ca: PathBuf,
        /// The directory for ca.pem, client.pem and client.key.
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        /// Days until it expires; not later than the authority.
        #[arg(long, value_name = "N", default_value_t = 90, value_parser = clap::value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
}

fn client_name(name: &str) -> Result<String, &'static str> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_.@".contains(letter);
    if (1..=64).contains(&name.len()) && name.chars().all(is_allowed) {
        Ok(name.to_owned())
    } else {
        Err("use 1 to 64 letters, digits, '-', '_', '.' and '@'")
    }
}

/// Maximum size of an input file, in bytes.
const LIMIT: u64 = 1 << 20;

/// The pattern for the `.gitignore` of `--out`. That directory may have other files, which must stay visible.
const KEY_FILES: &str = "*.key";

/// The reason why no certificate was created. No file was changed.
#[derive(Debug, thiserror::Error)]
pub enum TlsToolError {
    /// An output file already exists.
    #[error("{} already exists and was not overwritten: choose another --out, or remove it", .0.display())]
    Exists(PathBuf),
    /// A file cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The name is not valid in a certificate.
    #[error(
        "{0:?} is not a valid name for a certificate: use letters, digits, '-', '_' and '.', like a host name, with at least \
         one letter"
    )]
    Name(String),
    /// The directory contains no usable CA.
    #[error("{} has no certificate authority: {reason}; create one with `baton tls ca --out DIR`", path.display())]
    Authority { path: PathBuf, reason: String },
    /// The CA has expired.
    #[error("the certificate authority in {} has expired: create another one, and certificates for all nodes", .0.display())]
    RunOut(PathBuf),
    /// `rcgen` failed to create the certificate.
    #[error("cannot create a certificate: {0}")]
    Certificate(#[from] rcgen::Error),
}

impl From<TlsToolError> for ExitError {
    fn from(error: TlsToolError) -> Self {
        let code = match &error {
            TlsToolError::Exists(_) | TlsToolError::Name(_) => ExitCode::Usage,
            TlsToolError::Authority { .. } | TlsToolError::RunOut(_) => ExitCode::Config,
            TlsToolError::File(_) | TlsToolError::Certificate(_) => ExitCode::Other,
        };
        Self::new(code, error)
    }
}

/// Runs a `baton tls` command.
///
/// # Errors
///
/// Returns an error if a name or the CA is invalid, an output file already exists, or a file cannot be
/// written.
pub fn run(command: &TlsCommand) -> Result<(), ExitError> {
    let now = u64::try_from(jiff::Timestamp::now().as_second()).unwrap_or(0);
    match command {
        TlsCommand::Ca { out, days } => authority(out, Validity::days(now, *days)),
        TlsCommand::Node { name, ca, out, address, days } => {
            node(name, ca, out, address, Validity::days(now, *days), now)
        }
        TlsCommand::Client { name, ca, out, days } => client(name, ca, out, Validity::days(now, *days), now),
    }
}

fn authority(out: &Path, validity: Validity) -> Result<(), ExitError> {
    let (cert, key) = (out.join("ca.pem"), out.join("ca.key"));
    write(&make_authority(validity).map_err(TlsToolError::from)?, &cert, &key, &[])?;
    git::ignore(out, KEY_FILES)?;
    let (cert, key, out) = (cert.display(), key.display(), out.display());
    note(&format!("the key {key} signs node certificates: do not copy it to any node"));
    print(&format!(
        "created {cert} and {key}\nnext, for each node: baton tls node NAME --ca {out} --out NAME\n"
    ))
}

fn node(
    name: &str,
    ca: &Path,
    out: &Path,
    addresses: &[String],
    validity: Validity,
    now: u64,
) -> Result<(), ExitError> {
    for name in
        std::iter::once(&name.to_owned()).chain(addresses.iter().filter(|a| a.parse::<IpAddr>().is_err()))
    {
        if !is_host_name(name) {
            return Err(TlsToolError::Name(name.clone()).into());
        }
    }
    let (authority, validity) = valid_authority(ca, validity, now)?;
    let (cert, key, root) = (out.join("node.pem"), out.join("node.key"), out.join("ca.pem"));
    let made = make_node(&authority, name, addresses, validity).map_err(TlsToolError::from)?;
    write(&made, &cert, &key, &[(&root, &authority.cert)])?;
    git::ignore(out, KEY_FILES)?;
    let mut text = String::new();
    let days = validity.to.saturating_sub(now) / (24 * 3600);
    let _ = writeln!(
        text,
        "created {}, {} and {} for {name}, valid for {days} days",
        root.display(),
        cert.display(),
        key.display()
    );
    let _ = writeln!(
        text,
        "next: copy these files to config/tls in the node's home, and set in its evnode.yaml:"
    );
    let _ = writeln!(text, "raft:\n  node_id: {name}\n  tls:\n    ca: config/tls/ca.pem");
    let _ = writeln!(text, "    cert: config/tls/node.pem\n    key: config/tls/node.key");
    print(&text)
}

fn client(name: &str, ca: &Path, out: &Path, validity: Validity, now: u64) -> Result<(), ExitError> {
    let (authority, validity) = valid_authority(ca, validity, now)?;
    let made = make_client(&authority, name, validity).map_err(TlsToolError::from)?;
    let der = x509_parser::pem::parse_x509_pem(made.cert.as_bytes()).map_err(ExitError::other)?.1.contents;
    write(
        &made,
        &out.join("client.pem"),
        &out.join("client.key"),
        &[(&out.join("ca.pem"), &authority.cert)],
    )?;
    git::ignore(out, KEY_FILES)?;
    let (out, days, fingerprint) =
        (out.display(), validity.to.saturating_sub(now) / (24 * 3600), Hash::of(&der));
    print(&format!(
        "created ca.pem, client.pem and client.key in {out} for {name}, valid for {days} days\nfingerprint {fingerprint}\n\
         next: add a line like `operator {name}` to config/control-access on every member, and use --remote-tls {out}\n"
    ))
}

/// Reads the CA in `directory`, and shortens `validity` so that it ends with the CA's.
pub(crate) fn valid_authority(
    directory: &Path,
    validity: Validity,
    now: u64,
) -> Result<(Pair, Validity), TlsToolError> {
    let (authority, ends) = read_authority(directory)?;
    if ends <= now {
        return Err(TlsToolError::RunOut(directory.to_owned()));
    }
    Ok((authority, Validity { to: validity.to.min(ends), ..validity }))
}

/// Returns whether `name` is a valid DNS name for a certificate. At least one letter is required, which
/// excludes IPv4 addresses.
pub(crate) fn is_host_name(name: &str) -> bool {
    let labels_hold = name.split('.').all(|label| {
        !label.is_empty()
            && label.len() <= 63
            && label.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter))
            && !label.starts_with('-')
            && !label.ends_with('-')
    });
    labels_hold && name.len() <= 253 && name.chars().any(|letter| letter.is_ascii_alphabetic())
}

/// Reads the CA in `directory`, and returns it with its expiry time in Unix seconds.
fn read_authority(directory: &Path) -> Result<(Pair, u64), TlsToolError> {
    let none = |reason: String| TlsToolError::Authority { path: directory.to_owned(), reason };
    let read = |result: Result<Vec<u8>, FileError>| match result {
        Ok(bytes) => String::from_utf8(bytes).map_err(|error| none(error.to_string())),
        Err(FileError::Missing { path }) => Err(none(format!("{} does not exist", path.display()))),
        Err(error) => Err(error.into()),
    };
    let cert = read(files::read_public(&directory.join("ca.pem"), LIMIT))?;
    let key = files::read_private(&directory.join("ca.key"), LIMIT).map(|key| key.to_vec());
    let key = Zeroizing::new(read(key)?);
    let block = x509_parser::pem::parse_x509_pem(cert.as_bytes()).map_err(|error| none(error.to_string()))?.1;
    let certificate = read_certificate(&block.contents).map_err(none)?;
    Ok((Pair { cert, key }, u64::try_from(certificate.ends).unwrap_or(0)))
}

/// Writes the certificate, the key and the `others` files. Writes nothing if any of them already exists.
pub(crate) fn write(
    pair: &Pair,
    cert: &Path,
    key: &Path,
    others: &[(&Path, &String)],
) -> Result<(), TlsToolError> {
    let public = std::iter::once((cert, &pair.cert)).chain(others.iter().copied());
    for path in public.clone().map(|(path, _)| path).chain([key]) {
        if path.symlink_metadata().is_ok() {
            return Err(TlsToolError::Exists(path.to_owned()));
        }
    }
    let mut written = vec![];
    let all = write_all(pair, key, public, &mut written);
    if all.is_err() {
        for path in written {
            // A failed removal is ignored here, because the next run of the command reports the leftover
            // file.
            let _ = std::fs::remove_file(path);
        }
    }
    Ok(all?)
}

/// Writes the files, and adds each created path to `written`.
fn write_all<'a>(
    pair: &Pair,
    key: &'a Path,
    public: impl Iterator<Item = (&'a Path, &'a String)>,
    written: &mut Vec<&'a Path>,
) -> Result<(), FileError> {
    files::write_private(key, pair.key.as_bytes(), Overwrite::Refuse)?;
    written.push(key);
    for (path, text) in public {
        files::write_private(path, text.as_bytes(), Overwrite::Refuse)?;
        written.push(path);
        let world_readable = std::fs::Permissions::from_mode(0o644);
        std::fs::set_permissions(path, world_readable).map_err(|source| FileError::Io {
            action: "set the permissions of",
            path: path.to_owned(),
            source,
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        std::fs::metadata(path).unwrap().permissions().mode() & 0o7777
    }

    fn ca(out: &Path) -> TlsCommand {
        TlsCommand::Ca { out: out.to_owned(), days: 3650 }
    }

    fn node(name: &str, ca: &Path, out: &Path) -> TlsCommand {
        let address = vec!["10.0.0.7".to_owned(), "host.example".to_owned()];
        TlsCommand::Node { name: name.to_owned(), ca: ca.to_owned(), out: out.to_owned(), address, days: 365 }
    }

    #[test]
    fn a_failed_write_leaves_no_files_behind() {
        let home = tempfile::tempdir().unwrap();
        let pair = Pair { cert: "certificate".to_owned(), key: Zeroizing::new("key".to_owned()) };
        let (key, cert) = (home.path().join("node.key"), home.path().join("none").join("node.pem"));
        // No output file exists yet, so the key is written. Writing the certificate then fails, because its
        // parent directory `none` is a regular file.
        std::fs::write(home.path().join("none"), "").unwrap();
        write(&pair, &cert, &key, &[]).unwrap_err();
        assert!(!key.exists());
    }

    #[test]
    fn certificates_and_settings_accept_the_same_names() {
        for name in ["n1", "a-b", "a_b", "host.example", "1a"] {
            assert!(is_host_name(name) && baton_runtime::config::cluster::is_name(name), "{name}");
        }
        for name in ["a..b", "a-.b", "a.-b", "-a", "a-", ".a", "a.", ""] {
            assert!(!is_host_name(name) && !baton_runtime::config::cluster::is_name(name), "{name}");
        }
    }

    #[test]
    fn ca_and_node_files_have_the_right_modes_names_and_expiry() {
        let home = tempfile::tempdir().unwrap();
        let (authority, out) = (home.path().join("ca"), home.path().join("n1"));
        run(&ca(&authority)).unwrap();
        run(&node("n1", &authority, &out)).unwrap();
        for (path, expected) in [
            (authority.join("ca.pem"), 0o644),
            (authority.join("ca.key"), 0o600),
            (out.join("ca.pem"), 0o644),
            (out.join("node.pem"), 0o644),
            (out.join("node.key"), 0o600),
        ] {
            assert_eq!(mode(&path), expected, "{}", path.display());
        }
        let pem = std::fs::read(out.join("node.pem")).unwrap();
        let certificate =
            read_certificate(&x509_parser::pem::parse_x509_pem(&pem).unwrap().1.contents).unwrap();
        assert_eq!(certificate.names, ["n1", "host.example"]);
        let days = (certificate.ends - jiff::Timestamp::now().as_second()) / 86_400;
        assert!((363..=365).contains(&days), "{days}");
    }

    #[test]
    fn no_file_is_written_if_any_output_file_exists() {
        let home = tempfile::tempdir().unwrap();
        let (authority, out) = (home.path().join("ca"), home.path().join("n1"));
        run(&ca(&authority)).unwrap();
        let refused = run(&ca(&authority)).unwrap_err();
        assert_eq!(refused, TlsToolError::Exists(authority.join("ca.pem")).into());
        std::fs::create_dir(&out).unwrap();
        std::fs::write(out.join("node.key"), "old").unwrap();
        assert!(run(&node("n1", &authority, &out)).is_err());
        assert_eq!(std::fs::read_dir(&out).unwrap().count(), 1);
        assert_eq!(std::fs::read(out.join("node.key")).unwrap(), b"old");
    }

    #[test]
    fn tls_node_errors_name_the_cause_and_the_remedy() {
        let home = tempfile::tempdir().unwrap();
        let (authority, out) = (home.path().join("ca"), home.path().join("n1"));
        let refused = run(&node("n1", &authority, &out)).unwrap_err();
        assert!(refused.message.contains("baton tls ca --out DIR"), "{refused}");
        run(&ca(&authority)).unwrap();
        for name in ["", "a b", "10.0.0.1", "-a", "a..b", "ü", "a/b"] {
            let refused = run(&node(name, &authority, &out)).unwrap_err();
            assert_eq!(refused.code, ExitCode::Usage, "{name:?}");
        }
        std::fs::set_permissions(authority.join("ca.key"), std::fs::Permissions::from_mode(0o644)).unwrap();
        let refused = run(&node("n1", &authority, &out)).unwrap_err();
        assert!(refused.message.contains("chmod 600"), "{refused}");
        assert!(!out.exists());
    }

    #[test]
    fn a_node_certificate_expires_no_later_than_its_ca() {
        let home = tempfile::tempdir().unwrap();
        let (authority, out) = (home.path().join("ca"), home.path().join("n1"));
        run(&TlsCommand::Ca { out: authority.clone(), days: 30 }).unwrap();
        run(&node("n1", &authority, &out)).unwrap();
        let ends = |path: PathBuf| {
            let pem = std::fs::read(path).unwrap();
            read_certificate(&x509_parser::pem::parse_x509_pem(&pem).unwrap().1.contents).unwrap().ends
        };
        assert_eq!(ends(out.join("node.pem")), ends(authority.join("ca.pem")));
        let past = Validity { from: 1, to: 2 };
        let old = home.path().join("old");
        write(&make_authority(past).unwrap(), &old.join("ca.pem"), &old.join("ca.key"), &[]).unwrap();
        let refused = run(&node("n2", &old, &home.path().join("n2"))).unwrap_err();
        assert_eq!(refused, TlsToolError::RunOut(old).into());
    }
}
