//! Network transports: [`cluster`] connects the members of a Raft cluster, and [`p2p`] connects libp2p peers.
//! [`control`] secures the connections of operators.

#![warn(unreachable_pub)]

pub mod cluster;
pub mod control;
pub mod inquiry;
pub mod p2p;
pub mod validity;
