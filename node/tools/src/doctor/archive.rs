//! Checks that a member could upload to the archive. A follower only reads it, so a failover would be the first test.

use std::cell::Cell;
use std::io::{self, ErrorKind};

use baton_actors::retention::archive::{Archive, Error, HEAD, Head, MAX_TEXT_BYTES, PROBE, in_time};
use baton_messages::genesis::Genesis;
use baton_runtime::config::{Settings, table};
use futures::{TryFutureExt, TryStreamExt};

use super::finding::Finding;

const CHECK: &str = "archive";
const REMEDY: &str = "check archive.url and the credentials; a member must read, write, list and delete";

pub(super) async fn check(settings: &Settings, genesis: Option<&Genesis>) -> Option<Finding> {
    let archive = match baton_runtime::archive::open(settings).transpose()? {
        Ok(archive) => archive,
        Err(error) => return Some(Finding::failure(CHECK, error.message, REMEDY)),
    };
    let (uploads, keep) =
        (settings.value(table::NODE_AGGREGATOR), settings.value(table::ARCHIVE_KEEP_BLOCKS));
    let needed = settings.value(table::SEQUENCER_REPLAY_WINDOW).saturating_mul(2);
    if uploads && keep > 0 && keep.max(settings.value(table::NODE_KEEP_BLOCKS)) < needed {
        return Some(Finding::failure(
            CHECK,
            format!("the archive keeps {keep} blocks, but a restore needs twice sequencer.replay_window"),
            format!("set archive.keep_blocks to at least {needed}, or to 0"),
        ));
    }
    let is_refused = Cell::new(false);
    let found = probe(&archive, genesis, uploads, &is_refused).await;
    Some(match found {
        Ok(found) => archive
            .head()
            .await
            .ok()
            .as_ref()
            .and_then(unreadable_part)
            .unwrap_or_else(|| Finding::ok(CHECK, found)),
        Err(Error::Missing(_)) => {
            Finding::warning(CHECK, "the archive is empty", "if the chain has started, check archive.url")
        }
        Err(error @ Error::Unavailable { .. }) if !is_refused.get() => Finding::warning(
            CHECK,
            error,
            "the node runs without its archive; check the address, and repeat this check when the store is back",
        ),
        Err(error) => Finding::failure(CHECK, error, REMEDY),
    })
}

/// Reports the objects that the leader's checks could not read.
fn unreadable_part(head: &Head) -> Option<Finding> {
    if let Some((from, to)) = head.lost() {
        return Some(Finding::warning(
            CHECK,
            format!("the archive has lost blocks from {from} to {to}"),
            "put their objects back, or delete head.json to give them up",
        ));
    }
    Some(Finding::warning(
        CHECK,
        format!("objects up to block {} are in cold storage, and are not checked", head.check.cold?),
        "bring them back before a restore, or choose a storage class with immediate reads",
    ))
}

/// Tries the node's requests. Sets `is_refused` if one fails for another reason than an outage.
async fn probe(
    archive: &Archive,
    genesis: Option<&Genesis>,
    uploads: bool,
    is_refused: &Cell<bool>,
) -> Result<String, Error> {
    let classify = |error: &io::Error| {
        if !matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::ResourceBusy) {
            is_refused.set(true);
        }
    };
    in_time(HEAD, MAX_TEXT_BYTES, archive.0.get(HEAD, MAX_TEXT_BYTES).inspect_err(classify)).await?;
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
    in_time(PROBE, 0, archive.0.put(PROBE, "A test by `baton doctor`.\n".into()).inspect_err(classify))
        .await?;
    let listed = in_time("the listing", 0, archive.0.list("probes").try_next().inspect_err(classify)).await;
    in_time(PROBE, 0, archive.0.delete(PROBE).inspect_err(classify)).await.and(listed)?;
    Ok(format!("{found}, and this member can write it"))
}

#[cfg(test)]
mod tests {
    use baton_runtime::config::{Env, Flags};
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

    use super::*;
    use crate::doctor::finding::Level;

    async fn level(url: &str, uploads: bool, keep: u64) -> Level {
        let flags = [
            ("archive.url", url.to_owned()),
            ("node.aggregator", uploads.to_string()),
            ("archive.keep_blocks", keep.to_string()),
        ];
        let settings = Settings::gather(None, &Flags(flags.into()), &Env::default()).unwrap();
        check(&settings, None).await.unwrap().level
    }

    #[tokio::test]
    async fn an_archive_must_keep_the_blocks_for_a_restore() {
        let directory = tempfile::tempdir().unwrap();
        for (keep, expected) in [(0, Level::Ok), (1999, Level::Failure), (2000, Level::Ok)] {
            assert_eq!(level(directory.path().to_str().unwrap(), true, keep).await, expected, "{keep}");
        }
    }

    #[tokio::test]
    async fn an_empty_archive_and_an_outage_are_warnings() {
        for (status, expected) in [(404, Level::Warning), (503, Level::Warning), (403, Level::Failure)] {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("http://{}", listener.local_addr().unwrap());
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    let (mut stream, mut head) = (BufReader::new(stream), String::new());
                    while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
                    let reply = format!("HTTP/1.1 {status} No\r\nconnection: close\r\n\r\n");
                    stream.write_all(reply.as_bytes()).await.unwrap();
                }
            });
            assert_eq!(level(&url, false, 0).await, expected, "{status}");
        }
    }
}
