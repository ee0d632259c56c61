//! Runs a start up to its first lasting effect, for `config check`, `doctor` and `backup verify`.

use std::fs::File;

use baton_actors::signing::signer::guard::Progress;
use baton_base::exit::ExitError;
use baton_messages::genesis::Genesis;
use baton_messages::types::Height;
use baton_storage::Store;
use baton_storage::rocks::retry_while_changing;

use super::opening::{self, OpenHome, Role, cannot_follow};
use crate::config::Config;
use crate::start::{self, Mode, Start};

/// The usual stack of a main thread, on which a start opens the app.
const STACK_BYTES: usize = 8 << 20;

/// The findings of a rehearsal that has passed.
#[derive(Clone, Debug)]
pub struct Rehearsed {
    pub genesis: Genesis,
    /// The state that the signer compares its guard with. `last_block` is unlimited if the node can fetch blocks.
    pub progress: Progress,
}

/// Rehearses the start of a home, whose node may be running.
///
/// # Errors
///
/// Returns the error, including the exit code, with which `baton start` would fail.
pub fn of_home(config: &Config) -> Result<Rehearsed, ExitError> {
    // The passphrase may come from a pipe, so the keys are opened only once.
    let Start { config, genesis, .. } = start::read_inputs(config.clone(), &Mode::Rehearsal)?;
    let progress = retry_while_changing(&config.files.store(), || run(&config, &genesis, &Mode::Rehearsal))?;
    check_audit_files(&config)?;
    Ok(Rehearsed { genesis, progress })
}

/// Rehearses the first start after a restore, on the result of [`Store::rehearse_restore`].
///
/// # Errors
///
/// Returns the error with which `baton start` would fail, unless it concerns secrets or an external engine.
pub fn of_restore(config: &Config, store: Store) -> Result<(), ExitError> {
    start::check_services(config)?;
    let genesis = store.reader().genesis().clone();
    run(config, &genesis, &Mode::RehearsedRestore(store)).map(drop)
}

/// Opens the home on a thread of its own, because the caller may be inside a runtime.
fn run(config: &Config, genesis: &Genesis, mode: &Mode) -> Result<Progress, ExitError> {
    let rehearse = || {
        let start = Start { config: config.clone(), genesis: genesis.clone(), keys: vec![] };
        actix_rt::System::new().block_on(async {
            let (home, _, role) = opening::open(start, mode).await?;
            let progress = first_steps(&home, &role).await;
            home.store.close();
            progress
        })
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, rehearse);
        thread.map_err(ExitError::other)?.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Makes the calls to the store with which the actors begin.
async fn first_steps(home: &OpenHome, role: &Role) -> Result<Progress, ExitError> {
    let OpenHome { config, genesis, store, .. } = home;
    store.read_last_records()?;
    let mut progress = Progress { last_block: Height(u64::MAX), last_signed: None };
    if matches!(role, Role::Member(_)) {
        progress.last_signed = super::progress(&store.reader())?.last_signed;
        if config.raft.cluster.is_none() {
            progress.last_block = store.last_logged_block()?;
        }
        return Ok(progress);
    }
    let writer = store.writer(Box::new(|_| {}));
    let from = genesis.da_start_height;
    let begun = if config.node.light {
        writer.begin_follow_headers(from).await
    } else {
        writer.begin_follow(from).await
    };
    begun.map_err(cannot_follow)?;
    Ok(progress)
}

/// Opens the existing audit files for writing. A start also creates and repairs them, which is a lasting effect.
fn check_audit_files(config: &Config) -> Result<(), ExitError> {
    let mut paths = vec![config.files.events()];
    if config.node.aggregator && !config.raft.witness {
        paths.push(config.files.audit());
    }
    // Opening a pipe would wait for its reader.
    for path in paths.iter().filter(|path| path.is_file() || path.is_dir()) {
        let opened = File::options().append(true).open(path);
        opened.map_err(|error| ExitError::retry_later(format!("{}: {error}", path.display())))?;
    }
    Ok(())
}
