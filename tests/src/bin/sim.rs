//! Command line of the simulation: runs ranges of seeds, replays or shrinks one seed, and searches for
//! planted bugs.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::Context;
use clap::{Args, Parser, Subcommand};
use sim::campaign::{Campaign, CampaignError, Themes};
use sim::history::{Form, History, Outcome};
use sim::kind::{Chains, Kind};
use sim::themes::{Theme, Themed};
use sim::{shrink, story};
use tracing_subscriber::fmt::format::Writer;

/// The simulation allocates and frees messages constantly. mimalloc needs 7 % less CPU time for it than the
/// libc allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Simulate clusters under faults. Each seed determines one history of faults.
#[derive(Parser)]
#[command(name = "sim")]
struct Cli {
    #[command(subcommand)]
    command: Task,
    /// Output directory for event logs, timelines and progress files.
    #[arg(long, global = true, default_value = "target/sim")]
    out: PathBuf,
}

#[derive(Subcommand)]
enum Task {
    /// Run a range of seeds. Repeat the command to resume an interrupted run.
    ///
    /// Without --kind, --shape and --evm the batch is mixed: each seed selects all three.
    Run(Run),
    /// Run one seed, print its event log and draw its timeline.
    Replay(One),
    /// Reduce a failing seed to the shortest history that breaks the same promise.
    Shrink(One),
    /// Print the digest of each seed's run, to check that runs are deterministic.
    Traces(Traces),
    /// Plant each bug in turn and search for a seed that finds it.
    Mutations(Mutations),
}

#[derive(Args)]
struct Run {
    /// Range of seeds, such as 0..1000. A single number N means 0..N.
    #[arg(long, default_value = "0..1000", value_parser = range)]
    seeds: Range<u64>,
    #[command(flatten)]
    chain: Chain,
    /// Number of threads. Defaults to one per core.
    #[arg(long, default_value_t = cores())]
    threads: usize,
    /// File in which progress is saved. Defaults to a file in the output directory.
    #[arg(long)]
    state: Option<PathBuf>,
    /// Append failing seeds to this file, such as tests/seeds.txt.
    #[arg(long)]
    record: Option<PathBuf>,
}

#[derive(Args)]
struct One {
    /// Seed of the history.
    seed: u64,
    #[command(flatten)]
    chain: Chain,
    /// Name of a bug to plant.
    #[arg(long)]
    mutation: Option<String>,
    /// Print the nodes' logs with this filter, such as `info` or `baton_actors::consensus::raft=debug`.
    #[arg(long)]
    log: Option<String>,
    /// Read the history from a JSON file written by `shrink`, instead of generating it from the seed.
    #[arg(long)]
    history: Option<PathBuf>,
}

#[derive(Args)]
struct Chain {
    /// Cluster shape: 1 to 7 voters, 3+w for three voters of which the last is a witness, or 2+r for two
    /// machines and a vote record. Defaults to 3, except in a mixed batch.
    #[arg(long)]
    shape: Option<Form>,
    /// Simulate an Ethereum chain instead of the key-value app.
    #[arg(long)]
    evm: bool,
    #[arg(long = "kind", value_name = "KIND", help = kind_help(), conflicts_with_all = ["shape", "evm"])]
    theme: Option<Theme>,
}

fn kind_help() -> String {
    let names: Vec<_> = Theme::ALL.iter().map(Theme::to_string).collect();
    format!("Kind of history, instead of a list of deeds: {}", names.join(", "))
}

impl Chain {
    fn kind(&self) -> anyhow::Result<Kind> {
        let kind = Kind::new(self.shape.unwrap_or_default(), self.evm);
        anyhow::ensure!(kind.is_ethereum == self.evm, "this program was built without the feature `evm`");
        Ok(kind)
    }
}

#[derive(Args)]
struct Traces {
    /// Range of seeds, such as 0..20.
    #[arg(long, default_value = "0..20", value_parser = range)]
    seeds: Range<u64>,
}

