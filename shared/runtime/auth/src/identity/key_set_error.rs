//! Why the source of a provider's keys cannot be opened.

use std::io;

use super::keys::JwksParseError;

#[derive(Debug, thiserror::Error)]
pub enum KeySetError {
    #[error("cannot read `{path}`")]
    File {
        path: String,
        #[source]
        source: io::Error,
    },
    #[error("`{path}` is not a valid key set")]
    Unreadable {
        path: String,
        #[source]
        source: JwksParseError,
    },
    #[error("invalid URL `{0}`")]
    Url(String),
    #[error(transparent)]
    Client(#[from] outbound::SetupError),
}
