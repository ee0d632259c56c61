//! `archive.url`, and its rules.

use std::path::PathBuf;
use std::str::FromStr;

use reqwest::Url;

use crate::config::settings::{Settings, contradiction};
use crate::config::{ConfigError, table};

/// The place of an archive. It has no credentials, so it can be shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ArchiveUrl {
    Directory(PathBuf),
    Bucket {
        name: String,
        prefix: String,
    },
    /// A web server, for reading only. The URL ends with a slash.
    Web(Url),
}

impl FromStr for ArchiveUrl {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORMS: &str = "must be s3://BUCKET/PREFIX, https://HOST/PATH, or an absolute directory";
        if text.starts_with('/') {
            return Ok(Self::Directory(text.into()));
        }
        let url = Url::parse(&format!("{}/", text.trim_end_matches('/'))).map_err(|_| FORMS)?;
        if text.contains(['@', '?', '#']) {
            return Err(
                "cannot have a user or a query: credentials belong in archive.access_key_id and its secret",
            );
        }
        match (url.scheme(), url.host_str()) {
            ("file", _) => url.to_file_path().map(Self::Directory).map_err(|()| FORMS),
            ("s3", _) if url.port().is_some() => {
                Err("names a bucket: the server belongs in archive.endpoint")
            }
            ("s3", Some(name)) => Ok(Self::Bucket { name: name.to_owned(), prefix: url.path().to_owned() }),
            ("http" | "https", Some(_)) => Ok(Self::Web(url)),
            _ => Err(FORMS),
        }
    }
}

impl Settings {
    /// Returns the place of the node's archive. A witness has none.
    #[must_use]
    pub fn archive_url(&self) -> Option<ArchiveUrl> {
        self.value(table::ARCHIVE_URL).parse().ok().filter(|_| !self.value(table::RAFT_WITNESS))
    }
}

pub(super) fn check(settings: &Settings) -> Result<(), ConfigError> {
    let Some(text) = settings.non_empty(table::ARCHIVE_URL) else { return Ok(()) };
    let url: ArchiveUrl =
        text.parse().map_err(|rule| settings.setting(table::ARCHIVE_URL).bad_value(rule))?;
    let uploads =
        settings.value(table::NODE_AGGREGATOR) && settings.value(table::NODE_CATCHUP_TIMEOUT).is_zero();
    if uploads && matches!(url, ArchiveUrl::Web(_)) {
        let rule = "a sequencer uploads, which needs s3://BUCKET/PREFIX or a directory";
        return Err(contradiction(settings, table::ARCHIVE_URL, table::NODE_AGGREGATOR, rule));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_a_place_and_never_a_credential() {
        let bucket = |prefix: &str| ArchiveUrl::Bucket { name: "b".to_owned(), prefix: prefix.to_owned() };
        assert_eq!(["s3://b", "S3://b/a/c/"].map(str::parse), [Ok(bucket("/")), Ok(bucket("/a/c/"))]);
        assert_eq!("file:///mnt/a%20b".parse(), Ok(ArchiveUrl::Directory("/mnt/a b".into())));
        assert_eq!("https://h/a".parse(), Ok(ArchiveUrl::Web("https://h/a/".parse().unwrap())));
        for text in [
            "",
            "archive",
            "s3://",
            "s3://h:9000/b",
            "s3://id:se/cret@b",
            "https://h/a?sig=1",
            "gs://b",
            "file://h/a",
        ] {
            assert!(text.parse::<ArchiveUrl>().is_err(), "{text}");
        }
    }
}
