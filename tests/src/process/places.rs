//! Finds fail points by scanning the source code, so that tests cannot overlook a new one.
//!
//! A fail point is a named place in the code at which a test can kill or block the process. Each one lies
//! between two externally visible actions, such as two disk writes.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The source text that precedes the name of a fail point.
const MARKS: [&str; 2] = ["fail_point!(\"", "failpoints::pass(\""];

/// Returns the names of all fail points in the storage, the actors and the node's start and stop.
///
/// # Panics
///
/// Panics if the sources cannot be read.
#[must_use]
pub fn fail_points() -> BTreeSet<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the tests are inside the workspace");
    let mut found = BTreeSet::new();
    for part in ["storage", "actors", "actors/ports", "node", "node/runtime", "node/tools", "node/wiring"] {
        read(&root.join(part).join("src"), &mut found);
    }
    // `disk.free` is not a place to kill the process. It only injects a fake measurement of free space.
    found.remove("disk.free");
    // This one only makes the engine compute a wrong state.
    found.remove("kv.lose_write");
    found
}

fn read(directory: &Path, found: &mut BTreeSet<String>) {
    for entry in fs::read_dir(directory).expect("the sources are where they were built") {
        let path = entry.expect("the sources can be listed").path();
        if path.is_dir() {
            read(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).expect("the sources can be read");
            let behind = MARKS.iter().flat_map(|mark| text.split(mark).skip(1));
            found.extend(behind.filter_map(|rest| Some(rest.split_once('"')?.0.to_owned())));
        }
    }
}
