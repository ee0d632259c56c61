//! `baton recover`: continues a cluster from a single member after the quorum is permanently lost.
//!
//! Raft waits indefinitely for a quorum, so an operator must confirm that the other members are gone. The
//! command first checks that none of them replies. It also checks that this member has every block that DA,
//! a peer, the archive, the guard or the operator knows of. If a block were missing, the key would sign a second
//! block at that height (P1).

mod queues;
mod record;
mod sources;

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use baton_actors::availability::da_network;
use baton_actors::leadership::tip_verifier::Source;
use baton_base::exit::ExitError;
use baton_base::genesis;
use baton_base::logging::{note, print};
use baton_messages::da::Namespace;
use baton_messages::genesis::Genesis;
use baton_messages::types::{DaHeight, Hash, Height, Member};
use baton_runtime::config::cluster::BootstrapMode;
use baton_runtime::config::{Config, Env};
use baton_runtime::da;
use baton_runtime::import::read_guard;
use baton_runtime::import::record::parse_hash_flag;
use baton_runtime::place::{NodeArgs, home_to_write, open_options};
use baton_runtime::this_thread;
use baton_storage::{Reader, RecoverError, Store, SurvivorState};
use clap::Args;
use tokio::time::timeout;
use uuid::Uuid;

use self::queues::Queues;
use self::record::CheckedRecord;
use crate::import::facts::{Gap, Shown, newest, shown_in};
use crate::import::proposers::Proposers;
use crate::import::sources::highest_headers;

/// Arguments of `recover`.
#[derive(Clone, Debug, Args)]
pub struct RecoverArgs {
    /// The height of the newest block known outside the cluster: to full nodes, explorers, or users with receipts.
    #[arg(long, value_name = "HEIGHT")]
    pub at: Option<u64>,

    /// The header hash of that block.
    #[arg(long, value_name = "HEX", requires = "at")]
    pub hash: Option<String>,

    /// Continue although DA or the vote record cannot show whether there are later blocks.
    #[arg(long)]
    pub unreachable_ok: bool,

    /// Abandon blocks up to this height if only their data remains on DA. The key signs their heights again.
    #[arg(long, value_name = "HEIGHT", requires = "at")]
    pub give_up: Option<u64>,

    /// Add the queued transactions of another stopped member. Repeat it for each disk that is left.
    #[arg(long, value_name = "HOME")]
    pub merge: Vec<PathBuf>,

    /// Confirm that the other members are permanently lost, and that none of their disks will be used again.
    #[arg(long, requires = "at")]
    pub others_are_gone: bool,

    /// The home, and settings as for `baton start`.
    #[command(flatten)]
    pub node: NodeArgs,
}

/// Timeout for connecting to a member.
const CONNECT_WITHIN: Duration = Duration::from_secs(3);

/// Number of DA blocks that the scan reads below the last DA height recorded in the store. Headers and data
/// are posted concurrently, so blobs of later blocks may be at a slightly lower DA height.
const DA_OVERLAP_BLOCKS: u64 = 16;

/// If the scan covers more DA blocks than this, the command warns that it will take a while.
const SLOW_SCAN_BLOCKS: u64 = 5_000;

/// The name under which error messages cite the guard.
const GUARD: &str = "the double-sign guard beside the key";
const ARCHIVE: &str = Source::Archive.name();

/// The newest block that one source knows of. The sources are those of a start, the guard, merged disks and `--at`.
#[derive(Clone, Copy, Debug)]
struct Evidence {
    origin: &'static str,
    height: Height,
    /// The block's hash according to the source, if it is known.
    theirs: Option<Hash>,
    /// The hash of this member's block at that height.
    here: Option<Hash>,
}

