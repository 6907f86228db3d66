//! The web console's built files, embedded in the binary. The projector serves them.

/// The contents of `dist`. They are committed, so that building the binary does not require Node.js.
#[derive(rust_embed::Embed)]
#[folder = "dist"]
pub struct Files;
