//! Tests of whole clusters in virtual time.

mod basics;
mod censorship;
mod chaos;
mod corner_cases;
mod da;
mod damage;
mod failover;
mod forced;
mod gossip;
mod handoff;
mod hints;
mod log;
mod membership;
mod pause;
mod recovery;
mod regressions;
mod removal;
mod settings;
mod snapshots;
mod transactions;
mod upstream_bugs;
mod wire;
