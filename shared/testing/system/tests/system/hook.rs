//! The hook of coding agents.

pub mod enrollment;
pub mod events;
