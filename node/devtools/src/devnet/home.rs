//! Creates the home directory and certificates of a devnet node. An interrupted attempt is redone on the next
//! start.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::process::Command;

use crate::devnet::plan::{Member, TlsPlace, passphrase_file};

/// An error while creating a node's home.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file or directory cannot be created, read or removed.
    #[error("cannot access {path}: {source}")]
    File {
        path: String,
        /// The error from the operating system.
        source: io::Error,
    },
    /// `baton init` or `baton tls` failed.
    #[error("`baton {command}` failed for {path}: {output}")]
    Init {
        command: String,
        /// The command's output directory.
        path: String,
        /// The command's error output.
        output: String,
    },
}

/// Creates a node's home with `baton init`, unless it already exists. Returns whether it was created.
///
/// A marker file is written next to the home, and removed when initialisation completes. If the devnet is
/// killed in between, the next run finds the marker, deletes the partial home and starts again. Deleting the
/// home is safe, because no node has run in it yet.
pub async fn make(executable: &Path, member: &Member) -> Result<bool, Error> {
    let (home, marker) = (&member.home, marker(&member.home));
    if home.exists() && !marker.exists() {
        return Ok(false);
    }
    let parent = home.parent().expect("a member's home is inside the devnet's");
    make_dir(parent).map_err(at(parent))?;
    fs::write(&marker, "this home is being made\n").map_err(at(&marker))?;
    if home.exists() {
        fs::remove_dir_all(home).map_err(at(home))?;
    }
    make_dir(home).map_err(at(home))?;
    let passphrase = member.passphrase();
    let bytes = match &member.key_of {
        None => fresh_passphrase()?,
        Some(first) => fs::read(passphrase_file(first)).map_err(at(&passphrase_file(first)))?,
    };
    write_passphrase(&passphrase, &bytes).map_err(at(&passphrase))?;
    run(executable, home, &member.init).await?;
    fs::remove_file(&marker).map_err(at(&marker))?;
    Ok(true)
}

/// Returns the Ethereum chain id in a node's home, or `None` if the home has no readable Ethereum genesis.
pub(crate) fn eth_chain_id(member: &Member) -> Option<u64> {
    let text = fs::read(member.home.join("config/eth-genesis.json")).ok()?;
    serde_json::from_slice::<serde_json::Value>(&text).ok()?["config"]["chainId"].as_u64()
}

/// Writes a script that starts a process again, and returns the command that runs it.
pub(super) fn write_start_script(executable: &Path, member: &Member) -> std::io::Result<String> {
    fs::write(start_script(member), format!("exec {}\n", member.command_line(executable)))?;
    Ok(start_command(member))
}

fn start_script(member: &Member) -> PathBuf {
    member.home.join("start.sh")
}

fn start_command(member: &Member) -> String {
    super::plan::command_line(Path::new("sh"), &[start_script(member).display().to_string()])
}

/// Writes a process's start script, and the commands that start `all` processes, which a node's page shows.
pub(super) fn write_commands<'a>(
    executable: &Path,
    member: &Member,
    all: impl Iterator<Item = &'a Member>,
) -> Result<(), Error> {
    make_dir(&member.home).map_err(at(&member.home))?;
    write_start_script(executable, member).map_err(at(&start_script(member)))?;
    let commands: serde_json::Value = all.map(|one| (one.name.clone(), start_command(one))).collect();
    let path = baton_base::home::Home::new(&member.home).devnet_commands();
    fs::write(&path, commands.to_string()).map_err(at(&path))
}

/// Creates the CA and the node's certificate if they are missing. Does nothing without TLS.
pub(crate) async fn certify(executable: &Path, member: &Member) -> Result<(), Error> {
    let Some(TlsPlace { authority, own }) = &member.tls else { return Ok(()) };
    let text = |path: &Path| path.display().to_string();
    if is_half_made(authority, &["ca.pem", "ca.key"]).map_err(at(authority))? {
        run(executable, authority, &["tls", "ca", "--out", &text(authority)].map(str::to_owned)).await?;
    }
    if is_half_made(own, &["ca.pem", "node.pem", "node.key"]).map_err(at(own))? {
        let args = ["tls", "node", &member.name, "--ca", &text(authority), "--out", &text(own)];
        let address = ["--address", "127.0.0.1"];
        run(
            executable,
            own,
            &[&args[..], &address[..]].concat().into_iter().map(str::to_owned).collect::<Vec<_>>(),
        )
        .await?;
    }
    Ok(())
}

