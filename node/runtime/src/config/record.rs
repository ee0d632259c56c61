//! Settings of the vote record, the third vote of a cluster with two machines.

use std::path::Path;

use crate::config::key::TypedKey;
use crate::config::settings::{Settings, contradiction};
use crate::config::{ConfigError, cluster, table, text};
use crate::record::{self, EtcdTls, Location, LocationError};

/// Pairs of a setting and another one that it needs.
const NEEDS: [(TypedKey<String>, TypedKey<String>); 5] = [
    (table::RAFT_RECORD_URL, table::RAFT_RAFT_ADDR),
    (table::RAFT_RECORD_CONTEXT, table::RAFT_RECORD_KUBECONFIG),
    (table::RAFT_RECORD_CERT, table::RAFT_RECORD_KEY),
    (table::RAFT_RECORD_KEY, table::RAFT_RECORD_CERT),
    (table::RAFT_RECORD_CERT, table::RAFT_RECORD_CA),
];

fn location(s: &Settings) -> Result<Option<Location>, LocationError> {
    s.non_empty(table::RAFT_RECORD_URL).map(|url| text::tidy(&url).parse()).transpose()
}

/// Checks the settings. The credentials of both stores may be set at once, for a move from one to the other.
pub(super) fn check(s: &Settings) -> Result<(), ConfigError> {
    let url = table::RAFT_RECORD_URL;
    if location(s).map_err(|rule| s.setting(url).bad_value(&rule.to_string()))?.is_some() {
        if !cluster::is_wanted(s) {
            let rule = "only a cluster member uses a vote record: set raft.enable";
            return Err(contradiction(s, url, table::RAFT_ENABLE, rule));
        }
        if s.value(table::RAFT_WITNESS) {
            let rule =
                "a vote record takes the place of a witness: set it on the two members that have a key";
            return Err(contradiction(s, url, table::RAFT_WITNESS, rule));
        }
    }
    match NEEDS
        .into_iter()
        .find(|(key, needed)| s.non_empty(*key).is_some() && s.non_empty(*needed).is_none())
    {
        Some((key, needed)) => Err(contradiction(s, key, needed, "the first needs the second")),
        None => Ok(()),
    }
}

/// Builds the typed settings. Call [`check`] first.
pub(super) fn typed(s: &Settings, home: &Path) -> record::Settings {
    let file = |key| s.non_empty(key).map(|path| home.join(text::path(&path)));
    let identity = file(table::RAFT_RECORD_CERT).zip(file(table::RAFT_RECORD_KEY));
    record::Settings {
        location: location(s).unwrap_or_default(),
        kubeconfig: file(table::RAFT_RECORD_KUBECONFIG),
        context: s.non_empty(table::RAFT_RECORD_CONTEXT),
        etcd_tls: file(table::RAFT_RECORD_CA).map(|ca| EtcdTls { ca, identity }),
    }
}

#[cfg(test)]
mod tests {
    use baton_ports::vote_store::VoteStores;

    use super::*;
    use crate::config::{Config, Env, Flags};

    const ETCD: (&str, &str) = ("raft.record.url", "etcd://10.0.0.3:2379/baton");

    fn load(given: &[(&'static str, &str)]) -> Result<record::Settings, ConfigError> {
        let member = [
            ("node.aggregator", "true"),
            ("raft.enable", "true"),
            ("raft.node_id", "a"),
            ("raft.raft_addr", "127.0.0.1:5001"),
            ("raft.tls.insecure_loopback", "true"),
        ];
        let flags =
            Flags(member.iter().chain(given).map(|(key, value)| (*key, (*value).to_owned())).collect());
        Config::without_file(Path::new("/h"), &flags, &Env::default()).map(|(config, _)| config.raft.record)
    }

    #[test]
    fn etcd_without_tls_is_refused_outside_loopback() {
        assert_eq!(load(&[]), Ok(record::Settings::default()));
        for (url, is_accepted) in [
            (ETCD.1, false),
            ("etcd://127.0.0.1:2379,etcd.example:2379/baton", false),
            ("etcd://127.0.0.1:2379,[::1]:2379,localhost:2379/baton", true),
        ] {
            assert_eq!(load(&[(ETCD.0, url)]).unwrap().check().is_ok(), is_accepted, "{url}");
            assert_eq!(load(&[]).unwrap().open(url).is_ok(), is_accepted, "{url} from the membership");
        }
        assert!(load(&[ETCD]).unwrap().check().unwrap_err().to_string().contains("raft.record.ca"));
        let secured = load(&[ETCD, ("raft.record.ca", "config/etcd.pem")]).unwrap();
        assert!(secured.open(ETCD.1).is_ok());
        assert_eq!(secured.etcd_tls, Some(EtcdTls { ca: "/h/config/etcd.pem".into(), identity: None }));
    }

    #[test]
    fn incomplete_settings_are_refused_by_key() {
        for (given, missing) in [
            (vec![ETCD, ("raft.enable", "false")], "raft.enable"),
            (vec![ETCD, ("raft.raft_addr", "")], "raft.raft_addr"),
            (vec![ETCD, ("raft.witness", "true"), ("raft.join", "127.0.0.1:1")], "raft.witness"),
            (vec![("raft.record.context", "c")], "raft.record.kubeconfig"),
            (vec![("raft.record.key", "k")], "raft.record.cert"),
            (vec![("raft.record.cert", "c"), ("raft.record.key", "k")], "raft.record.ca"),
        ] {
            let refused = load(&given).unwrap_err();
            assert!(
                matches!(&refused, ConfigError::Contradiction { other, .. } if other.key == missing),
                "{refused}"
            );
        }
    }

    #[test]
    fn an_error_shows_the_url_but_no_password() {
        assert!(load(&[ETCD, ("raft.enable", "false")]).unwrap_err().to_string().contains(ETCD.1));
        let refused = load(&[("raft.record.url", "etcd://root:s3cret@h:1/k")]).unwrap_err().to_string();
        assert!(refused.contains("password") && !refused.contains("s3cret"), "{refused}");
    }
}
