//! Files in a directory or in an S3-compatible bucket. The crate knows nothing about their content.
//!
//! * `settings`: where the storage is; `files`: reading and writing
//! * `directory`, `bucket`: the two kinds of storage; `deadline`: their time limits
//! * `cipher`: checksums and encryption; `secrets`: reads keys and credentials; [`key_source`]: their files and pipes

mod bucket;
mod cipher;
mod deadline;
mod directory;
mod error;
mod files;
pub mod key_source;
mod secrets;
mod settings;

pub use self::{
    cipher::Cipher,
    error::Error,
    files::Storage,
    settings::{Location, Settings},
};
