//! Tamper evidence for third parties: a Merkle tree over each stream, and signed checkpoints of the roots.
//!
//! A hash chain detects an event that was modified or removed from the middle of a history. It does not detect a
//! history that was truncated, omitted or forged entirely. An auditor who keeps a checkpoint can detect those cases
//! too, because every later log must extend that checkpoint.
//!
//! * [`tree`]: hashes, proofs and proof verification, as defined by RFC 6962
//! * [`checkpoint`]: the size and root of each stream, as a signed note
//! * [`completeness`]: the events that make up the evidence of an execution
//! * [`consistency`]: checks that a later checkpoint is consistent with an earlier one
//!
//! Checkpoints alone cannot detect a split view, where two parties are shown different logs. The parties detect it
//! by comparing their checkpoints.

pub mod checkpoint;
pub mod completeness;
pub mod consistency;
pub mod tree;