/// The reason why the cluster cannot be recovered from this member. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Refusal {
    MemberReachable(Member),
    Behind { last: Height, origin: &'static str, later: Height },
    Sibling { height: Height, origin: &'static str, theirs: Hash, here: Hash, committed: bool },
    Headless { last: Height, later: Height },
    Unsure(Height),
    DaIncomplete(Gap),
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("nothing was changed: ")?;
        match self {
            Self::MemberReachable(member) => write!(
                f,
                "member {} still replies at {}. A running majority needs no recovery; stop members that you want to give up, for \
                 good. If a proxy replies at that address, set the member's own address in raft.dial",
                member.name, member.address
            ),
            Self::Behind { last, origin: GUARD, later } => write!(
                f,
                "{GUARD} shows that block {later} was signed, but this member ends at {last}. Recover another member that has \
                 it. If none is left, stop every member and restore the sequencer from DA and peers \
                 (`baton init --signer-from DIR --node.catchup_timeout 2m`). If that block is lost everywhere, \
                 `baton keys guard-from-committed --yes` gives it up: the key then signs its height a second time"
            ),
            Self::Behind { last, origin: ARCHIVE, later } => write!(
                f,
                "{ARCHIVE} has block {later}, but this member ends at {last}. Recover another member that has it. If none is left, \
                 stop every member and restore the chain from the archive (`baton backup restore`). If a thief has signed that \
                 block, set a new archive.url"
            ),
            Self::Behind { last, origin, later } => write!(
                f,
                "{origin} has block {later}, but this member ends at {last}. Recover another member that has it. If none is left, \
                 stop every member and restore the sequencer from DA and peers \
                 (`baton init --signer-from DIR --node.catchup_timeout 2m`)"
            ),
            Self::Sibling { height, origin, theirs, here, committed: true } => write!(
                f,
                "{origin} has block {theirs} at height {height}, but this member committed {here}. The key signed two chains: stop \
                 every node with this key and find out which chain is right"
            ),
            Self::Sibling { height, origin, theirs, here, committed: false } => write!(
                f,
                "{origin} has block {theirs} at height {height}, but this member has {here}, which was never committed. Recover \
                 another member, or restore the sequencer from DA and peers"
            ),
            Self::Headless { last, later } => write!(
                f,
                "DA has the data of block {later}, so that block was signed, but not its header, and this member ends at {last}. \
                 Recover another member that has the block. If there is none, add --give-up {later}: the key then signs its \
                 height a second time. With signer.data_key_from, such data may also be a forgery"
            ),
            Self::Unsure(height) => write!(
                f,
                "this member cannot tell whether its block {height} was committed: set --hash to the hash of the block that full \
                 nodes, explorers or users have at that height"
            ),
            Self::DaIncomplete(why) => write!(
                f,
                "DA may have later blocks: {why}. Try again later. If the DA layer is gone and you are certain that there are no \
                 later blocks, add --unreachable-ok"
            ),
        }
    }
}

impl From<Refusal> for ExitError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::DaIncomplete(_) => Self::retry_later(refusal),
            _ => Self::config(refusal),
        }
    }
}

/// Checks the member against all sources, and returns the most serious problem.
///
/// `headless` is a block whose data is on DA without its header. `unread` is a reason why DA may have more
/// blocks than were found.
fn judge(
    rest: &SurvivorState,
    shown: &[Evidence],
    headless: Option<Height>,
    unread: Option<&Gap>,
) -> Result<(), Refusal> {
    let last = rest.last.0;
    for Evidence { origin, height, theirs, here } in shown.iter().copied() {
        if height > last {
            return Err(Refusal::Behind { last, origin, later: height });
        }
        if let (Some(theirs), Some(here)) = (theirs, here)
            && theirs != here
        {
            let committed = height <= rest.committed;
            return Err(Refusal::Sibling { height, origin, theirs, here, committed });
        }
    }
    // This member's last block may be uncommitted, and the cluster may have committed a different block at
    // that height. So if a source reports a block at that height, the height alone proves nothing. Some
    // source must also give the hash, to show that it is the same block.
    let at_last =
        |with_hash| shown.iter().any(|shown| shown.height == last && shown.theirs.is_some() == with_hash);
    if last > rest.committed && at_last(false) && !at_last(true) {
        return Err(Refusal::Unsure(last));
    }
    if let Some(later) = headless {
        return Err(Refusal::Headless { last, later });
    }
    unread.map_or(Ok(()), |gap| Err(Refusal::DaIncomplete(gap.clone())))
}