/// Returns whether any of `files` is missing from `directory`, and if so deletes the directory.
fn is_half_made(directory: &Path, files: &[&str]) -> io::Result<bool> {
    if files.iter().all(|file| directory.join(file).is_file()) {
        return Ok(false);
    }
    if directory.exists() {
        fs::remove_dir_all(directory)?;
    }
    Ok(true)
}

async fn run(executable: &Path, home: &Path, args: &[String]) -> Result<(), Error> {
    let command = args.iter().take_while(|arg| !arg.starts_with('-')).cloned().collect::<Vec<_>>().join(" ");
    let fail = |output: String| Error::Init { command, path: home.display().to_string(), output };
    let output = Command::new(executable).args(args).stdin(Stdio::null()).kill_on_drop(true).output().await;
    match output {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(fail(String::from_utf8_lossy(&output.stderr).trim().to_owned())),
        Err(error) => Err(fail(format!("cannot run {}: {error}", executable.display()))),
    }
}

fn fresh_passphrase() -> Result<Vec<u8>, Error> {
    let random = Path::new("/dev/urandom");
    let mut secret = [0_u8; 24];
    fs::File::open(random)
        .and_then(|mut source| io::Read::read_exact(&mut source, &mut secret))
        .map_err(at(random))?;
    Ok(format!("{}\n", hex::encode(secret)).into_bytes())
}

/// Writes the passphrase to a file that only its owner can read.
fn write_passphrase(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

fn make_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

fn marker(home: &Path) -> PathBuf {
    let name = home.file_name().expect("a member has a name").to_string_lossy();
    home.with_file_name(format!(".{name}.incomplete"))
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> Error + use<> {
    let path = path.display().to_string();
    move |source| Error::File { path, source }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::devnet::plan::{Ports, Role};
    use crate::devnet::process::start;

    fn member(home: PathBuf) -> Member {
        let ports = Ports { rpc: 1, kv: Some(2), p2p: None, raft: None, eth: None };
        Member {
            name: "node1".to_owned(),
            role: Role::Node,
            ports,
            log: home.join("log"),
            home,
            args: vec![],
            init: vec!["init".to_owned(), "--insecure-fast-kdf".to_owned()],
            key_of: None,
            tls: None,
        }
    }

    #[tokio::test]
    async fn a_failed_init_reports_its_error_and_is_redone() {
        let dir = tempfile::tempdir().unwrap();
        // `ls` simulates a `baton init` that rejects its arguments.
        let program = Path::new("ls");
        let member = member(dir.path().join("net/node1"));
        let error = make(program, &member).await.unwrap_err().to_string();
        assert!(error.contains("--insecure-fast-kdf"), "{error}");
        // The failed init left its marker file. Add a stray file, so that the home looks like that of a
        // devnet killed during init.
        fs::write(member.home.join("half"), "").unwrap();
        let program = Path::new("true");
        assert!(make(program, &member).await.unwrap());
        assert!(!member.home.join("half").exists());
    }

    #[tokio::test]
    async fn a_file_error_names_the_path_that_failed() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("no-program");
        let names = |error: String, path: &Path| {
            assert!(error.contains(&format!("{}: ", path.display())), "{error}");
        };
        // Unlike a missing permission, a file in place of a directory also stops root.
        let file = dir.path().join("file");
        fs::write(&file, "").unwrap();
        let blocked = member(file.join("node1"));
        names(start(&program, &blocked).unwrap_err().to_string(), &blocked.home);
        names(make(&program, &blocked).await.unwrap_err().to_string(), &file);

        let node = member(dir.path().join("node1"));
        names(make(&program, &node).await.unwrap_err().to_string(), &program);
        fs::create_dir(&node.log).unwrap();
        names(start(&program, &node).unwrap_err().to_string(), &node.log);
    }

    #[tokio::test]
    async fn a_home_is_made_once_with_a_passphrase_of_its_own() {
        let dir = tempfile::tempdir().unwrap();
        let program = Path::new("true");
        let member = member(dir.path().join("net/node1"));
        assert!(make(program, &member).await.unwrap());
        let passphrase = fs::read(member.passphrase()).unwrap();
        assert_eq!(fs::metadata(member.passphrase()).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!make(program, &member).await.unwrap());
        assert_eq!(fs::read(member.passphrase()).unwrap(), passphrase);
        assert_eq!(passphrase.len(), 49);

        // The second node gets a copy of the first node's encrypted key, so it needs the same passphrase.
        let other = Member { key_of: Some(member.home), ..self::member(dir.path().join("net/node2")) };
        assert!(make(program, &other).await.unwrap());
        assert_eq!(fs::read(other.passphrase()).unwrap(), passphrase);
    }
}
