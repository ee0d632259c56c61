//! The leader's round: sealed runs in order, then the newest blocks, then the head.
//!
//! A round may end at any request, and a deposed leader's request may land late. A sealed run is then rewritten with
//! the same bytes, and an older head makes the next round start from what it names.

use baton_messages::signer::MAX_UNSIGNED_TAIL;
use baton_messages::types::{Hash, Height, Timestamp};
use baton_storage::RestorePoint;
use bytes::Bytes;
use tracing::{error, warn};

use super::repair::Found;
use super::{Done, Error, Task};
use crate::retention::archive::{
    self, FORMAT, HEAD, HEAD_COPY, Head, NEWEST, PROBE, PROFILE, Run, file_name, run_name,
};

/// Number of sealed runs after which a round writes the head.
const RUNS_PER_ROUND: usize = 16;

/// The leader's position in the archive.
#[derive(Debug)]
pub(super) struct Upload {
    pub(super) head: Head,
    /// The blocks after the last sealed run.
    open: Run,
    /// A restore point whose block is not uploaded yet.
    point: Option<RestorePoint>,
    pub(super) has_backlog: bool,
}

impl Task {
    /// Uploads the signed blocks up to `executed`, and records `done`. With `may_skip`, pruned blocks are given up.
    /// `owed_from` is the archive's first block as this member last read it.
    pub(super) async fn upload(
        &self,
        before: Option<Box<Upload>>,
        executed: Height,
        done: Vec<Done>,
        owed_from: Option<Height>,
        may_skip: bool,
        now: Timestamp,
    ) -> Result<Box<Upload>, Error> {
        let archive = &self.setup.archive;
        let stored = archive.head_in(HEAD).await;
        let is_deleted = matches!(stored, Err(archive::Error::Missing(_)));
        let stored = unless_lost(stored)?;
        let rewrites = done.iter().any(|done| matches!(done, Done::Check(step) if step.needs_rewrite));
        let (mut upload, is_resumed) = match before {
            Some(before) if stored.as_ref() == Some(&before.head) => (before, false),
            _ => (Box::new(self.resume(stored, is_deleted, owed_from, may_skip).await?), true),
        };
        let old = upload.head.clone();
        let point = self.restore_point();
        if !is_resumed && done.is_empty() && self.is_idle(&old, now) {
            upload.point = point;
            upload.has_backlog = false;
            return Ok(upload);
        }
        self.append(&mut upload, executed, may_skip).await?;
        let Upload { head, open, .. } = &mut *upload;
        let last = open.end().previous();
        let Some(newest) = open.header(last) else { return Ok(upload) };
        if last != head.last || is_resumed || rewrites {
            archive.put(NEWEST, open.encode()).await?;
        }
        head.sealed = open.first().previous();
        head.last = last;
        head.proposer = hex::encode(newest.signed.header.proposer_address);
        for point in [upload.point.take(), point].into_iter().flatten() {
            if point.height <= last {
                upload.head.point = point;
            } else {
                _ = upload.point.get_or_insert(point);
            }
        }
        let head = &mut upload.head;
        self.upload_profile(head).await?;
        head.revoked = self.revoked();
        head.idle_seconds = self.idle_seconds(last);
        head.moved = (self.setup.moved)();
        head.last_moved = self.reader.da_move().map(|record| record.last_moved);
        // A restored cluster may have no record of the move.
        head.has_former_network |= matches!(self.reader.moved_after(), Ok(Some(_)));
        head.da_network = self.reader.da_network()?;
        head.included = head.included.max(self.reader.da_progress().included).min(last);
        for done in done {
            match done {
                // The archive may have been emptied since the upload.
                Done::Snapshot(snapshot, _)
                    if unless_lost(archive.offer(snapshot.height).await)?.is_none() => {}
                Done::Snapshot(snapshot, last) => self.setup.retention.add(head, snapshot, last),
                Done::LostSnapshot(height) => head.snapshots.retain(|listed| listed.height != height),
                Done::Check(step) => step.record(head),
            }
        }
        // Retention would have removed the lost blocks by now.
        if self.setup.retention.blocks > 0 && self.setup.retention.anchor(head, last).is_some() {
            head.check.gap = None;
        }
        let text = Bytes::from(serde_json::to_vec_pretty(head).expect("texts and numbers are valid JSON"));
        if is_resumed
            || rewrites
            || (&head.revoked, &head.moved) != (&old.revoked, &old.moved)
            || head.last_moved != old.last_moved
            || (head.has_former_network, &head.da_network) != (old.has_former_network, &old.da_network)
            || (&head.snapshots, &head.profile, head.first, &head.check.gap)
                != (&old.snapshots, &old.profile, old.first, &old.check.gap)
        {
            archive.put(HEAD_COPY, text.clone()).await?;
        }
        if is_resumed || *head != old {
            archive.put(HEAD, text).await?;
        }
        Ok(upload)
    }