#[derive(Args)]
struct Mutations {
    /// Do not list the runs that a bug changed without breaking a promise. Halves the run time.
    #[arg(long)]
    find_only: bool,
    /// Run each bug's short history instead of a search.
    #[arg(long)]
    short: bool,
    /// Search the mixed batch, as for an unknown bug, and print the CPU time of each search.
    #[arg(long, conflicts_with = "short")]
    mixed: bool,
    /// Range of seeds to search.
    #[arg(long, default_value = "0..200", value_parser = range)]
    seeds: Range<u64>,
    /// Number of threads. Defaults to one per core.
    #[arg(long, default_value_t = cores())]
    threads: usize,
    /// Names of the bugs to plant. Defaults to all.
    names: Vec<String>,
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, Into::into)
}

fn range(text: &str) -> Result<Range<u64>, String> {
    let number =
        |text: &str| text.trim().replace('_', "").parse::<u64>().map_err(|error| format!("{text}: {error}"));
    let seeds = match text.split_once("..") {
        Some((from, to)) => number(from)?..number(to)?,
        None => 0..number(text)?,
    };
    if seeds.is_empty() { Err(format!("{text} contains no seed: the end is excluded")) } else { Ok(seeds) }
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    let ended = match cli.command {
        Task::Run(run) => run_many(&run, &cli.out),
        Task::Replay(options) => replay(&options, &cli.out),
        Task::Shrink(one) => shrink_one(&one, &cli.out),
        Task::Traces(traces) => {
            for seed in traces.seeds {
                println!("{seed} {}", History::of(seed).run().trace);
            }
            Ok(true)
        }
        Task::Mutations(mutations) => hunt(&mutations),
    };
    match ended {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::from(2)
        }
    }
}

/// Paths whose changes count as a new version of the simulated code.
const SOURCES: [&str; 7] =
    ["Cargo.toml", "Cargo.lock", "messages/src", "storage/src", "actors/src", "node", "tests/src"];

/// Returns the last commit that changed `SOURCES`, followed by `-dirty` if they have uncommitted changes.
fn version() -> String {
    let git = |args: &[&str]| {
        let output = Command::new("git").args(args).arg("--").args(SOURCES).output().ok()?;
        let text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        output.status.success().then_some(text)
    };
    let last = git(&["log", "-1", "--format=%h", "--abbrev=12"]).filter(|last| !last.is_empty());
    let changed = git(&["status", "--porcelain"]);
    match (last, changed) {
        (Some(last), Some(changed)) if changed.is_empty() => last,
        (Some(last), _) => format!("{last}-dirty"),
        (None, _) => "unknown".to_owned(),
    }
}

fn run_many(run: &Run, out: &Path) -> anyhow::Result<bool> {
    let form = run.chain.kind()?.form;
    let (chains, name) = match (run.chain.evm, run.chain.shape) {
        (true, _) => (Chains::Ethereum, format!("evm-{form}")),
        (false, Some(_)) => (Chains::KeyValue, form.to_string()),
        (false, None) => (Chains::Mixed, "mixed".to_owned()),
    };
    let (themes, name) = match run.chain.theme {
        Some(theme) => (Themes::Only(theme), theme.to_string()),
        None if chains == Chains::Mixed => (Themes::Mixed, name),
        None => (Themes::None, name),
    };
    let state = run
        .state
        .clone()
        .unwrap_or_else(|| out.join(format!("seeds-{name}-{}-{}.json", run.seeds.start, run.seeds.end)));
    if let Some(directory) = state.parent() {
        std::fs::create_dir_all(directory)?;
    }
    let version = version();
    let new = Campaign::new(&version, form, run.seeds.clone()).with_chains(chains).with_themes(themes);
    let mut campaign = match new.clone().resume(&state) {
        saved if run.state.is_some() => saved?,
        // Without `--state`, resume a saved run only if it is unfinished. The sources must also be free of
        // uncommitted changes. The version string does not identify such changes, so the saved results may be
        // for other code.
        Ok(saved) if !saved.is_done() && !version.ends_with("-dirty") => saved,
        Ok(_) | Err(CampaignError::Other { .. }) => new,
        Err(error) => return Err(error.into()),
    };
    let failed = |history: &History, outcome: &Outcome| {
        let kind = chains.kind(form, history.seed);
        eprint!("{}", story::failure_as(kind, history, outcome, out));
        if let Some(list) = &run.record {
            let line = story::regression_line_as(kind, history.seed, outcome);
            if let Err(error) = append(list, &line) {
                eprintln!("cannot append to {}: {error}", list.display());
            }
        }
    };
    let total = run.seeds.end - run.seeds.start;
    campaign.run(run.threads, failed, |campaign| {
        let tally = &campaign.tally;
        eprintln!(
            "{} of {total} seeds, {:.1} virtual hours, {:.0}x per core, {} failed",
            tally.seeds,
            tally.virtual_hours(),
            tally.rate(),
            tally.failures.len()
        );
        campaign.keep(&state)
    })?;
    print!("{campaign}");
    for failure in &campaign.tally.failures {
        if let Some((list, theme)) = run.record.as_ref().zip(themes.of(failure.seed)) {
            append(list, &format!("{theme} {} {}", failure.seed, failure.promise))?;
        }
    }
    Ok(campaign.tally.failures.is_empty())
}

