//! Exposes every setting as a command-line flag, such as `--node.block_time`, with the aliases
//! `--evnode.node.block_time` and the older `--rollkit.node.block_time`.

use std::sync::LazyLock;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use crate::config::key::Key;
use crate::config::settings::Flags;
use crate::config::table::{self, KEYS};
use crate::config::value::Kind;

/// Additional flag aliases, as pairs of key and alias.
const SHORT: [(&str, &str); 8] = [
    (table::KV_LISTEN.name, "kv-endpoint"),
    (table::RAFT_JOIN.name, "join"),
    (table::RAFT_WITNESS.name, "witness"),
    // The spellings used by ev-node's EVM app.
    (table::EVM_ETH_URL.name, "evm.eth-url"),
    (table::EVM_ENGINE_URL.name, "evm.engine-url"),
    (table::EVM_JWT_SECRET_FILE.name, "evm.jwt-secret-file"),
    (table::EVM_GENESIS_HASH.name, "evm.genesis-hash"),
    (table::EVM_FEE_RECIPIENT.name, "evm.fee-recipient"),
];

/// The flags are built once, because dozens of commands have them.
static FLAGS: LazyLock<Vec<Arg>> = LazyLock::new(|| KEYS.iter().map(arg).collect());

impl Args for Flags {
    fn augment_args(command: Command) -> Command {
        command.args(FLAGS.iter())
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Flags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |key: &'static Key| Some((key.name, matches.get_one::<String>(key.name)?.clone()));
        Ok(Self(KEYS.iter().filter_map(given).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.extend(Self::from_arg_matches(matches)?.0);
        Ok(())
    }
}

fn arg(key: &'static Key) -> Arg {
    let mut aliases = vec![format!("evnode.{}", key.name), format!("rollkit.{}", key.name)];
    let short = SHORT.iter().filter(|(name, _)| *name == key.name);
    aliases.extend(short.map(|(_, short)| (*short).to_owned()));
    let arg = Arg::new(key.name)
        .long(key.name)
        .aliases(aliases)
        .action(ArgAction::Set)
        .overrides_with(key.name)
        .allow_hyphen_values(true)
        .value_name(key.kind.unit())
        .help(help(key))
        .help_heading(
            "Settings (also with the prefix --evnode.; paths are relative to the home; see docs/reference/config.md)",
        )
        .hide_short_help(!key.has_effect());
    // As with Go's flags, `--node.lazy_mode` without a value means `true`.
    if key.kind == Kind::Bool {
        arg.num_args(0..=1).require_equals(true).default_missing_value("true")
    } else {
        arg
    }
}

fn help(key: &Key) -> String {
    let doc = key.doc.trim_end_matches('.');
    let default = match key.default {
        "" => String::new(),
        default => format!(" [default: {default}]"),
    };
    if key.has_effect() {
        format!("{doc}{default}")
    } else {
        format!("{doc}{default} ({})", key.treatment.name())
    }
}
