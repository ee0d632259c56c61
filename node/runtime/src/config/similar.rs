//! Suggests the key that an unknown one may stand for.

use super::table::KEYS;

/// Returns `: did you mean KEY?` for a misspelt key or variable, or an empty text. `more` has further keys.
#[must_use]
pub fn hint(unknown: &str, more: &[&str]) -> String {
    let is_variable = unknown.starts_with("BATON_");
    let settings = KEYS.iter().map(|key| if is_variable { key.env() } else { key.name.to_owned() });
    let known: Vec<String> = settings.chain(more.iter().map(|name| (*name).to_owned())).collect();
    let distance =
        |name: &&String| strsim::damerau_levenshtein(&unknown.to_lowercase(), &name.to_lowercase());
    // Longer texts would only cost time.
    let candidates = known.iter().filter(|name| name.len().abs_diff(unknown.len()) <= 2);
    let misspelt = candidates.min_by_key(distance).filter(|name| distance(name) <= 2.min(unknown.len() / 4));
    let last_part = |name: &str| name.rsplit('.').next().unwrap_or_default().to_owned();
    let meant: Vec<&str> = match misspelt {
        Some(name) => vec![name],
        // The key may be right, and its section wrong.
        None => {
            known.iter().filter(|name| last_part(name) == last_part(unknown)).map(String::as_str).collect()
        }
    };
    if meant.is_empty() { String::new() } else { format!(": did you mean {}?", meant.join(" or ")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_and_a_wrong_section_get_a_suggestion() {
        for (unknown, meant) in [
            ("node.blocktime", ": did you mean node.block_time?"),
            ("raft.heartbaet_timeout", ": did you mean raft.heartbeat_timeout?"),
            ("block_time", ": did you mean node.block_time or da.block_time?"),
            ("BATON_NODE_BLOCK_TMIE", ": did you mean BATON_NODE_BLOCK_TIME?"),
            ("host", ": did you mean hosts?"),
            ("colour", ""),
        ] {
            assert_eq!(hint(unknown, &["hosts"]), meant);
        }
    }
}
