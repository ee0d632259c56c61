//! Tests that a failed test leaves the stacks of its nodes.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;

use sim::process::Child;

#[tokio::test]
async fn a_failed_test_saves_the_stacks_of_a_frozen_node() {
    let check = "a_failed_test_saves_the_stacks_of_a_frozen_node";
    if Command::new("gdb").arg("--version").output().is_err() {
        return sim::skip(check, "gdb", "gdb is not installed");
    }
    // A shell takes the node's place, because gdb loads it at once.
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (program, log) = (directory.path().join("baton"), directory.path().join("log"));
    std::os::unix::fs::symlink("/bin/sh", &program).expect("a link is created");
    let node = Child::of(&program, "node", &["-c", "kill -STOP $$"].map(str::to_owned), &[], &log);
    let prefix = format!("baton-stacks-{}-", node.pid());
    let failed: std::thread::Result<()> = catch_unwind(AssertUnwindSafe(move || {
        let _node = node;
        panic!("the node does not reply");
    }));
    assert!(failed.is_err());

    let mut files = fs::read_dir(std::env::temp_dir()).expect("it is readable").flatten();
    let file = files.find(|file| file.file_name().to_string_lossy().starts_with(&prefix));
    let path = file.expect("the stacks are saved").path();
    let stacks = fs::read_to_string(&path).expect("they are text");
    fs::remove_file(path).expect("the file is ours");
    if stacks.contains("ptrace:") {
        return sim::skip(check, "gdb", "gdb may not attach to processes");
    }
    assert!(stacks.contains("\nThread 1 ") && stacks.contains("\n#0 "), "{stacks}");
}
