//! A chat without threads is not one conversation, so each of its messages is a thread of its own. Its task then affects
//! no other request, and can be erased alone.

use contracts::canonical::Digest;

use crate::providers::Message;

const SEPARATOR: &str = " #";

pub fn of(message: &Message) -> String {
    if message.has_thread {
        return message.thread.clone();
    }
    let id = Digest::of(message.id.as_bytes()).to_string();
    format!("{}{SEPARATOR}{id:.16}", message.thread)
}

/// Returns where the provider expects replies.
pub fn address(thread: &str) -> &str {
    thread.rsplit_once(SEPARATOR).map_or(thread, |it| it.0)
}

pub fn has_one_message(thread: &str) -> bool {
    thread.contains(SEPARATOR)
}
