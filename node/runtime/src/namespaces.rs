//! Prevents accidental changes to a chain's DA namespaces.
//!
//! A sequencer can start with different namespaces by accident, for example because a flag was forgotten. It
//! then posts without errors. But every full node stalls, because full nodes read only their configured
//! namespaces. So only `baton da move` may change the namespaces.

pub mod signpost;

use baton_base::exit::ExitError;
use baton_messages::types::Height;
use baton_storage::{Namespaces, Store};

use crate::config::{Settings, table};

/// A configured namespace differs from the namespace that holds the chain.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{key} is {now:?}, but the blocks up to {on_da} are on DA in {before:?}, where full nodes read: set it back to \
     {before:?}, or run `baton da move` on every stopped node to move the chain"
)]
struct Moved {
    key: &'static str,
    before: String,
    now: String,
    on_da: Height,
}

/// The kind of node. Unlike a sequencer, a full node may omit the namespace of forced transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Posts blocks and includes forced transactions.
    Sequencer,
    /// Reads blocks. It may follow a chain without verifying forced inclusion
    /// (`docs/concepts/forced-inclusion.md`).
    FullNode,
}

/// Compares the configured namespaces with those in the store. If the configured namespaces are allowed,
/// saves them in the store.
///
/// # Errors
///
/// Returns an error if a namespace has changed although blocks are already on DA, or if the store fails.
pub async fn check(store: &Store, role: Role, now: Namespaces) -> Result<(), ExitError> {
    let before = store.namespaces()?;
    let now = with_forced(role, now, before.as_ref());
    if before.as_ref() == Some(&now) {
        return Ok(());
    }
    let (reader, progress) = (store.reader(), store.reader().da_progress());
    if let Some(before) = before {
        check_unchanged(&before, &now, progress.headers.max(progress.included), reader.initial_height())?;
    }
    Ok(store.use_namespaces(&now).await?)
}

fn with_forced(role: Role, mut now: Namespaces, before: Option<&Namespaces>) -> Namespaces {
    if role == Role::FullNode && now.forced.is_none() {
        now.forced = before.and_then(|before| before.forced.clone());
    }
    now
}

/// Refuses a change of namespace if any block is already on DA.
fn check_unchanged(
    before: &Namespaces,
    now: &Namespaces,
    on_da: Height,
    first: Height,
) -> Result<(), ExitError> {
    let refusal = refusal(before, now, on_da).filter(|_| on_da >= first);
    refusal.map_or(Ok(()), |refusal| Err(ExitError::config(refusal)))
}

fn refusal(before: &Namespaces, now: &Namespaces, on_da: Height) -> Option<Moved> {
    let forced = |namespaces: &Namespaces| namespaces.forced.clone().unwrap_or_default();
    let settings = [
        (table::DA_NAMESPACE.name, before.header.clone(), now.header.clone()),
        (table::DA_DATA_NAMESPACE.name, before.data.clone(), now.data.clone()),
        (table::DA_FORCED_INCLUSION_NAMESPACE.name, forced(before), forced(now)),
    ];
    // Enabling forced inclusion does not count as a change.
    let differs = |(_, before, now): &(&str, String, String)| before != now && !before.is_empty();
    let (key, before, now) = settings.into_iter().find(differs)?;
    Some(Moved { key, before, now, on_da })
}

/// Returns the namespaces in the settings.
#[must_use]
pub fn configured(settings: &Settings) -> Namespaces {
    let header = settings.value(table::DA_NAMESPACE);
    Namespaces {
        data: settings.non_empty(table::DA_DATA_NAMESPACE).unwrap_or_else(|| header.clone()),
        header,
        forced: settings.non_empty(table::DA_FORCED_INCLUSION_NAMESPACE),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn namespaces(header: &str, forced: Option<&str>) -> Namespaces {
        Namespaces { header: header.to_owned(), data: "d".to_owned(), forced: forced.map(str::to_owned) }
    }

    #[test]
    fn a_changed_namespace_is_refused_with_both_values_and_a_remedy() {
        let refused =
            refusal(&namespaces("t", None), &namespaces("\"t\"", None), Height(9)).expect("refused");
        let (before, now) = ("t".to_owned(), "\"t\"".to_owned());
        assert_eq!(refused, Moved { key: "da.namespace", before, now, on_da: Height(9) });
        assert!(refused.to_string().contains("baton da move"), "{refused}");
    }

    #[test]
    fn the_forced_namespace_can_be_set_but_not_changed_or_unset() {
        let [none, one, other] = [None, Some("f"), Some("g")].map(|forced| namespaces("t", forced));
        assert_eq!(refusal(&none, &one, Height(9)), None);
        for now in [&none, &other] {
            let refused = refusal(&one, now, Height(9)).expect("refused");
            assert_eq!(refused.key, "da.forced_inclusion_namespace");
        }
    }
}
