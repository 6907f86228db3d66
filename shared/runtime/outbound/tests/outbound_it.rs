//! Tests of outbound clients against loopback servers.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

#[path = "outbound_it/address.rs"]
mod address;
#[path = "outbound_it/idle.rs"]
mod idle;
#[path = "outbound_it/oauth.rs"]
mod oauth;
#[path = "outbound_it/proxy.rs"]
mod proxy;
#[path = "outbound_it/responses.rs"]
mod responses;
#[path = "outbound_it/server.rs"]
mod server;
#[path = "outbound_it/tls.rs"]
mod tls;