/// Runs `baton recover`.
///
/// # Errors
///
/// Returns an error if a check fails, the operator has not confirmed, or the store cannot be opened or
/// written.
pub fn run(args: &RecoverArgs) -> Result<(), ExitError> {
    let root = home_to_write(args.node.home.as_deref())?;
    let hash = parse_hash_flag(args.hash.as_deref())?;
    let (config, _) = Config::load(&root, &args.node.flags, &Env::of_process())?;
    let genesis = genesis::load(&config.files.genesis())?;
    let store = Store::open(open_options(&config.files, &genesis))?;
    let done = recover(args, hash, &config, &genesis, &store);
    store.close();
    let (rest, queued) = done?;
    print(&format!(
        "{} is now the only member of a new cluster, with the chain up to block {} and {queued} queued transactions: start it \
         with `baton start --home {}`, then add new members\n",
        rest.own.name,
        rest.last.0,
        root.display()
    ))
}

fn recover(
    args: &RecoverArgs,
    hash: Option<Hash>,
    config: &Config,
    genesis: &Genesis,
    store: &Store,
) -> Result<(SurvivorState, usize), ExitError> {
    let rest = store.rest().map_err(refused)?;
    sources::check(config, store)?;
    let names: Vec<&str> = rest.others.iter().map(|member| &*member.name).collect();
    let ((last, hash_of_last), (term, index), names) = (rest.last, rest.log, names.join(", "));
    note(&format!(
        "{} has the chain up to block {last} ({hash_of_last}), committed at least up to {}. Its log ends with entry {index} of \
         term {term}: if several members are left, recover the one with the highest term, then the highest entry. The other \
         members are {names}.",
        rest.own.name, rest.committed
    ));
    let queues = Queues::read(store, genesis, &args.merge)?;
    note(&queues.report());
    if let Some(record) = store.reader().settings() {
        note(&format!(
            "The cluster's settings are {:?}. The rules of committed blocks stay. Everything else, including forks in the \
             future, will follow this member's files: compare them before you start it.",
            record.settings.named()
        ));
    }
    let Some(at) = args.at.map(Height) else {
        return Err(ExitError::usage(
            "nothing was changed: set --at HEIGHT to the newest block that full nodes, explorers or users have",
        ));
    };
    let runtime = this_thread()?;
    if let Some(member) = runtime.block_on(first_reachable(config, &rest.others)) {
        return Err(Refusal::MemberReachable(member).into());
    }
    let record = runtime.block_on(CheckedRecord::read(config, store, &rest, args.unreachable_ok))?;
    let reader = store.reader();
    let proposers = Proposers::read(config, store, rest.last)?;
    if let Some(address) = proposers.missing_key().filter(|_| !config.raft.witness).map(hex::encode) {
        note(&format!(
            "warning: this member lacks the proposer's key {address}: run `baton keys add` before the start"
        ));
    }
    let on_da = runtime.block_on(scan_da(config, genesis, &reader, &proposers))?;
    let elsewhere = runtime.block_on(highest_headers(config, genesis, &proposers));
    // The guard's header was committed, because only committed blocks are signed (P2).
    let guarded = read_guard(&config.files, genesis)?.and_then(|guard| guard.guarded());
    let guarded = guarded.map(|(height, hash)| (GUARD, (height, Some(hash))));
    let known = guarded
        .into_iter()
        .chain(on_da.header.map(|(height, hash)| ("DA", (height, Some(hash)))))
        .chain(elsewhere.into_iter().map(|(origin, (height, hash))| (origin, (height, Some(hash)))))
        .chain(
            queues
                .disks
                .iter()
                .filter(|disk| disk.tip.0 > Height(0))
                .map(|disk| ("a disk in --merge", (disk.tip.0, Some(disk.tip.1)))),
        )
        .chain([("--at", (at, hash))]);
    let mut shown = vec![];
    for (origin, (height, theirs)) in known {
        let above = rest.above.iter().find(|(above, _)| *above == height);
        let here = above.map_or_else(|| reader.hash(height), |(_, hash)| Ok(Some(*hash)))?;
        shown.push(Evidence { origin, height, theirs, here });
    }
    let headless =
        on_da.headless(rest.last.0).filter(|later| args.give_up.is_none_or(|up_to| up_to < later.0));
    judge(&rest, &shown, headless, on_da.unread.as_ref().filter(|_| !args.unreachable_ok))?;
    if !args.others_are_gone {
        note(&format!(
            "{names} can never be members again. Merge their queues, then destroy their disks: if a majority of them is \
             started, it continues the old chain with the same key."
        ));
        return Err(ExitError::usage("nothing was changed: add --others-are-gone to continue"));
    }
    let cluster = Uuid::new_v4();
    if let Some(record) = record {
        runtime.block_on(record.fence(&rest, cluster))?;
    }
    // Merge first: the command can be repeated only until the membership has changed.
    runtime.block_on(queues.merge(store))?;
    Ok((runtime.block_on(store.go_on_alone(cluster)).map_err(refused)?, queues.total()))
}

