//! Why the storage cannot be used.

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Settings(String),
    #[error("cannot {doing} in the storage `{location}`: {reason}")]
    Request {
        doing: String,
        location: String,
        reason: String,
    },
    #[error("encryption failed")]
    Encryption,
}
