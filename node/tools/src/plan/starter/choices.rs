//! The decisions that a launch fixes. Each comes from its flag, from a question on the terminal, or from its default.

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use baton_base::exit::ExitError;
use baton_base::logging::note;
use clap::{Args, ValueEnum};

const HEADING: &str = "Fixed by the launch (with --da, a terminal is asked for those that you omit)";

#[derive(Clone, Debug, Args)]
pub(super) struct ChainArgs {
    /// The wallets that get the coins and the fees, change the fees, and replace a stolen key. Several share a Safe.
    #[arg(long, value_name = "0xADDRESS", value_delimiter = ',', help_heading = HEADING)]
    owner: Vec<String>,

    /// The number of owners that must sign [default: a majority].
    #[arg(long, value_name = "N", help_heading = HEADING)]
    threshold: Option<String>,

    /// The number of coins at the start, or `bridge` if a bridge will mint them [default: 1000000].
    #[arg(long, value_name = "COINS|bridge", help_heading = HEADING)]
    supply: Option<String>,

    /// Who may send: `open` has no list, `deny` lets the owners bar accounts, `allow` admits only theirs [default: open].
    #[arg(long, value_name = "open|deny|allow", help_heading = HEADING)]
    senders: Option<String>,

    /// Whether users can force a transaction through DA. Blocks then pause while DA is unreadable [default: no].
    #[arg(long, value_name = "yes|no", help_heading = HEADING)]
    forced_inclusion: Option<String>,

    /// The chain's name.
    #[arg(long, value_name = "NAME", default_value = "my-chain", help_heading = HEADING)]
    pub(super) name: String,

    /// Install Multicall3 and Permit2 from the file of `npm pack @eth-optimism/contracts-bedrock@0.17.3`.
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub(super) standard_contracts: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Supply {
    Coins(u64),
    Bridge,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Senders {
    Open,
    Deny,
    Allow,
}

pub(super) struct Choices {
    /// At least one address.
    pub(super) owners: Vec<String>,
    pub(super) threshold: usize,
    pub(super) supply: Supply,
    pub(super) senders: Senders,
    pub(super) has_forced_inclusion: bool,
}

struct Question<'a> {
    flag: &'a str,
    given: Option<&'a str>,
    text: &'a str,
    default: &'a str,
}

impl Question<'_> {
    /// Returns the parsed answer. A terminal is asked again after a wrong one. No error repeats it, because an
    /// owner's may be a private key.
    fn answer<T>(&self, asks: bool, parse: impl Fn(&str) -> Result<T, String>) -> Result<T, ExitError> {
        let Self { flag, given, text, default } = *self;
        if given.is_some() || !asks {
            return parse(given.unwrap_or(default)).map_err(|why| ExitError::usage(format!("{flag}: {why}")));
        }
        loop {
            note(&if default.is_empty() { text.to_owned() } else { format!("{text} [{default}]") });
            let line = io::stdin().lines().next().and_then(Result::ok);
            let line = line.ok_or_else(|| ExitError::usage(format!("there was no answer: set {flag}")))?;
            match parse(if line.trim().is_empty() { default } else { line.trim() }) {
                Ok(value) => return Ok(value),
                Err(why) => note(&why),
            }
        }
    }
}

impl Choices {
    pub(super) fn gather(args: &ChainArgs, may_ask: bool) -> Result<Self, ExitError> {
        let asks = may_ask && io::stdin().is_terminal() && io::stderr().is_terminal();
        let listed = args.owner.join(",");
        let owners = Question {
            flag: "--owner",
            given: Some(listed.as_str()).filter(|listed| !listed.is_empty()),
            text: "Which wallets own the chain? Several addresses share a Safe.",
            default: "",
        }
        .answer(asks, parse_owners)?;
        let count = owners.len();
        let threshold = Question {
            flag: "--threshold",
            given: args.threshold.as_deref(),
            text: "How many of them must sign?",
            default: &(count / 2 + 1).to_string(),
        }
        .answer(asks && count > 1, |text| {
            let threshold = text.parse::<usize>().ok().filter(|threshold| (1..=count).contains(threshold));
            threshold.ok_or_else(|| format!("write a number from 1 to {count}, the number of owners"))
        })?;
        let supply = Question {
            flag: "--supply",
            given: args.supply.as_deref(),
            text: "How many coins exist at the start? Write `bridge` if a bridge will mint them.",
            default: "1000000",
        }
        .answer(asks, |text| match text.parse::<u64>() {
            Ok(coins @ 1..) => Ok(Supply::Coins(coins)),
            _ if text == "bridge" => Ok(Supply::Bridge),
            _ => Err("write a positive whole number, or `bridge`".to_owned()),
        })?;
        let senders = Question {
            flag: "--senders",
            given: args.senders.as_deref(),
            text: "Who may send? `open`: anyone. `deny`: the owners can bar accounts. `allow`: only accounts that they list.",
            default: "open",
        }
        .answer(asks, |text| Senders::from_str(text, true).map_err(|_| "write open, deny or allow".to_owned()))?;
        let has_forced_inclusion = Question {
            flag: "--forced-inclusion",
            given: args.forced_inclusion.as_deref(),
            text: "May users force transactions through DA? Blocks then pause while DA is unreadable.",
            default: "no",
        }
        .answer(asks, |text| match text {
            "yes" => Ok(true),
            "no" => Ok(false),
            _ => Err("write yes or no".to_owned()),
        })?;
        Ok(Self { owners, threshold, supply, senders, has_forced_inclusion })
    }

    pub(super) const fn has_safe(&self) -> bool {
        self.owners.len() > 1
    }
}

fn parse_owners(text: &str) -> Result<Vec<String>, String> {
    let mut owners = vec![];
    for word in text.split([',', ' ']).filter(|word| !word.is_empty()) {
        let owner = parse_owner(word)?;
        if owners.contains(&owner) {
            return Err(format!("{owner} is listed twice"));
        }
        owners.push(owner);
    }
    if owners.is_empty() { Err("name your wallet's address".to_owned()) } else { Ok(owners) }
}

#[cfg(feature = "evm")]
fn parse_owner(text: &str) -> Result<String, String> {
    let owner = baton_evm_engine::rules::fees::units::parse_address(text);
    // The parser's error would repeat a private key that was given by mistake.
    let owner = owner.map_err(|_| "it must be an address: 0x and 40 hex digits, with a valid checksum")?;
    if owner.is_zero() {
        Err("nobody has the key of the zero address".to_owned())
    } else if baton_evm_engine::rules::genesis::has_public_key(owner) {
        Err("it is a development account, whose key is public: name your own wallet".to_owned())
    } else {
        Ok(owner.to_string())
    }
}

#[cfg(not(feature = "evm"))]
fn parse_owner(_: &str) -> Result<String, String> {
    Err("this build lacks the feature `evm`".to_owned())
}
