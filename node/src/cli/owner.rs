//! Lets root work on the keys and the genesis of a service's home. Only root can read the passphrase there, and only the home's owner
//! may create files.

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use baton_base::exit::ExitError;
use baton_runtime::config::{Env, Settings};
use baton_runtime::place::{NodeArgs, home};

/// If root runs this command in another user's home, replaces the process by the same command as that user.
pub(super) fn switch(node: &NodeArgs) -> Result<(), ExitError> {
    // The home's settings are not read: their owner must not choose a file that root opens.
    let passphrase = Settings::gather(None, &node.flags, &Env::of_process())?.passphrase_file();
    let passphrase = passphrase.as_deref().filter(|path| path.as_os_str() != "-");
    switch_with_file(node.home.as_deref(), passphrase.map(|path| ("--signer.passphrase_file=-", path)))
}

/// Like [`switch`]. The new process gets the `input` file as stdin, and the flag that makes it read from there.
pub(super) fn switch_with_file(
    home_flag: Option<&Path>,
    input: Option<(&str, &Path)>,
) -> Result<(), ExitError> {
    let root = home(home_flag)?;
    let Some(owner) = root.metadata().ok().filter(|it| it.uid() != 0 && rustix::process::geteuid().is_root())
    else {
        return Ok(());
    };
    let mut command = Command::new("/proc/self/exe");
    command.arg0("baton").args(std::env::args_os().skip(1)).env("BATON_HOME", &root);
    if let Some((flag, path)) = input {
        let file = std::fs::File::open(path)
            .map_err(|error| ExitError::config(format!("cannot open {}: {error}", path.display())))?;
        command.arg(flag).stdin(file);
    }
    let error = command.uid(owner.uid()).gid(owner.gid()).exec();
    Err(ExitError::usage(format!(
        "cannot continue as user {}, who owns {}: {error}",
        owner.uid(),
        root.display()
    )))
}
