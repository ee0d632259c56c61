//! Everything that runs in virtual time. One program: each links the whole node.

mod actors;
mod catch_up;
mod cluster;
mod engine_faults;
mod evm;
mod following;
mod histories;
mod light;
mod one_node;
mod p2p;
mod replaced;
mod storage_faults;
mod swap;
mod trace;
mod trust;

/// As in the program `sim`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
