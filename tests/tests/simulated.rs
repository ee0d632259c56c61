//! All tests that run in virtual time.
//!
//! They share one test program, because each program has to link the whole node.

mod actors;
mod catch_up;
mod cluster;
mod engine_faults;
mod evm;
mod following;
mod histories;
mod layering;
mod light;
mod one_node;
mod p2p;
mod proofs;
mod replaced;
mod replaced_parts;
mod rotation_roots;
mod setups;
mod slow_blocks;
mod storage_faults;
mod swap;
mod themed_histories;
mod trace;
mod trust;

/// The same allocator as in the `sim` program.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
