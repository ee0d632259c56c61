//! Passes each line's level to journald, so that `journalctl -p warning` finds the warnings.
//!
//! journald gives every line of a service's stderr the same priority, unless the line begins with one, as in `<4>`.
//! It removes that prefix (`sd-daemon(3)`).

use std::io::{self, Write};
use std::os::fd::AsFd;

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// Returns whether stderr leads to journald.
pub(super) fn is_stderr_journal() -> bool {
    std::env::var("JOURNAL_STREAM").is_ok_and(|journal| is_stream(io::stderr(), &journal))
}

/// Returns whether `journal` is the device and inode of `stream`. A child process inherits the variable, although its
/// stderr may lead elsewhere (`systemd.exec(5)`).
fn is_stream(stream: impl AsFd, journal: &str) -> bool {
    rustix::fs::fstat(stream).is_ok_and(|stat| journal == format!("{}:{}", stat.st_dev, stat.st_ino))
}

/// Returns the prefix with a level's syslog priority.
pub(super) fn prefix(level: Level) -> &'static str {
    match level {
        Level::ERROR => "<3>",
        Level::WARN => "<4>",
        Level::INFO => "<6>",
        _ => "<7>",
    }
}

/// The log's destination, which gets priorities if it is journald.
pub(super) struct Destination<M> {
    pub(super) lines: M,
    pub(super) is_journal: bool,
}

impl<'a, M: MakeWriter<'a>> MakeWriter<'a> for Destination<M> {
    type Writer = Prefixed<M::Writer>;

    fn make_writer(&'a self) -> Self::Writer {
        Prefixed { inner: self.lines.make_writer(), prefix: None }
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> Self::Writer {
        Prefixed { inner: self.lines.make_writer(), prefix: self.is_journal.then(|| prefix(*event.level())) }
    }
}

/// The writer of one event, which arrives in one call.
pub(super) struct Prefixed<W> {
    inner: W,
    prefix: Option<&'static str>,
}

impl<W: Write> Write for Prefixed<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let Some(prefix) = self.prefix else { return self.inner.write(event) };
        // journald makes an entry of each line. One write keeps the event whole if the log's buffer is full.
        let mut prefixed = Vec::with_capacity(prefix.len() + event.len());
        for line in event.split_inclusive(|byte| *byte == b'\n') {
            prefixed.extend_from_slice(prefix.as_bytes());
            prefixed.extend_from_slice(line);
        }
        self.inner.write_all(&prefixed)?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use tracing::{debug, error, info, warn};

    use super::*;

    fn logged(is_journal: bool) -> Vec<String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        let destination = Destination { lines: file.reopen().unwrap(), is_journal };
        let logger = tracing_subscriber::fmt().with_max_level(Level::DEBUG).with_writer(destination).finish();
        tracing::subscriber::with_default(logger, || {
            error!("first line\n<6>second line");
            warn!("a warning");
            info!("a change");
            debug!("a detail");
        });
        std::fs::read_to_string(file.path()).unwrap().lines().map(str::to_owned).collect()
    }

    #[test]
    fn only_the_journal_gets_a_priority_on_every_line() {
        let lines = logged(true);
        let prefixes: Vec<_> = lines.iter().map(|line| &line[..3]).collect();
        assert_eq!(prefixes, ["<3>", "<3>", "<4>", "<6>", "<7>"], "{lines:?}");
        let plain = logged(false);
        assert!(!plain[0].starts_with('<') && !plain[2].starts_with('<'), "{plain:?}");
    }

    #[test]
    fn an_inherited_variable_does_not_make_a_file_the_journal() {
        let (journal, other) = (tempfile::tempfile().unwrap(), tempfile::tempfile().unwrap());
        let metadata = journal.metadata().unwrap();
        let variable = format!("{}:{}", metadata.dev(), metadata.ino());
        assert!(is_stream(&journal, &variable));
        assert!(!is_stream(&other, &variable) && !is_stream(&journal, ""));
    }
}
