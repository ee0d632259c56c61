//! Nodes that join a chain whose old blocks were removed.

use std::fs;

use super::{FOUNDER, Homes};

/// Snapshots are kept for long, because a node that loses one during its download waits 30 s before the next attempt.
const PRUNING: &str = "--node.keep_blocks 8 --sequencer.replay_window 4 --snapshot.interval 10 --snapshot.keep 100 \
                       --raft.snapshot_threshold 10 --raft.trailing_logs 2";

#[tokio::test]
async fn a_node_joins_a_pruned_chain_or_is_told_why_not() {
    let homes = Homes::new();
    homes.init(0, &format!("{FOUNDER} {PRUNING} {}", homes.member(0))).await;
    let _founder = homes.start(0, "");
    let has_pruned = || async { fs::read_to_string(homes.log(0)).is_ok_and(|log| log.contains("up_to=")) };
    homes.until(0, "the removal of old blocks", has_pruned).await;

    let advice = "set node.keep_blocks to 8";
    homes.init_refuses(1, &format!("{} --node.keep_blocks 0", homes.joiner(1)), 78, advice).await;
    homes.init(1, &homes.joiner(1)).await;
    homes.start_refuses(1, "--node.keep_blocks 0", advice).await;
    homes.start_refuses(1, "--node.keep_blocks 100000", advice).await;
    homes.init(2, &homes.follower()).await;
    homes
        .start_refuses(2, "--snapshot.join_blocks 0", "snapshot.join_blocks this node takes no snapshot")
        .await;

    // The chain is shorter than the default of `snapshot.join_blocks`.
    let _nodes = [1, 2].map(|node| {
        fs::remove_file(homes.log(node)).unwrap();
        homes.start(node, "")
    });
    homes.is_eligible(1).await;
    homes.follows(2).await;
}