    /// Finds the position after another leader, a restart or a failure. Refuses an archive with other blocks.
    async fn resume(
        &self,
        stored: Option<Head>,
        is_deleted: bool,
        owed_from: Option<Height>,
        may_skip: bool,
    ) -> Result<Upload, Error> {
        let archive = &self.setup.archive;
        let genesis = self.reader.genesis();
        let has_head = stored.is_some();
        let head = if has_head { stored } else { unless_lost(archive.head_in(HEAD_COPY).await)? };
        let head = head.map(|head| head.of(genesis)).transpose()?;
        let newest = unless_lost(archive.run_in(NEWEST).await)?;
        let lost_head = !has_head && head.is_some();
        let last =
            newest.as_ref().and_then(|run| run.header(run.end().previous())).map(|last| last.signed.header);
        let highest = head.iter().map(|head| head.last).chain(last.iter().map(|last| last.height)).max();
        if let Some(highest) = highest.filter(|highest| *highest > self.reader.tip().height) {
            return Err(Error::Ahead(highest));
        }
        if let Some(last) = last
            && self.reader.hash(last.height)?.is_some_and(|own| own != last.hash())
        {
            return Err(Error::Fork(last.height));
        }
        let (mut head, open) = match head {
            Some(mut head) => {
                let open = match newest.filter(|run| run.first() > head.sealed) {
                    // The copy may be hours old. The check that follows a lost head reads the runs above it.
                    Some(run) if self.is_valid_run(&run, run.first())? => {
                        if has_head {
                            self.continue_at(run, &mut head).await?
                        } else {
                            run
                        }
                    }
                    _ => Run::new(head.sealed.next()),
                };
                (head, open)
            }
            None => {
                let first = self.reader.pruned().next().max(self.reader.initial_height());
                let mut head =
                    Head { format: FORMAT, genesis: genesis.hash().to_string(), first, ..Head::default() };
                // Both heads may be lost from an archive that still has older blocks. A check then finds them.
                let has_older = !matches!(self.read_run(first.previous(), &head).await?, Found::Lost);
                let owed_from = match owed_from.or(has_older.then(|| self.reader.initial_height())) {
                    Some(from) => Some(from),
                    None => self.wait_for_older(first, may_skip).await?,
                };
                if let Some(from) = owed_from.filter(|from| *from < first) {
                    head.lose(from, first.previous());
                }
                (head, Run::new(first))
            }
        };
        if lost_head {
            warn!("the archive's head.json is missing or damaged: checking all objects");
            head.profile = String::new();
            head.repair_from = is_deleted.then_some(head.first);
            head.check.completed = None;
            head.check.pass = None;
        }
        Ok(Upload { head, open, point: None, has_backlog: false })
    }

