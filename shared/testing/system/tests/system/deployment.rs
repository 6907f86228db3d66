//! Installing, starting, supervising and observing a control plane.

pub mod cluster_setup;
pub mod demo_runs;
pub mod doctor_checks;
pub mod encryption;
pub mod installing;
pub mod invariants;
pub mod observability;
pub mod operator_mode;
pub mod replica_files;
pub mod self_recovery;
pub mod supervision;
pub mod url_credentials;
