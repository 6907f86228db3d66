//! Channels turn chat messages and webhooks into intents, and reply in their threads. A channel is an ordinary API client
//! with its own principal, and a worker for one skill.
//!
//! * [`settings`]: a channel's entry in the project file; [`command`]: what a message selects
//! * `providers`: the format and the signature of each provider
//! * [`Endpoint`], `socket_mode`: receive requests; `inbound`: identifies their senders; `rate`: limits them
//! * `intent`: the intent or signal of a message; `thread`: where it is answered; `votes`: clicks in Slack
//! * `denials`: records the messages that are not submitted; `early_signals`: keeps those that precede their request
//! * `server_paths`: removes the paths of the tools' hosts from replies
//! * `status`: reports progress to the thread; [`Cursors`]: how far it is; [`reply`]: the step that posts results
//! * [`Channel`]: a channel's connections, and how it posts; `text`: removes quotations and disables links
//! * `health`: its problems, for `doctor`; [`Running`]: starts and stops all of this

mod channel;
pub mod command;
mod cursors;
mod denials;
mod early_signals;
mod endpoint;
mod health;
mod inbound;
mod intent;
mod providers;
mod rate;
pub mod reply;
mod running;
mod server_paths;
pub mod settings;
mod socket_mode;
mod status;
mod text;
mod thread;
mod votes;

pub use self::{
    channel::Channel, cursors::Cursors, endpoint::Endpoint, running::Running, votes::Voters,
};

pub const REQUEST_BYTES_MAX: usize = 1024 * 1024;

/// Ends the `channelKey` of a message whose thread outsiders can read.
pub const PUBLIC_SUFFIX: &str = ":public";

/// Replaces [`PUBLIC_SUFFIX`] if the command's result is meant for outsiders.
const PUBLISHED_SUFFIX: &str = ":published";
