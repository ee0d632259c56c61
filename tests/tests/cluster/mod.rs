//! Tests of whole clusters in virtual time.

mod basics;
mod borrowed;
mod censored;
mod chaos;
mod da;
mod damage;
mod failover;
mod forced;
mod found;
mod gossip;
mod handoff;
mod hints;
mod leaving;
mod log;
mod membership;
mod pause;
mod recovery;
mod reviewed;
mod settings;
mod snapshots;
mod transactions;
mod wire;
