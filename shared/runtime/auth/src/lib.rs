//! Authenticates callers.
//!
//! * [`principals`]: callers with a token from the principals file or from the API
//! * [`identity`]: callers with a token from an OpenID Connect provider, and browser sign-in
//! * [`resource`]: the URLs of MCP endpoints, as the audience of a token
//! * [`slack`]: Slack's signatures
//! * [`cookie`], [`seal`]: session cookies and their encryption
//! * [`secret`]: a string that is never logged; [`watched`]: files that are reloaded when they change

pub mod cookie;
pub mod identity;
pub mod principals;
pub mod resource;
pub mod seal;
pub mod secret;
pub mod slack;
pub mod watched;
