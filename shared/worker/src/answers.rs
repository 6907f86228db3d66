//! A cache of replies by idempotency key, so that a repeated call does not repeat its effect.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;

use crate::{chunks::INLINE_BYTES_MAX, serve::Limits};

/// Replaces a large reply that has been evicted. The key stays cached, so the effect is not repeated.
const EXPIRED: &str = r#"{"error":{"code":"RESULT_EXPIRED","message":"the call succeeded earlier, but its result was too large to keep","retryable":false,"mayHaveBeenDone":true}}"#;

/// The reply cache, keyed by idempotency key. The oldest replies are evicted first, and in-progress calls are never
/// evicted.
#[derive(Debug)]
pub(crate) struct Answers {
    known: HashMap<String, KeyState>,
    /// The keys of the cached replies, oldest first.
    oldest: VecDeque<String>,
    bytes: usize,
    /// The keys of the large replies, oldest first. They have a separate size limit, so that a few of them cannot
    /// evict all other keys.
    large: VecDeque<String>,
    large_bytes: usize,
    count_max: usize,
    bytes_max: usize,
}

#[derive(Debug)]
enum KeyState {
    InProgress,
    Answered(Bytes),
}

/// What to do with an incoming call: run it, report that it is in progress, or resend the cached reply.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Act,
    SayInProgress,
    Repeat(Bytes),
}

impl Answers {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            known: HashMap::new(),
            oldest: VecDeque::new(),
            bytes: 0,
            large: VecDeque::new(),
            large_bytes: 0,
            count_max: limits.answers_max,
            bytes_max: limits.answers_bytes_max,
        }
    }

    /// Records a call. After [`Next::Act`], the caller must report the outcome with [`Self::succeeded`] or
    /// [`Self::forget`].
    pub(crate) fn begin(&mut self, key: &str) -> Next {
        self.known(key).unwrap_or_else(|| {
            self.known.insert(key.to_owned(), KeyState::InProgress);
            Next::Act
        })
    }

    /// Returns the next action for a repeated call, or `None` if the key is new.
    pub(crate) fn known(&self, key: &str) -> Option<Next> {
        Some(match self.known.get(key)? {
            KeyState::Answered(reply) => Next::Repeat(reply.clone()),
            KeyState::InProgress => Next::SayInProgress,
        })
    }

    /// Records a success, so that every repeated call gets the same reply.
    pub(crate) fn succeeded(&mut self, key: String, reply: Bytes) {
        if reply.len() <= INLINE_BYTES_MAX {
            return self.keep(key, reply);
        }
        self.large_bytes += reply.len();
        self.known.insert(key.clone(), KeyState::Answered(reply));
        self.large.push_back(key);
        while self.large_bytes > self.bytes_max.saturating_mul(2)
            && let Some(oldest) = self.large.pop_front()
        {
            if let Some(KeyState::Answered(reply)) = self.known.remove(&oldest) {
                self.large_bytes -= reply.len();
                self.keep(oldest, Bytes::from_static(EXPIRED.as_bytes()));
            }
        }
    }

    fn keep(&mut self, key: String, reply: Bytes) {
        self.bytes += reply.len();
        self.known.insert(key.clone(), KeyState::Answered(reply));
        self.oldest.push_back(key);
        while self.oldest.len() > self.count_max || self.bytes > self.bytes_max {
            let Some(oldest) = self.oldest.pop_front() else {
                break;
            };
            if let Some(KeyState::Answered(reply)) = self.known.remove(&oldest) {
                self.bytes -= reply.len();
            }
        }
    }

    /// Removes a call that failed or has an unknown outcome, so that a repeated call runs again.
    pub(crate) fn forget(&mut self, key: &str) {
        self.known.remove(key);
    }
}