fn refused(error: RecoverError) -> ExitError {
    match error {
        RecoverError::Store(error) => error.into(),
        error => ExitError::config(error),
    }
}

/// Returns the addresses at which a running node would dial `member`. If `raft.dial` has an entry for the
/// member, that is the only address. Otherwise they are the member's addresses in the Raft membership and in
/// `raft.peers`.
fn dial_addresses<'a>(config: &'a Config, member: &'a Member) -> Vec<&'a str> {
    let cluster = config.raft.cluster.as_ref();
    if let Some(dialled) = cluster.and_then(|cluster| cluster.dial.get(&member.name)) {
        return vec![dialled];
    }
    let first = cluster.and_then(|cluster| match &cluster.first {
        BootstrapMode::Peers(peers) => peers.iter().find(|peer| peer.name == member.name),
        BootstrapMode::Alone | BootstrapMode::Join(_) => None,
    });
    std::iter::once(&*member.address).chain(first.map(|peer| &*peer.address)).collect()
}

/// Returns the first of `others` that accepts a connection, with the address that accepted it.
pub(crate) async fn first_reachable(config: &Config, others: &[Member]) -> Option<Member> {
    // A vote record cannot continue the chain by itself.
    for member in others.iter().filter(|member| !member.is_record()) {
        for address in dial_addresses(config, member) {
            if let Ok(Ok(_)) =
                timeout(CONNECT_WITHIN, baton_ports::dial::Dialler::default().connect(address)).await
            {
                return Some(Member { address: address.to_owned(), ..member.clone() });
            }
        }
    }
    None
}

/// Searches DA for blocks posted since this member's last recorded DA height.
async fn scan_da(
    config: &Config,
    genesis: &Genesis,
    reader: &Reader,
    proposers: &Proposers,
) -> Result<Shown, ExitError> {
    if config.da.address.is_empty() || config.da.namespace.is_empty() {
        return Ok(Shown::nothing(Gap::NoHead("da.address or da.namespace is not set".to_owned())));
    }
    let da = da::Client::of(config)?.layer();
    let newest = match newest(config, da.as_ref()).await {
        Ok(newest) => newest.0,
        Err(why) => return Ok(Shown::nothing(why)),
    };
    let known = reader.last_da_height()?.0;
    if newest < known {
        return Ok(Shown::nothing(Gap::Behind { head: DaHeight(newest), known: DaHeight(known) }));
    }
    if let Err(error) = da_network::check(da.as_ref(), reader, Namespace::of(&config.da.namespace)).await {
        return Ok(Shown::nothing(Gap::NoHead(error.to_string())));
    }
    let from = known.saturating_sub(DA_OVERLAP_BLOCKS).max(reader.first_da_height()?.0).max(1);
    let count = newest.saturating_sub(from);
    if count > SLOW_SCAN_BLOCKS {
        note(&format!("reading {count} DA blocks, from {from} to {newest}: this takes a while"));
    }
    Ok(shown_in(config, genesis, da.as_ref(), from..=newest, proposers).await)
}

