//! Tests of the HTTP server over loopback sockets.

mod grpc;
mod limits;
mod node;
mod page;
mod plain;
mod rotation;
mod services;
