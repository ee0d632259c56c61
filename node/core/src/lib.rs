//! Re-exports the node's wiring, runtime and tools under one name.

pub use baton_runtime::{app, config, namespaces, place, profile, record, run, start, this_thread, version};
pub use baton_tools::{
    backup, chain_tool, check, doctor, import, init, keys, metrics_reference, plan, recover, signer_service,
    store_tool, tls_tool,
};
pub use baton_wiring::{catch_up, disk, following, wiring, witness};
