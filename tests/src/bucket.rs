//! An object store in memory. It can be away, and a write that has failed can still land later.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use baton_actors::retention::archive::{Archive, HEAD, Head, NEWEST};
use baton_actors::retention::archiver::{Metrics, Retention, Setup};
use baton_ports::archive::{ColdObject, Objects};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use parking_lot::{Mutex, MutexGuard};

/// The objects and the faults of a [`Bucket`].
#[derive(Debug, Default)]
pub struct Contents {
    pub objects: BTreeMap<String, Bytes>,
    /// Whether requests get no reply.
    pub hangs: bool,
    /// Whether requests fail.
    pub fails: bool,
    /// The contents that a fault has written.
    pub(crate) damage: BTreeSet<Bytes>,
    /// The number of writes that succeed before one is delayed.
    pub delays_after: Option<u64>,
    delayed: Vec<(String, Bytes)>,
    /// The objects in cold storage, until they are written again.
    pub cold: BTreeSet<String>,
    /// The number of versions of each object, if the bucket keeps them.
    pub versions: Option<BTreeMap<String, u64>>,
}

/// The archive of a simulated chain. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Bucket(Arc<Mutex<Contents>>);

impl Bucket {
    pub fn lock(&self) -> MutexGuard<'_, Contents> {
        self.0.lock()
    }

    #[must_use]
    pub fn archive(&self) -> Archive {
        Archive(Arc::new(self.clone()))
    }

    /// Returns the head, or an empty one if it is lost.
    #[must_use]
    pub fn head(&self) -> Head {
        self.lock().objects.get(HEAD).and_then(|text| serde_json::from_slice(text).ok()).unwrap_or_default()
    }

    /// Returns the set-up of members that upload every snapshot, and blocks twice a second.
    #[must_use]
    pub fn setup(&self, retention: Retention) -> Setup {
        Setup {
            archive: self.archive(),
            interval: Duration::from_millis(500),
            idle_interval: Duration::from_secs(15),
            snapshot_interval: Duration::ZERO,
            check_interval: Duration::from_secs(3_600),
            check_rate: 4 << 20,
            retention,
            profile: Arc::new(|| Ok(("{}".to_owned(), vec![]))),
            moved: Arc::new(Vec::new),
            metrics: Metrics::default(),
        }
    }

    /// Applies the delayed writes.
    ///
    /// # Panics
    ///
    /// Panics if one changes a sealed run.
    pub fn land(&self) {
        let contents = &mut *self.lock();
        for (name, content) in contents.delayed.drain(..) {
            let before = contents.objects.insert(name.clone(), content.clone());
            assert!(
                !name.starts_with("blocks/")
                    || name == NEWEST
                    || before.is_none_or(|it| it == content || contents.damage.contains(&it)),
                "{name}"
            );
        }
    }

    async fn round_trip(&self) -> io::Result<()> {
        tokio::time::sleep(Duration::from_millis(15)).await;
        if self.lock().hangs {
            std::future::pending::<()>().await;
        }
        if self.lock().fails { Err(io::ErrorKind::ConnectionReset.into()) } else { Ok(()) }
    }
}

#[async_trait]
impl Objects for Bucket {
    async fn get(&self, name: &str, max_bytes: usize) -> io::Result<Option<Bytes>> {
        self.round_trip().await?;
        let Some(object) = self.lock().objects.get(name).cloned() else { return Ok(None) };
        if self.lock().cold.contains(name) {
            return Err(io::Error::other(ColdObject));
        }
        if object.len() > max_bytes { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(Some(object)) }
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.round_trip().await?;
        let contents = &mut *self.lock();
        if contents.delays_after.take_if(|left| *left == 0).is_some() {
            contents.delayed.push((name.to_owned(), content));
            return Err(io::ErrorKind::TimedOut.into());
        }
        contents.delays_after = contents.delays_after.map(|left| left - 1);
        contents.objects.insert(name.to_owned(), content);
        contents.cold.remove(name);
        if let Some(versions) = &mut contents.versions {
            *versions.entry(name.to_owned()).or_default() += 1;
        }
        Ok(())
    }

    fn keeps_versions(&self) -> bool {
        self.lock().versions.is_some()
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.round_trip().await?;
        self.lock().objects.remove(name);
        Ok(())
    }

    fn list(&self, folder: &str) -> BoxStream<'static, io::Result<String>> {
        let names: Vec<_> =
            self.lock().objects.keys().filter(|name| name.starts_with(folder)).cloned().map(Ok).collect();
        futures::stream::iter(names).boxed()
    }
}
