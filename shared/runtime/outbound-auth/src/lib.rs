//! The credentials that `outbound` clients send to servers.
//!
//! * [`oauth`]: obtains and renews access tokens
//! * [`Secrets`]: masks credentials that a server echoes in its responses

mod mask;
pub mod oauth;

pub use self::mask::Secrets;
