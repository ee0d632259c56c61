//! Settings of the control API.

use std::path::{Path, PathBuf};

use baton_transport::cluster::tls::Files;

use crate::config::key::TypedKey;
use crate::config::settings::{Settings, contradiction};
use crate::config::text::{self, bindable};
use crate::config::{ConfigError, table};

/// The listener of the control API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Control {
    /// `host:port` to bind.
    pub address: String,
    /// The file that assigns roles to certificates.
    pub access: PathBuf,
    pub tls: Files,
    /// Maximum number of mutations per minute and certificate.
    pub rate_limit: u32,
}

impl Control {
    /// Reads the settings. Returns `None` if the control API is off.
    ///
    /// # Errors
    ///
    /// Returns an error if a certificate file is not set, or if the node is a full or light node.
    pub(crate) fn of(s: &Settings, home: &Path) -> Result<Option<Self>, ConfigError> {
        let Some(address) = s.non_empty(table::CONTROL_ADDRESS) else { return Ok(None) };
        if !s.value(table::NODE_AGGREGATOR) {
            let rule = "a full or light node accepts no commands: unset control.address";
            return Err(contradiction(s, table::CONTROL_ADDRESS, table::NODE_AGGREGATOR, rule));
        }
        let path = |text: String| home.join(text::path(&text));
        let file = |own: TypedKey<String>, cluster| {
            let rule = "the control API needs certificates: set control.tls.ca, control.tls.cert and control.tls.key, or \
                        the same settings in raft.tls";
            let set = s.non_empty(own).or_else(|| s.non_empty(cluster));
            set.map(path).ok_or_else(|| contradiction(s, table::CONTROL_ADDRESS, own, rule))
        };
        Ok(Some(Self {
            address: bindable(address),
            access: path(s.value(table::CONTROL_ACCESS)),
            tls: Files {
                ca: file(table::CONTROL_TLS_CA, table::RAFT_TLS_CA)?,
                cert: file(table::CONTROL_TLS_CERT, table::RAFT_TLS_CERT)?,
                key: file(table::CONTROL_TLS_KEY, table::RAFT_TLS_KEY)?,
            },
            rate_limit: u32::try_from(s.value(table::CONTROL_RATE_LIMIT)).unwrap_or(u32::MAX),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Env, Flags};

    fn control(flags: &[(&'static str, &str)]) -> Result<Option<Control>, ConfigError> {
        let flags = Flags(flags.iter().map(|(name, value)| (*name, (*value).to_owned())).collect());
        Control::of(&Settings::gather(None, &flags, &Env::default()).unwrap(), Path::new("/h"))
    }

    #[test]
    fn the_api_is_off_by_default_and_never_without_tls() {
        let on = [("control.address", "127.0.0.1:1"), ("node.aggregator", "true")];
        assert_eq!(control(&[]).unwrap(), None);
        assert!(control(&on).unwrap_err().to_string().contains("control.tls.ca"));
        let files =
            [("raft.tls.ca", "a"), ("raft.tls.cert", "b"), ("raft.tls.key", "c"), ("control.tls.ca", "d")];
        let tls = control(&[&on[..], &files].concat()).unwrap().unwrap().tls;
        assert_eq!(tls, Files { ca: "/h/d".into(), cert: "/h/b".into(), key: "/h/c".into() });
        assert!(control(&[&on[..1], &[("node.aggregator", "false")], &files].concat()).is_err());
    }
}
