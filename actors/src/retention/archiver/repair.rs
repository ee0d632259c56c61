//! Reads one part of the archive, and replaces it from this member's store if it is lost.

use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Hash, Height};
use bytes::Bytes;
use tracing::warn;

use super::cold::if_readable;
use super::upload::unless_lost;
use super::{Error, Task};
use crate::retention::archive::{
    self, Head, MAX_RUN_BLOCKS, MAX_TEXT_BYTES, PROFILE, Run, file_name, run_name,
};

/// The state of a block in the archive.
pub(super) enum Found {
    Run(Run),
    /// The blocks below `end` are in cold storage.
    Cold {
        end: Height,
    },
    /// Its run is missing, or wrong from that block on.
    Lost,
}

impl Task {
    /// Reads the run with the block at `height`.
    pub(super) async fn read_run(&self, height: Height, head: &Head) -> Result<Found, Error> {
        let run = match self.setup.archive.run_with(height, head).await {
            Err(archive::Error::Cold(name)) => return self.behind_cold(&name, height, head),
            read => unless_lost(read)?,
        };
        Ok(match run {
            Some(run) if self.is_valid_run(&run, height)? => Found::Run(run),
            Some(_) | None => Found::Lost,
        })
    }

    /// Compares a run with the store, and verifies the blocks that the store lacks.
    pub(super) fn is_valid_run(&self, run: &Run, from: Height) -> Result<bool, Error> {
        let mut parent = None;
        for height in (from.0..run.end().0).map(Height) {
            let mut own = Run::new(height);
            let is_stored = self.extend(&mut own)?;
            if parent.is_none() && own.block(height) == run.block(height) {
                continue;
            }
            let Some(header) = run.verified(height, parent.take().as_ref()) else { return Ok(false) };
            if let Some(own) = self.reader.header(height)?.filter(|own| own.hash() != header.hash()) {
                // A second block of the key is evidence, and must not be overwritten.
                let is_fork =
                    (own.chain_id, own.proposer_address) == (header.chain_id, header.proposer_address);
                return if is_fork { Err(Error::Fork(height)) } else { Ok(false) };
            }
            parent = if is_stored { None } else { Some(header) };
        }
        Ok(true)
    }

    /// Reads a run, or replaces a lost or cold one. Returns `None` if this member lacks its blocks.
    pub(super) async fn repair_run(&self, height: Height, head: &Head) -> Result<Option<Run>, Error> {
        match self.read_run(height, head).await? {
            Found::Run(run) => Ok(Some(run)),
            Found::Cold { .. } | Found::Lost => self.replace_run(height).await,
        }
    }

    /// Uploads the run that begins at `first`, and reads it back. Returns `None` if this member lacks its blocks.
    pub(super) async fn replace_run(&self, first: Height) -> Result<Option<Run>, Error> {
        let Some(run) = self.own_run(first)? else { return Ok(None) };
        self.replace(&run_name(first), run.encode()).await?;
        Ok(Some(run))
    }

    /// Builds the sealed run that begins at `first` from the store.
    pub(super) fn own_run(&self, first: Height) -> Result<Option<Run>, Error> {
        let mut open = Run::new(first);
        while self.extend(&mut open)? {
            if let Some(run) = open.seal() {
                return Ok(Some(run));
            }
        }
        Ok(None)
    }

    /// Returns the height after a lost block at which a run is sure to begin, or this member can begin one.
    pub(super) fn after_lost(&self, height: Height) -> Height {
        let end = Height(height.0 + (1_u64 << (height.0 | MAX_RUN_BLOCKS).trailing_zeros()));
        Some(self.reader.first_height_with_body()).filter(|own| *own > height).map_or(end, |own| own.min(end))
    }

    /// Uploads a damaged snapshot again. Returns `false` if this member lacks it.
    pub(super) async fn replace_snapshot(&self, height: Height) -> Result<bool, Error> {
        let offer = self.snapshots.as_ref().map(|own| own.offer(height)).transpose()?.flatten();
        warn!(
            height = height.0,
            replaced = offer.is_some(),
            "a snapshot in the archive is incomplete or damaged"
        );
        // A directory that is no longer mounted lacks every object.
        self.setup.archive.head().await?;
        let Some((own, offer)) = self.snapshots.as_ref().zip(offer) else { return Ok(false) };
        self.upload_snapshot(own, &offer).await?;
        self.setup.metrics.repaired.inc();
        Ok(true)
    }

    /// Repairs the profile, and each of its files up to `max_bytes`. Returns whether they were intact.
    pub(super) async fn repair_profile(&self, head: &Head, max_bytes: usize) -> Result<bool, Error> {
        let is_named = |profile: &[u8]| Hash::of(profile).to_string() == head.profile;
        let Some((profile, files)) = (self.setup.profile)().ok().filter(|(own, _)| is_named(own.as_bytes()))
        else {
            // During a change of the rules, this member cannot replace the cluster's files.
            return if is_named(&self.setup.archive.get(PROFILE, MAX_TEXT_BYTES).await?) {
                Ok(true)
            } else {
                Err(archive::Error::damaged(PROFILE, "the head names another hash").into())
            };
        };
        let files =
            files.into_iter().filter(|file| file.len() <= max_bytes && !planted(Mutation::GenesisUnchecked));
        let files = files.map(|file| (file_name(Hash::of(&file)), file));
        let mut is_intact = true;
        for (name, content) in files.chain([(PROFILE.to_owned(), Bytes::from(profile))]) {
            if !self.has(&name, &content).await? {
                self.replace(&name, content.clone()).await?;
                is_intact = false;
            }
            self.pace(content.len()).await;
        }
        Ok(is_intact)
    }

    async fn has(&self, name: &str, content: &Bytes) -> Result<bool, Error> {
        Ok(if_readable(self.setup.archive.get(name, content.len()).await)?.as_ref() == Some(content))
    }

    async fn replace(&self, name: &str, content: Bytes) -> Result<(), Error> {
        warn!(name, "replacing a missing, damaged or cold object in the archive");
        self.setup.archive.put(name, content.clone()).await?;
        if !self.has(name, &content).await? {
            return Err(
                archive::Error::damaged(name, "the store does not return what was just written").into()
            );
        }
        self.setup.metrics.repaired.inc();
        Ok(())
    }
}
