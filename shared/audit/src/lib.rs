//! Reads and checks exports, evidence and checkpoints, with or without a running control plane.
//!
//! * [`recording`]: reads an export or an evidence file
//! * [`evidence`]: compares an evidence file with the events that were signed
//! * [`checkpoint`]: verifies checkpoint signatures
//! * [`verification`]: runs a replay and reports its progress
//! * [`account`]: the audit report of one execution

pub mod account;
pub mod checkpoint;
pub mod evidence;
pub mod recording;
pub mod verification;
