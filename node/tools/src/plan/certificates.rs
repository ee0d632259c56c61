//! Issues the certificates that a plan's directory lacks. An existing one is never replaced.
//!
//! The authority's key is read only to issue a certificate, so it can be kept offline between two such runs.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use baton_base::exit::ExitError;
use baton_messages::types::Hash;
use baton_ports::signer::files;
use baton_runtime::deadlines::OPERATORS_FILE;
use baton_transport::cluster::issuing::{Pair, Validity, make_authority, make_client, make_node};
use x509_parser::pem::Pem;
use x509_parser::prelude::GeneralName;

use super::file::Role;
use super::nodes::Node;
use super::operators::Operators;
use super::{Change, chain, secrets, update};
use crate::tls_tool::{self, TlsToolError};

/// The directory of a node's certificates, in its home.
pub(super) const TLS_DIRECTORY: &str = "config/tls";

/// The list in `chain` with the fingerprint of every authority that the plan has had.
const AUTHORITIES: &str = "authorities";

const AUTHORITY_DAYS: u32 = 3650;
const NODE_DAYS: u32 = 365;
const CLIENT_DAYS: u32 = 90;

/// Maximum size of a certificate file, in bytes.
const MAX_BYTES: u64 = 1 << 20;

/// Returns the voters, each with the directory of its certificates.
fn voters<'a>(nodes: &'a [Node<'a>]) -> impl Iterator<Item = (&'a Node<'a>, PathBuf)> {
    let voters = nodes.iter().filter(|node| node.host.role != Role::Full);
    voters.map(|node| (node, node.config.files.root().join(TLS_DIRECTORY)))
}

