//! Opens the pool only with the cluster's consent, so that one node's `eth.private_pool: false` shows nothing.
//!
//! Every node starts with a private pool. A member with that setting opens it while a majority of the voters with an
//! engine reports the setting too. A full node with that setting follows the members to which it forwards.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::Recipient;
use baton_eth_rpc::{Api, SharedVisibility, Visibility};
use baton_messages::cluster::{CompareSettings, MemberSettings};
use baton_ports::backoff::Backoff;
use baton_storage::Reader;
use tracing::{info, warn};

use super::Intake;
use crate::config::{Settings, table};

/// Time between two surveys.
const SURVEY_INTERVAL: Duration = Duration::from_secs(5);

/// First delay after a survey without a verdict. It doubles up to [`SURVEY_INTERVAL`].
const FIRST_RETRY: Duration = Duration::from_millis(250);

/// Timeout of a survey of the members.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(5);

/// The visibility of this node's pool. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct OpenPool {
    /// Whether this node's own setting asks for a public pool.
    pub(super) is_wanted: bool,
    pub(super) visibility: SharedVisibility,
}

impl OpenPool {
    pub(super) fn of(settings: &Settings) -> Self {
        Self { is_wanted: !settings.value(table::ETH_PRIVATE_POOL), visibility: Visibility::Private.into() }
    }

    /// Starts to follow the cluster's verdict. A full node reaches its members through `api`, if it has one.
    pub(super) fn track(&self, intake: &Intake, api: Option<Api>) {
        if !self.is_wanted {
            return;
        }
        let source = match (intake.member_settings.clone(), api) {
            (Some(settings), _) => Source::Voters(settings, intake.reader.clone()),
            (None, Some(api)) => Source::Members(Box::new(api)),
            // A full node with an external client accepts no transaction.
            (None, None) => {
                self.visibility.replace(Visibility::Public);
                return;
            }
        };
        tokio::spawn(follow(source, self.visibility.clone()));
    }
}

/// The nodes that decide.
enum Source {
    Voters(Recipient<CompareSettings>, Reader),
    Members(Box<Api>),
}

impl Source {
    async fn await_verdict(&self) -> Visibility {
        let mut backoff = Backoff::new(FIRST_RETRY, SURVEY_INTERVAL);
        loop {
            if let Some(visibility) = self.survey().await {
                return visibility;
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    async fn survey(&self) -> Option<Visibility> {
        match self {
            Self::Voters(settings, reader) => {
                let replies = settings.send(CompareSettings).timeout(SURVEY_TIMEOUT).await.ok()?;
                verdict(&voters_with_engines(reader), &replies)
            }
            Self::Members(api) => api.visibility_at_member().await,
        }
    }
}

async fn follow(source: Source, shared: SharedVisibility) {
    let mut last = None;
    loop {
        let visibility = source.await_verdict().await;
        shared.replace(visibility);
        if last.replace(visibility) != Some(visibility) {
            match visibility {
                Visibility::Public => info!("the pool is public"),
                Visibility::Private => {
                    warn!(
                        "the pool stays private until a majority of the voters has eth.private_pool: false"
                    );
                }
            }
        }
        tokio::time::sleep(SURVEY_INTERVAL).await;
    }
}

fn voters_with_engines(reader: &Reader) -> Vec<String> {
    let stored = reader.membership();
    let membership = stored.membership();
    let voters = membership.voter_ids().filter_map(|id| membership.get_node(&id));
    voters.filter(|member| !member.witness).map(|member| member.name.clone()).collect()
}

/// Returns the visibility that the voters have chosen, or `None` if too few have replied and none objects.
fn verdict(voters: &[String], replies: &BTreeMap<String, MemberSettings>) -> Option<Visibility> {
    let key = table::ETH_PRIVATE_POOL.name;
    let values: Vec<&String> = voters.iter().filter_map(|name| replies.get(name)?.get(key)).collect();
    let open = values.iter().filter(|value| value.as_str() == "false").count();
    if 2 * open > voters.len() {
        Some(Visibility::Public)
    } else if open < values.len() {
        Some(Visibility::Private)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_of_the_voters_opens_the_pool() {
        let voters = ["a", "b", "c"].map(str::to_owned);
        for (replies, expected) in [
            ("a=false b=true c=true", Some(Visibility::Private)),
            ("a=false b=true", Some(Visibility::Private)),
            ("a=false learner=false", None),
            ("a=false b=false", Some(Visibility::Public)),
            ("a=false b=false c=true", Some(Visibility::Public)),
        ] {
            let reply = |text: &str| {
                let (name, value) = text.split_once('=').unwrap();
                (name.to_owned(), MemberSettings::from([("eth.private_pool".to_owned(), value.to_owned())]))
            };
            assert_eq!(verdict(&voters, &replies.split(' ').map(reply).collect()), expected, "{replies}");
        }
        assert_eq!(verdict(&[], &BTreeMap::new()), None, "a new member knows no voter yet");
    }
}
