//! Full nodes are added and rebuilt: `full-node.md`.

use crate::hosts::{Host, Role};
use crate::year::Year;

/// Adds a full node, and then gives up the earlier ones but the keeper, so that the deployment stays small.
pub async fn add(year: &mut Year) {
    let mut earlier = year.present_full_nodes();
    earlier.retain(|host| *host != Host::KEEPER);
    let last = year.full_nodes.iter().map(|host| host.number).max().expect("a full node");
    let new = Host { number: last + 1, role: Role::Full };
    year.full_nodes.insert(0, new);
    year.plan().await;
    year.install_full_node(new).await;

    year.destroy(&earlier).await;
    year.full_nodes.retain(|host| !earlier.contains(host));
    for host in earlier {
        year.sh.run(&format!("rm -rf cluster/hosts/{host}")).await;
    }
    year.plan().await;
}

pub async fn rebuild(year: &mut Year) {
    let host = year.full();
    year.destroy(&[host]).await;
    year.install_full_node(host).await;
}
