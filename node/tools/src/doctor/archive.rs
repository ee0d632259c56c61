//! Checks that a member could upload to the archive. A follower only reads it, so a failover would be the first test.

use baton_actors::archive::{Archive, Error, PROBE};
use baton_messages::genesis::Genesis;
use futures::TryStreamExt;

use super::finding::Finding;
use crate::config::Config;

const CHECK: &str = "archive";

pub(super) async fn check(config: &Config, genesis: Option<&Genesis>) -> Option<Finding> {
    let found = match baton_runtime::archive::open(&config.settings).transpose()? {
        Ok(archive) => {
            probe(&archive, genesis, config.node.aggregator).await.map_err(|error| error.to_string())
        }
        Err(error) => Err(error.message),
    };
    Some(match found {
        Ok(found) => Finding::ok(CHECK, found),
        Err(error) => Finding::failure(
            CHECK,
            error,
            "check archive.url and the credentials; a member must read, write, list and delete",
        ),
    })
}

async fn probe(archive: &Archive, genesis: Option<&Genesis>, uploads: bool) -> Result<String, Error> {
    let found = match archive.head().await {
        Err(Error::Missing(_)) if uploads => "the archive is empty".to_owned(),
        head => {
            let head = genesis.into_iter().try_fold(head?, |head, genesis| head.of(genesis))?;
            format!("the archive has the blocks {} to {}", head.first, head.last)
        }
    };
    if !uploads {
        return Ok(found);
    }
    archive.put(PROBE, "A test by `baton doctor`.\n".into()).await?;
    let listed = baton_actors::archive::in_time("the listing", 0, archive.0.list("probes").try_next()).await;
    archive.delete(PROBE).await.and(listed)?;
    Ok(format!("{found}, and this member can write it"))
}
