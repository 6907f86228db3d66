//! Authenticates callers.
//!
//! * [`principals`]: callers with a token from the principals file or from the API
//! * [`identity`]: callers with a token from an OpenID Connect provider, and browser sign-in
//! * [`resource`]: the URLs of MCP endpoints, as the audience of a token
//! * [`relayed_click`]: a click in Slack that a channel has verified
//! * [`cookie`], [`seal`]: session cookies and their encryption
//! * [`secret`]: a string that is never logged; [`watched`]: files that are reloaded when they change

pub mod cookie;
pub mod identity;
pub mod principals;
pub mod relayed_click;
pub mod resource;
pub mod seal;
pub mod secret;
pub mod watched;
