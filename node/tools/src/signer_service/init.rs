//! `baton signer init`: creates the service's home. The identity file comes last, so the command can be repeated
//! after a failure.

use std::path::Path;

use baton_actors::signing::signer::key_file::{self, Kdf};
use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::types::{Hash, Height};
use baton_ports::key::Key;
use baton_ports::signer::FileGuard;
use baton_ports::signer::files::{self, Overwrite};
use baton_ports::signer::slot::{self, Verdict};
use baton_runtime::config::template::partial_template;
use baton_runtime::keys::{self, KeysError, Source};
use baton_runtime::place::{StoppedNode, absolute_paths, put_file};
use baton_signers::service::guard::{Defect, GuardError, History};

use super::args::{InitArgs, is_used};
use super::{Identity, MAX_FILE_BYTES, guard_failure};

pub(super) fn run(args: &InitArgs) -> Result<(), ExitError> {
    let mut node = args.node.clone();
    absolute_paths(&mut node.flags)?;
    let place = StoppedNode::to_write(&node)?;
    let (home, root) = (&place.files, place.files.root().display());
    if Identity::path(home).exists() {
        return Err(ExitError::config(format!(
            "{root} already has a signer service: another key or chain needs another home"
        )));
    }
    if home.genesis().exists() {
        return Err(ExitError::usage(format!(
            "{root} is a node's home: choose another --home, and add --signer-from {root}"
        )));
    }
    let source = Source::of(&place.settings, home.root())?;
    let from = args
        .signer_from
        .as_deref()
        .map(|from| keys::layout::with_keys_of(home, from))
        .transpose()?
        .map(|from| from.signer());
    let is_new = matches!(source, Source::File) && from.is_none() && !home.signer().exists();
    let (chain_id, history) = starting_point(args, from.as_deref(), is_new)?;
    let public_key = match source {
        Source::File => provide_key_file(&place, from.as_deref(), args.insecure_fast_kdf)?,
        Source::Service(_) if from.is_some() => {
            return Err(ExitError::usage("--signer-from needs signer.signer_type file"));
        }
        Source::Service(_) => {
            let ring = place.keyring()?;
            ring.remember()?;
            ring.entries()[0].public
        }
    };
    let identity = Identity { chain_id, public_key };
    let location = identity.guard(home);
    let lock = location.lock().map_err(guard_failure)?;
    let guard = match location.peek() {
        Err(GuardError::Unusable { defect: Defect::Missing, .. }) => lock.create(history),
        _ => lock.open(),
    };
    let guard = guard.map_err(guard_failure)?;
    if home.config().exists() {
        note(&format!("using the configuration {}: flags are not added to it", home.config().display()));
    } else {
        let text = partial_template(&place.settings, |setting| setting.is_set() && is_used(setting.key.name));
        write_new(&home.config(), &text)?;
    }
    write_new(&Identity::path(home), &(serde_json::to_string(&identity).map_err(ExitError::other)? + "\n"))?;
    note(&format!(
        "created {root} for chain {}; the guard has {}\nnext: put the files of `baton tls node signer --address HOST` in \
         {root}/config/tls, and run `baton signer --home {root} --listen IP:PORT --allow MEMBER,…`",
        identity.chain_id,
        guard.history()
    ));
    print(&format!("{}\n", identity.address()))
}

/// Returns the chain id and the first state of the guard. `from` is the path of the key file to copy.
fn starting_point(
    args: &InitArgs,
    from: Option<&Path>,
    is_new: bool,
) -> Result<(String, History), ExitError> {
    let slots = from
        .map(|key| FileGuard::peek(&key.with_file_name("guard")))
        .transpose()
        .map_err(ExitError::config)?;
    if let Some(Verdict::Rules { record, .. }) = slots.as_ref().map(slot::judge) {
        let (chain_id, height) = (record.chain.name, record.height);
        if args.height.is_some() || args.chain_id.as_ref().is_some_and(|given| *given != chain_id) {
            return Err(ExitError::usage(format!(
                "the guard in --signer-from has chain {chain_id:?} and height {height}: remove --chain_id and --height"
            )));
        }
        let has_signed = record.hash != Hash::default();
        return Ok((
            chain_id,
            if has_signed { History::continuing(height, record.hash) } else { History::above(height) },
        ));
    }
    let chain_id = args
        .chain_id
        .clone()
        .ok_or_else(|| ExitError::usage("the service signs for one chain: add --chain_id"))?;
    let height = args.height.or(is_new.then_some(0)).ok_or_else(|| {
        ExitError::usage("the key already exists and has no usable guard: add --height with the last block that it has signed, or 0")
    })?;
    Ok((chain_id, History::above(Height(height))))
}

/// Copies, keeps or generates the key file, and checks the passphrase. Returns the public key.
fn provide_key_file(
    place: &StoppedNode,
    from: Option<&Path>,
    is_fast_kdf: bool,
) -> Result<[u8; 32], ExitError> {
    let (path, passphrase) = (place.files.signer(), keys::read_passphrase(&place.passphrase_file()?)?);
    if from.is_none() && !path.exists() {
        keys::create(&place.files, &passphrase, if is_fast_kdf { Kdf::INSECURE } else { Kdf::EVNODE })?;
    }
    let key = key_file::read(from.unwrap_or(&path), &passphrase).map_err(KeysError::from)?;
    if let Some(from) = from {
        put_file(&path, &files::read_private(from, MAX_FILE_BYTES).map_err(KeysError::from)?, from)?;
    }
    Ok(key.public())
}

fn write_new(path: &Path, text: &str) -> Result<(), KeysError> {
    Ok(files::write_private(path, text.as_bytes(), Overwrite::Refuse)?)
}
