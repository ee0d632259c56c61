//! Damages one file of a home or a backup, and requires the check and the real command to agree (P14).

use std::collections::BTreeMap;
use std::path::PathBuf;

use baton_messages::types::Hash;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use sim::listed_seeds;
use tokio::runtime::Runtime;

use super::files::copy;
use super::*;

/// Parts of the names of the files that the seeds damage in turn.
const IN_HOME: [&str; 10] = [
    "/genesis.json",
    "eth-genesis.json",
    "signer.json",
    "node_key.json",
    "audit.jsonl",
    ".log",
    ".sst",
    "MANIFEST",
    "CURRENT",
    "SYNCED",
];
const IN_BACKUP: [&str; 7] =
    ["/genesis.json", "eth-genesis.json", "node_key.json", "guard", ".sst", "MANIFEST", "OPTIONS"];

pub(super) async fn ethereum_site() -> Site {
    Site::made_with(&[&FAST[..], &["--engine.kind=evm", "--eth.address="]].concat(), &["--fund-dev-accounts"])
        .await
}

/// Returns a stopped node with tables and a log. Its chain is paused, so a copy of its home never becomes outdated.
async fn paused_site() -> Site {
    let site = ethereum_site().await;
    let node = site.started().await;
    site.until("blocks", || async { site.height().await > 2 }).await;
    run_out(&site).await;
    assert_eq!(node.terminate().await, Some(0));
    assert_eq!(outcome(&site, site.start(&[])).await, Some(0));
    site
}

pub(super) fn contents(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = fs::read_dir(path).into_iter().flatten();
    let below = entries.flat_map(|entry| contents(&entry.expect("an entry").path()));
    below.chain(fs::read(path).ok().map(|bytes| (path.to_owned(), bytes))).collect()
}

fn choose(root: &Path, kinds: &[&str], seed: u64, random: &mut SmallRng) -> (PathBuf, Vec<u8>) {
    let kind = kinds[seed as usize % kinds.len()];
    let mut files = Vec::from_iter(contents(root));
    files.retain(|(path, bytes)| show(path).contains(kind) && !bytes.is_empty());
    files.swap_remove(random.random_range(0..files.len()))
}

fn flipped(whole: &[u8], random: &mut SmallRng) -> Vec<u8> {
    let mut bytes = whole.to_vec();
    bytes[random.random_range(0..whole.len())] ^= 1;
    bytes
}

/// Returns the exit code of a node, which is stopped once it serves its chain.
async fn outcome(site: &Site, mut node: Child) -> Option<i32> {
    tokio::select! {
        ended = node.ended(PATIENCE) => ended?.code(),
        () = site.until("a status", || async { site.height().await > 0 }) => node.terminate().await,
    }
}

#[test]
fn config_check_and_start_agree() {
    let runtime = Runtime::new().expect("a runtime");
    let site = runtime.block_on(paused_site());
    let (home, original) = (site.home.root(), site.log().with_file_name("original"));
    fs::remove_file(site.home.data().join("reserve")).ok();
    copy(home, &original);
    listed_seeds("config_check_and_start_agree", 20, |seed| {
        let mut random = SmallRng::seed_from_u64(seed);
        fs::remove_dir_all(home).expect("there is a home");
        copy(&original, home);
        let (path, whole) = choose(home, &IN_HOME, seed, &mut random);
        let damaged = match random.random_range(0..5) {
            0 => fs::remove_file(&path),
            1 => fs::write(&path, &whole[..random.random_range(0..whole.len())]),
            2 => fs::write(&path, [&whole[..], b"\n"].concat()),
            _ => fs::write(&path, flipped(&whole, &mut random)),
        };
        damaged.expect("the file can be changed");
        runtime.block_on(async {
            let before = contents(home);
            let checked = site.command("config check", &[]).await;
            assert!(contents(home) == before, "the check has changed the home");
            let started = outcome(&site, site.start(&[])).await;
            // The check reads records that the node needs only later.
            let is_early = show(&path).ends_with(".sst") && (checked, started) == (Some(70), Some(0));
            assert!(checked == started || is_early, "{path:?}: {checked:?} and {started:?}\n{}", site.tail());
        });
    });
}

#[test]
fn verify_and_restore_agree() {
    let runtime = Runtime::new().expect("a runtime");
    let site = runtime.block_on(paused_site());
    let original = site.log().with_file_name("original");
    runtime.block_on(run_in(site.home.root(), 0, &["backup", "create", show(&original), "--with-key"]));
    runtime.block_on(run(0, &["backup", "verify", show(&original)]));
    let passes = async |words: &[&str]| {
        let words: Vec<_> = words.iter().map(|word| (*word).to_owned()).collect();
        Child::start("backup", &words, &[], &site.log())
            .ended(PATIENCE)
            .await
            .expect("commands end")
            .success()
    };
    listed_seeds("verify_and_restore_agree", 14, |seed| {
        let mut random = SmallRng::seed_from_u64(seed);
        let directory = tempfile::tempdir().expect("a temporary directory");
        let [backup, home] = ["backup", "home"].map(|name| directory.path().join(name));
        copy(&original, &backup);
        let (path, whole) = choose(&backup, &IN_BACKUP, seed, &mut random);
        damage_before_copy(&backup, &path, &flipped(&whole, &mut random));
        runtime.block_on(async {
            let before = contents(&backup);
            let is_verified = passes(&["backup", "verify", show(&backup)]).await;
            assert!(contents(&backup) == before, "the check has changed the backup");
            let works =
                passes(&["backup", "restore", show(&backup), "--others-are-gone", "--home", show(&home)])
                    .await
                    && outcome(&site, start(&home, &site.log())).await == Some(0);
            assert_eq!(is_verified, works, "{path:?}\n{}", site.tail());
        });
    });
}

/// Replaces a file of a backup by as many bytes, and adjusts the manifest.
pub(super) fn damage_before_copy(backup: &Path, file: &Path, bytes: &[u8]) {
    let manifest = backup.join("manifest.json");
    let text = fs::read_to_string(&manifest).expect("a manifest");
    let old = Hash::of(&fs::read(file).expect("a file")).to_string();
    assert!(text.contains(&old), "{text}");
    fs::write(manifest, text.replace(&old, &Hash::of(bytes).to_string())).expect("it can be changed");
    fs::write(file, bytes).expect("it can be changed");
}
