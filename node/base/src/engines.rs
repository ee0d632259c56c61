//! Values of `engine.kind` that several parts of the node use.

/// The built-in key-value app.
pub const KV: &str = "kv";

/// An engine in a separate process, reached over gRPC.
pub const GRPC: &str = "grpc";
