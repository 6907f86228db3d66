//! Skill manifests: their canonical bytes, their signatures, and all checks that run before a skill is accepted.
//!
//! The crate is pure: the trust document and the current time are arguments. By design, it does not contain the
//! catalog of installed skills (a fold in `domain`), cannot fetch keys or schemas, and cannot sign with RSA. RSA
//! keys are kept in key stores, so this crate only verifies their signatures.
//!
//! * [`canonical`]: the bytes that a publisher signs
//! * [`key`]: parses and encodes keys
//! * [`signature`]: creates and verifies signatures; [`publisher`]: whose key it is
//! * [`entry_point`]: the addresses at which skills are called
//! * [`mod@verify`]: runs all checks and reports all findings at once
//! * [`manifest_error`]: the findings and their codes
//! * [`mod@review`]: authoring errors that block the installation of a new manifest
//! * [`shape`]: the fields and items that a schema describes
//! * [`meaning`]: what an input means; [`words`]: the words of names and descriptions

pub mod canonical;
pub mod entry_point;
pub mod key;
pub mod manifest_error;
pub mod meaning;
pub mod publisher;
pub mod review;
pub mod shape;
pub mod signature;
pub mod verify;
pub mod words;
