//! `baton cluster timing`: the members measure, `proposal` derives the settings, and `page` prints both.

mod page;
mod proposal;

use std::collections::BTreeMap;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_base::logging::{note, print};
use baton_messages::cluster::MemberSettings;
use baton_messages::timing::{DURATIONS, TimingError};
use baton_runtime::config::table;
use baton_runtime::config::value::Value;
use baton_web::admin::protocol::{Answer, Command};
use clap::Args;

use self::page::Syntax;
use self::proposal::{BlockSettings, Proposal};
use crate::cli::running::{RunningNodeArgs, ask, unexpected_reply};

/// Arguments of `cluster timing`.
#[derive(Clone, Debug, Args)]
pub(crate) struct TimingArgs {
    /// How long to measure, from 100ms to 30s.
    #[arg(long, value_name = "D", default_value = "10s", value_parser = duration)]
    pub duration: Duration,

    /// Print JSON.
    #[arg(long, conflicts_with = "env")]
    pub json: bool,

    /// Print the settings as environment variables instead of YAML.
    #[arg(long)]
    pub env: bool,

    /// The running node.
    #[command(flatten)]
    pub node: RunningNodeArgs,
}

fn duration(text: &str) -> Result<Duration, String> {
    let duration = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    if DURATIONS.contains(&duration) { Ok(duration) } else { Err(TimingError::Duration.to_string()) }
}

/// Runs `baton cluster timing`.
///
/// # Errors
///
/// Returns an error if the node is unreachable or cannot measure, or if a measurement between voters is missing.
/// In the last case, the partial result is printed first.
pub(crate) async fn run(args: TimingArgs) -> Result<(), ExitError> {
    let TimingArgs { duration, json, env, node } = args;
    let settings = match ask(&node, Command::Settings).await? {
        Answer::Settings(settings) => settings,
        other => return Err(unexpected_reply(&other)),
    };
    note(&format!("measuring for {}", humantime::format_duration(duration)));
    let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let members = match ask(&node, Command::Timing { millis }).await? {
        Answer::Timing(members) => members,
        other => return Err(unexpected_reply(&other)),
    };
    let proposal = Proposal::of(&members, block_settings(&settings));
    print(&match (json, env) {
        (true, _) => page::json(&members, &proposal),
        (false, true) => page::text(&members, &proposal, Syntax::Environment),
        (false, false) => page::text(&members, &proposal, Syntax::Yaml),
    })?;
    if proposal.complete {
        Ok(())
    } else {
        Err(ExitError::retry_later(
            "not all voters were measured, so the proposed times may be too short: repeat when all are \
             connected",
        ))
    }
}

/// Returns the shortest block time and lazy interval of any member.
fn block_settings(members: &BTreeMap<String, MemberSettings>) -> BlockSettings {
    let value = |member: &MemberSettings, name: &str| table::find(name)?.read(member.get(name)?).ok();
    let time = |member: &MemberSettings, name: &str| match value(member, name) {
        Some(Value::Duration(time)) => Some(time),
        _ => None,
    };
    let lazy = members.values().filter(|it| value(it, table::NODE_LAZY_MODE.name) == Some(Value::Bool(true)));
    BlockSettings {
        block_time: members.values().filter_map(|it| time(it, table::NODE_BLOCK_TIME.name)).min(),
        lazy_interval: lazy.filter_map(|it| time(it, table::NODE_LAZY_BLOCK_INTERVAL.name)).min(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_block_settings_of_any_member_count() {
        let member = |block_time: &str, lazy: &str, interval: &str| {
            let keys = ["node.block_time", "node.lazy_mode", "node.lazy_block_interval"].map(str::to_owned);
            keys.into_iter().zip([block_time, lazy, interval].map(str::to_owned)).collect()
        };
        let members = [member("1s", "true", "1m0s"), member("250ms", "false", "2s"), MemberSettings::new()];
        let found = block_settings(&('a'..).map(String::from).zip(members).collect());
        assert_eq!(found.block_time, Some(Duration::from_millis(250)));
        assert_eq!(found.lazy_interval, Some(Duration::from_secs(60)));
    }

    #[test]
    fn a_duration_out_of_range_is_refused() {
        assert_eq!(duration("30s"), Ok(Duration::from_secs(30)));
        for bad in ["99ms", "31s", "0s", "soon", "-1s"] {
            assert!(duration(bad).is_err(), "{bad}");
        }
    }
}
