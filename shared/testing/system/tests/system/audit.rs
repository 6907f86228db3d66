//! Evidence, reports and the access log.

pub mod access_log;
pub mod auditing;
pub mod evidence_export;
pub mod remote_audit;