/// Returns the names of the voters that will get a new certificate.
pub(super) fn missing(nodes: &[Node<'_>]) -> Vec<String> {
    voters(nodes)
        .filter(|(_, directory)| !directory.exists())
        .map(|(node, _)| node.host.name.clone())
        .collect()
}

/// Returns whether a host has a certificate for another address.
pub(super) fn lacks_address(node: &Node<'_>) -> bool {
    let path = node.config.files.root().join(TLS_DIRECTORY).join("node.pem");
    files::read_public(&path, MAX_BYTES).is_ok_and(|pem| !names(&pem, &node.host.address))
}

/// Checks that the existing certificates fit the plan, and that the missing ones can be issued.
pub(super) fn check(out: &Path, nodes: &[Node<'_>], operators: &Operators) -> Result<(), ExitError> {
    let authority = out.join("ca");
    for (node, directory) in voters(nodes).filter(|(_, directory)| directory.exists()) {
        if !authority.exists() {
            return Err(ExitError::config(format!(
                "{} is missing, and a new authority would not fit the certificate of {}: restore it",
                authority.display(),
                node.host.name
            )));
        }
        let pem = files::read_public(&directory.join("node.pem"), MAX_BYTES).map_err(ExitError::config)?;
        if !names(&pem, &node.host.address) {
            return Err(node.host.refused(&format!(
                "has the address {}, which its certificate lacks: delete {} to get a new one",
                node.host.address,
                directory.display()
            )));
        }
    }
    let clients = operators.directories(out).map(|(_, directory)| directory);
    let mut directories = voters(nodes).map(|(_, directory)| directory).chain(clients);
    if authority.exists() && directories.any(|directory| !directory.exists()) {
        signing(&authority, NODE_DAYS)?;
    }
    Ok(())
}

/// Creates the authority and the certificates of voters and operators, unless they exist.
pub(super) fn provide(out: &Path, nodes: &[Node<'_>], operators: &Operators) -> Result<(), ExitError> {
    let authority = out.join("ca");
    create(&authority, |directory| {
        let pair = make_authority(Validity::days(now(), AUTHORITY_DAYS))?;
        tls_tool::write(&pair, &directory.join("ca.pem"), &directory.join("ca.key"), &[])
    })?;
    for (node, directory) in voters(nodes) {
        issue(&authority, &directory, ("node", NODE_DAYS), |signer, validity| {
            make_node(signer, &node.host.name, std::slice::from_ref(&node.host.address), validity)
        })?;
    }
    for (name, directory) in operators.directories(out) {
        issue(&authority, &directory, ("client", CLIENT_DAYS), |signer, validity| {
            make_client(signer, name, validity)
        })?;
    }
    Ok(())
}

/// Gives a voter the operators' certificates, so that it also announces the end of one that is never used.
pub(super) fn list_operators(
    out: &Path,
    node: &Node<'_>,
    operators: &Operators,
) -> Result<Change, ExitError> {
    if node.host.role == Role::Full {
        return Ok(Change::Unchanged);
    }
    // An operator may have taken the files away.
    let paths = operators.directories(out).map(|(_, directory)| directory.join("client.pem"));
    let all: Vec<u8> = paths.filter_map(|path| files::read_public(&path, MAX_BYTES).ok()).flatten().collect();
    Ok(update(&node.config.files.root().join(OPERATORS_FILE), &all)?.min(Change::Changed))
}

/// Gives a voter the fingerprints of the plan's former authorities, so that `install.sh` refuses an old copy of the plan.
pub(super) fn withdraw_authorities(out: &Path, node: &Node<'_>) -> Result<Change, ExitError> {
    let (chain, current) = (chain::root(out), fingerprints(&out.join("ca")));
    current.iter().try_for_each(|one| secrets::add(&chain, AUTHORITIES, one.clone()))?;
    // An interrupted `renew.sh --authority` installs the old authority once more.
    if node.host.role == Role::Full || current.is_empty() || out.join("ca.next").exists() {
        return Ok(Change::Unchanged);
    }
    let directory = node.config.files.root().join(TLS_DIRECTORY);
    let trusted = [current, fingerprints(&directory)].concat();
    let former = secrets::list(&chain, AUTHORITIES)?.into_iter().filter(|one| !trusted.contains(one));
    let (text, path): (String, _) =
        (former.map(|one| one + "\n").collect(), directory.join(secrets::WITHDRAWN));
    if text.is_empty() && !path.exists() {
        return Ok(Change::Unchanged);
    }
    Ok(update(&path, text.as_bytes())?.min(Change::Changed))
}

/// Returns the SHA-256 of each certificate in a directory's `ca.pem`.
fn fingerprints(directory: &Path) -> Vec<String> {
    let pem = files::read_public(&directory.join("ca.pem"), MAX_BYTES).unwrap_or_default();
    let blocks = Pem::iter_from_buffer(&pem).map_while(Result::ok);
    blocks.map(|block| Hash::of(&block.contents).to_string()).collect()
}

/// Writes `STEM.pem`, `STEM.key` and `ca.pem` to `directory`, unless it exists.
fn issue(
    authority: &Path,
    directory: &Path,
    (stem, days): (&str, u32),
    make: impl FnOnce(&Pair, Validity) -> Result<Pair, rcgen::Error>,
) -> Result<(), ExitError> {
    create(directory, |directory| {
        let (signer, validity) = signing(authority, days)?;
        let file = |extension| directory.join(stem).with_extension(extension);
        let root = directory.join("ca.pem");
        tls_tool::write(&make(&signer, validity)?, &file("pem"), &file("key"), &[(&root, &signer.cert)])
    })
}

/// Reads the authority, and returns it with the validity of a new certificate.
fn signing(authority: &Path, days: u32) -> Result<(Pair, Validity), TlsToolError> {
    tls_tool::valid_authority(authority, Validity::days(now(), days), now())
}

/// Fills `directory` unless it exists. It gets its name once it is complete.
fn create(directory: &Path, fill: impl FnOnce(&Path) -> Result<(), TlsToolError>) -> Result<(), ExitError> {
    if directory.exists() {
        return Ok(());
    }
    let unfinished = directory.with_file_name(".unfinished");
    let failed = |error| ExitError::other(format!("cannot create {}: {error}", directory.display()));
    if unfinished.exists() {
        std::fs::remove_dir_all(&unfinished).map_err(failed)?;
    }
    fill(&unfinished)?;
    std::fs::rename(&unfinished, directory).map_err(failed)
}

/// Returns whether a certificate has `address` among its names.
fn names(pem: &[u8], address: &str) -> bool {
    let Ok((_, block)) = x509_parser::pem::parse_x509_pem(pem) else { return false };
    let Ok(certificate) = block.parse_x509() else { return false };
    let Ok(Some(names)) = certificate.subject_alternative_name() else { return false };
    names.value.general_names.iter().any(|name| match (name, address.parse()) {
        (GeneralName::DNSName(name), Err(_)) => name.eq_ignore_ascii_case(address),
        (GeneralName::IPAddress(bytes), Ok(IpAddr::V4(ip))) => *bytes == ip.octets(),
        (GeneralName::IPAddress(bytes), Ok(IpAddr::V6(ip))) => *bytes == ip.octets(),
        _ => false,
    })
}

fn now() -> u64 {
    u64::try_from(jiff::Timestamp::now().as_second()).unwrap_or(0)
}