#[cfg(test)]
mod tests {
    use baton_messages::types::{LogIndex, Term};

    use super::*;

    fn hash(of: &str) -> Hash {
        Hash::of(of.as_bytes())
    }

    /// Returns the state of a member whose log ends with block 9. Only the blocks up to 8 are known to be
    /// committed.
    fn rest() -> SurvivorState {
        SurvivorState {
            last: (Height(9), hash("9")),
            committed: Height(8),
            above: vec![],
            log: (Term(1), LogIndex(20)),
            own: Member::default(),
            others: vec![],
        }
    }

    fn known((origin, height, of): &(&'static str, u64, Option<&str>)) -> Evidence {
        let here = Some(hash(&height.to_string()));
        Evidence { origin, height: Height(*height), theirs: of.map(hash), here }
    }

    fn judged(rest: &SurvivorState, shown: &[(&'static str, u64, Option<&str>)]) -> Result<(), Refusal> {
        judge(rest, &shown.iter().map(known).collect::<Vec<_>>(), None, None)
    }

    #[test]
    fn recovery_refuses_a_member_that_lacks_or_contradicts_a_block() {
        assert_eq!(judged(&rest(), &[("DA", 7, Some("7")), ("--at", 8, None)]), Ok(()));
        assert_eq!(judged(&rest(), &[("--at", 9, Some("9"))]), Ok(()));
        for origin in ["DA", "--at", "guard"] {
            let behind = Refusal::Behind { last: Height(9), origin, later: Height(10) };
            assert_eq!(judged(&rest(), &[("DA", 7, Some("7")), (origin, 10, Some("10"))]), Err(behind));
        }
        for (height, committed) in [(9, false), (8, true), (3, true)] {
            let (theirs, here) = (hash("other"), hash(&height.to_string()));
            let sibling = Refusal::Sibling { height: Height(height), origin: "DA", theirs, here, committed };
            assert_eq!(judged(&rest(), &[("DA", height, Some("other"))]), Err(sibling));
        }
    }

    #[test]
    fn an_uncommitted_last_block_needs_evidence_before_recovery() {
        let shown = [("--at", 9, None)];
        assert_eq!(judged(&rest(), &shown), Err(Refusal::Unsure(Height(9))));
        assert_eq!(judged(&rest(), &[("guard", 9, Some("9")), shown[0]]), Ok(()), "it was signed here");
        assert_eq!(judged(&SurvivorState { committed: Height(9), ..rest() }, &shown), Ok(()));
    }

    #[test]
    fn an_incomplete_da_scan_prevents_recovery() {
        let gap = Gap::Spreading(DaHeight(7));
        let judge = |shown| judge(&rest(), &[known(&shown)], None, Some(&gap));
        assert_eq!(judge(("--at", 8, None)), Err(Refusal::DaIncomplete(gap.clone())));
        let behind = Refusal::Behind { last: Height(9), origin: "DA", later: Height(10) };
        assert_eq!(judge(("DA", 10, None)), Err(behind), "what was read counts");
        let by_half = super::judge(&rest(), &[], Some(Height(10)), Some(&gap));
        assert_eq!(
            by_half,
            Err(Refusal::Headless { last: Height(9), later: Height(10) }),
            "that is no guess"
        );
    }
}
