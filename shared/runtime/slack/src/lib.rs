//! Slack's formats, for the channels, the notifier and intake. The crate builds and reads messages, and does no I/O.
//!
//! * [`signature`]: verifies that Slack sent a request
//! * [`api`]: calls of the Web API, and their responses
//! * [`routing`]: the channel of each team
//! * [`text`]: keeps users' text from becoming markup, and reads the markup of a message
//! * [`vote`]: the buttons of an approval request, and clicks on them

pub mod api;
pub mod routing;
pub mod signature;
pub mod text;
pub mod vote;

pub fn is_member_id(id: &str) -> bool {
    id.starts_with(['U', 'W'])
        && id
            .chars()
            .all(|it| it.is_ascii_uppercase() || it.is_ascii_digit())
}