fn append(list: &Path, line: &str) -> std::io::Result<()> {
    use std::io::Write;
    let before = std::fs::read_to_string(list)?;
    if before.lines().any(|known| known.split_whitespace().take(2).eq(line.split_whitespace().take(2))) {
        return Ok(());
    }
    writeln!(std::fs::OpenOptions::new().append(true).open(list)?, "{line}")
}

/// A history of either kind, as in the files that `shrink` writes.
enum Chosen {
    Themed(Themed),
    Deeds(Box<History>),
}

fn chosen(one: &One) -> anyhow::Result<Chosen> {
    plant(one.mutation.as_deref())?;
    match (&one.history, one.chain.theme) {
        (Some(path), _) => {
            read_history(path).with_context(|| format!("cannot read a history from {}", path.display()))
        }
        (None, Some(theme)) => Ok(Chosen::Themed(theme.history(one.seed))),
        (None, None) => Ok(Chosen::Deeds(Box::new(one.chain.kind()?.history(one.seed)))),
    }
}

fn read_history(path: &Path) -> anyhow::Result<Chosen> {
    let json: serde_json::Value = serde_json::from_str(&std::fs::read_to_string(path)?)?;
    if json.get("theme").is_some() {
        Ok(Chosen::Themed(serde_json::from_value(json)?))
    } else {
        Ok(Chosen::Deeds(serde_json::from_value(json)?))
    }
}

