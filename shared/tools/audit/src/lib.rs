//! Reads and checks exports, evidence and checkpoints, with or without a running control plane.
//!
//! * [`recording`]: reads an export, an evidence file or the API
//! * [`remote`]: a workspace's stored events, through the API
//! * [`evidence`]: compares an evidence file with the events that were signed
//! * [`checkpoint`]: verifies checkpoint signatures
//! * [`verification`]: runs a replay and reports its progress
//! * [`account`]: the audit report of one execution
//! * [`secrets`]: what output for people masks
//! * [`report`]: reports for a period
//! * [`forward`], [`event_json`]: events as JSON Lines, for a SIEM

pub mod account;
pub mod checkpoint;
pub mod event_json;
pub mod evidence;
pub mod forward;
pub mod recording;
pub mod remote;
pub mod report;
pub mod secrets;
pub mod verification;