    /// Returns the open run of an archive whose head may be older than its `newest` blocks.
    ///
    /// The round that wrote them may have given up blocks, which only its own head records. So the runs between the
    /// two are read before a head lists them.
    async fn continue_at(&self, newest: Run, head: &mut Head) -> Result<Run, Error> {
        let unconfirmed = Head { sealed: newest.first().previous(), ..head.clone() };
        let mut next = head.sealed.next();
        while next < newest.first() {
            match self.read_run(next, &unconfirmed).await? {
                Found::Run(run) => next = run.end(),
                Found::Cold { end } => next = end,
                Found::Lost => break,
            }
        }
        let available = self.reader.pruned().next().max(next).min(newest.first());
        if next < available {
            head.lose(next, available.previous());
        }
        Ok(if available < newest.first() { Run::new(available) } else { newest })
    }

    /// Adds new blocks to the open run, and uploads the runs that they seal.
    async fn append(&self, upload: &mut Upload, executed: Height, may_skip: bool) -> Result<(), Error> {
        let first = self.reader.pruned().next();
        if may_skip && upload.open.end() < first {
            error!(
                from = upload.open.end().0,
                to = first.0 - 1,
                "blocks were pruned before they reached the archive: it begins again after them, with a new snapshot"
            );
            upload.head.lose(upload.open.first(), first.previous());
            upload.open = Run::new(first);
        }
        let next = upload.open.end();
        let mut sealed = 0;
        while sealed < RUNS_PER_ROUND && upload.open.end() <= executed && self.extend(&mut upload.open)? {
            while let Some(run) = upload.open.seal() {
                self.setup.archive.put(&run_name(run.first()), run.encode()).await?;
                sealed += 1;
            }
        }
        if upload.open.end() == next && (next < first || next.0 + MAX_UNSIGNED_TAIL < executed.0) {
            // The wait for another member counts only while the archive can be written.
            self.setup.archive.put(PROBE, Bytes::from_static(b"probe")).await?;
            return Err(Error::Lacks(next));
        }
        upload.has_backlog = sealed >= RUNS_PER_ROUND;
        Ok(())
    }

    /// Adds the next block to a run. Returns `false` if the store lacks its body, signature or public key.
    pub(super) fn extend(&self, run: &mut Run) -> Result<bool, Error> {
        let signed = self.reader.signed_header(run.end(), &self.signer)?;
        let Some(signed) = signed.filter(|signed| !signed.signer.pub_key.is_empty()) else {
            return Ok(false);
        };
        Ok(self.reader.block(run.end())?.map(|block| run.push(signed, block.data().clone())).is_some())
    }

    /// Returns the value for [`Head::revoked`].
    pub(super) fn revoked(&self) -> String {
        Vec::from_iter(self.reader.roster().unwrap_or_default().revoked).join(" ")
    }

    /// Returns the state at the tip, unless a block changes it meanwhile.
    fn restore_point(&self) -> Option<RestorePoint> {
        let point = RestorePoint {
            forced: self.reader.forced(),
            height: self.reader.tip().height,
            pause: self.reader.pause().map(|_| "it was paused before the restore".to_owned()),
        };
        (point.forced == self.reader.forced()).then_some(point)
    }

    async fn upload_profile(&self, head: &mut Head) -> Result<(), Error> {
        let (profile, files) = match (self.setup.profile)() {
            // During a change of the rules, the cluster's profile stays.
            Err(_) if !head.profile.is_empty() => return Ok(()),
            profile => profile.map_err(Error::Profile)?,
        };
        let hash = Hash::of(profile.as_bytes()).to_string();
        if head.profile != hash {
            for file in files {
                self.setup.archive.put(&file_name(Hash::of(&file)), file).await?;
            }
            self.setup.archive.put(PROFILE, profile.into()).await?;
            head.profile = hash;
        }
        Ok(())
    }
}

/// Maps a missing or damaged object to `None`.
pub(super) fn unless_lost<T>(read: Result<T, archive::Error>) -> Result<Option<T>, archive::Error> {
    match read {
        Err(error) if error.is_loss() => Ok(None),
        read => read.map(Some),
    }
}