fn replay(one: &One, out: &Path) -> anyhow::Result<bool> {
    if let Some(filter) = &one.log {
        let filter = tracing_subscriber::EnvFilter::try_new(filter)?;
        let position: fn(&mut Writer<'_>) -> std::fmt::Result = |line| line.write_str(&sim::log_position());
        tracing_subscriber::fmt()
            .with_env_filter(filter)
            .with_timer(position)
            .with_writer(std::io::stderr)
            .init();
    }
    let history = match chosen(one)? {
        Chosen::Deeds(history) => history,
        Chosen::Themed(history) => {
            let report = history.run();
            print!("{report}");
            if let Some(broken) = &report.broken {
                println!("tests/seeds.txt: {} {} {}", history.theme, history.seed, broken.promise);
            }
            return Ok(report.broken.is_none());
        }
    };
    tracing::debug!("{}", serde_json::to_string(&history).unwrap_or_default());
    let kind = Kind::new(history.form, one.chain.kind()?.is_ethereum);
    let outcome = kind.run(&history);
    print!("{}", story::story(&history, &outcome));
    if kind.is_ethereum {
        for situation in sim::history::Situation::OF_POOLS {
            println!("{situation}: {}", outcome.coverage.count(situation));
        }
    }
    let (story_path, timeline_path) = story::write_as(kind, &history, &outcome, out)?;
    println!("written: {} {}", story_path.display(), timeline_path.display());
    if outcome.broken.is_some() {
        println!("tests/seeds.txt: {}", story::regression_line_as(kind, history.seed, &outcome));
    }
    Ok(outcome.broken.is_none())
}

fn shrink_themed(history: &Themed, out: &Path) -> anyhow::Result<bool> {
    let Some((shortest, report)) = history.shrink(|line| eprintln!("{line}")) else {
        println!("seed {} breaks no promise", history.seed);
        return Ok(true);
    };
    print!("{report}");
    std::fs::create_dir_all(out)?;
    let path = out.join(format!("{}-{}.json", history.theme, history.seed));
    std::fs::write(&path, serde_json::to_string_pretty(&shortest)?)?;
    println!("written: {}", path.display());
    Ok(false)
}

fn shrink_one(one: &One, out: &Path) -> anyhow::Result<bool> {
    let history = match chosen(one)? {
        Chosen::Deeds(history) => history,
        Chosen::Themed(history) => return shrink_themed(&history, out),
    };
    let kind = Kind::new(history.form, one.chain.kind()?.is_ethereum);
    let Some((shortest, outcome)) = shrink::shrink_as(kind, &history, |line| eprintln!("{line}")) else {
        println!("seed {} breaks no promise", history.seed);
        return Ok(true);
    };
    print!("{}", story::story(&shortest, &outcome));
    println!("{} of {} deeds are needed:", shortest.deeds.len(), history.deeds.len());
    print!("{}", story::deeds(&shortest));
    let (story_path, timeline_path) = story::write_as(kind, &shortest, &outcome, out)?;
    let history_path = out.join(format!("{}.json", kind.file_name(shortest.seed)));
    std::fs::write(&history_path, serde_json::to_string_pretty(&shortest)?)?;
    println!("written: {} {} {}", story_path.display(), timeline_path.display(), history_path.display());
    Ok(false)
}

#[cfg(feature = "mutations")]
fn mutation(name: &str) -> anyhow::Result<baton_messages::mutation::Mutation> {
    use baton_messages::mutation::Mutation;
    let names = || Mutation::ALL.iter().map(|mutation| mutation.name()).collect::<Vec<_>>().join(", ");
    Mutation::named(name)
        .ok_or_else(|| anyhow::anyhow!("there is no mutation {name:?}; there are {}", names()))
}

#[cfg(feature = "mutations")]
fn plant(name: Option<&str>) -> anyhow::Result<()> {
    baton_messages::mutation::plant(name.map(mutation).transpose()?);
    Ok(())
}

#[cfg(not(feature = "mutations"))]
fn plant(name: Option<&str>) -> anyhow::Result<()> {
    anyhow::ensure!(name.is_none(), "this program was built without the feature `mutations`");
    Ok(())
}

#[cfg(feature = "mutations")]
fn hunt(options: &Mutations) -> anyhow::Result<bool> {
    use baton_messages::mutation::Mutation;
    use sim::mutants;
    let mutations = if options.names.is_empty() {
        Mutation::ALL.to_vec()
    } else {
        options.names.iter().map(|name| mutation(name)).collect::<Result<_, _>>()?
    };
    if options.short {
        let mut are_found = true;
        for mutation in mutations {
            let found = mutants::found_by_short(mutation);
            are_found &= found.is_some();
            let text = found.as_ref().and_then(|broken| broken.text.lines().next());
            println!("{mutation}: {}", text.unwrap_or("not found"));
        }
        return Ok(are_found);
    }
    if options.mixed {
        let mut are_found = true;
        for mutation in mutations {
            let began_ms = sim::campaign::processor_ms();
            let found = mutants::hunt_mixed(mutation, options.seeds.clone());
            let seconds = (sim::campaign::processor_ms() - began_ms) / 1_000;
            match &found {
                Some((seed, broken)) => println!("{mutation}: seed {seed}, {}, {seconds} s", broken.promise),
                None => println!("{mutation}: not found, {seconds} s"),
            }
            are_found &= found.is_some();
        }
        return Ok(are_found);
    }
    let hunts = mutants::hunt_all(
        &mutations,
        &std::collections::BTreeMap::new(),
        &options.seeds,
        options.threads,
        !options.find_only,
        |hunt| match &hunt.found {
            Some((seed, broken)) => {
                let text = broken.text.lines().next().unwrap_or_default();
                let seed = seed.map_or_else(|| "short".to_owned(), |seed| format!("seed {seed}"));
                eprintln!("{}: {seed}: {}: {text}", hunt.mutation, broken.promise);
            }
            None => eprintln!("{}: not found", hunt.mutation),
        },
    );
    print!("{}", mutants::table(&hunts));
    let unnoticed = mutants::unnoticed(&hunts, mutants::difference);
    if !unnoticed.is_empty() {
        println!(
            "\nHistories that a bug changed, and that broke nothing. Never found: a check is missing.\n"
        );
        print!("{unnoticed}");
    }
    Ok(hunts.iter().all(|hunt| hunt.found.is_some()))
}

#[cfg(not(feature = "mutations"))]
fn hunt(_: &Mutations) -> anyhow::Result<bool> {
    anyhow::bail!("this program was built without the feature `mutations`")
}
