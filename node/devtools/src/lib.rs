//! Development tools: [`dev_da`] is a DA server, [`devnet`] runs a local network, and [`load`] is a load
//! generator.

#![warn(unreachable_pub)]

pub mod dev_da;
pub mod devnet;
pub mod load;
