//! Reads the headers of a message.

use async_nats::{HeaderMap, HeaderName, Message};
use contracts::envelope::is_broker_header;

/// Converts headers to pairs, omitting the broker's own headers.
pub(super) fn header_pairs(headers: Option<&HeaderMap>) -> Vec<(String, String)> {
    connection::headers::header_pairs(headers, is_broker_header)
}

pub(super) fn header<'a>(message: &'a Message, name: &'static str) -> Option<&'a str> {
    let name = HeaderName::from_static(name);
    Some(message.headers.as_ref()?.get(name)?.as_str())
}

pub(super) fn status(message: &Message) -> Option<u16> {
    message.status.map(|status| status.as_u16())
}
