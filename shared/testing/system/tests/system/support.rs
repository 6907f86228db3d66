//! Fixtures that several areas share.

pub mod agent;
pub mod stage;
pub mod transports;
