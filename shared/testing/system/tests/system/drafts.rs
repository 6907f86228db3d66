//! Plans that a model drafts.

pub mod authority;
pub mod drafting;
