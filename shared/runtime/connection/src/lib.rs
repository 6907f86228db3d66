//! A connection to a NATS broker, shared by `journal`, the worker kit and the API client's NATS transport.
//!
//! This crate deliberately defines no subjects and performs no JetStream operations.
//!
//! * [`Options`], [`BrokerUrl`]: the address and credentials; [`Connection`]: the connection and its state
//! * [`startup`], [`version`]: whether a broker is supported
//! * [`request`], [`headers`]: request-reply; [`Unavailable`]: a request with an unknown outcome
//! * [`call_error`]: why a request to the broker itself failed; [`access`]: the user's permissions

pub mod access;
pub mod call_error;
pub mod headers;
mod login;
mod options;
pub mod request;
pub mod startup;
mod state;
mod unavailable;
mod url;
pub mod version;

pub use self::{
    login::{authenticated, log_in},
    options::{BrokerTls, Options, is_jwt_credentials},
    state::{Connection, Reconnections},
    unavailable::Unavailable,
    url::BrokerUrl,
};
