//! Outbound HTTP. Every client in the product is built here, so all of them handle proxies, certificates, private
//! addresses and errors in the same way.
//!
//! * [`Options`]: builds a client; [`Tls`]: its certificates; [`proxy`]: the proxy variables
//! * [`address`]: the guard against private addresses
//! * [`cause`], [`retry_after`]: why a request failed, and when to retry it
//! * [`secret`]: secrets in files and variables
//!
//! By design, clients follow no redirect to another host, and do not retry, because only the caller knows whether a
//! retry is safe.

pub mod address;
mod client;
mod failure;
pub mod proxy;
pub mod secret;
mod tls;

pub use self::{
    client::{Options, SetupError},
    failure::{cause, retry_after, root_cause},
    tls::Tls,
};
