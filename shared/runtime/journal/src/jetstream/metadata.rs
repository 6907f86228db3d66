//! Parses the numbers in message subjects: event versions and delivery metadata.

use async_nats::Message;
use contracts::time::Timestamp;

/// The metadata in the reply subject of a consumer message:
/// `$JS.ACK.[<domain>.<account>.]<stream>.<consumer>.<delivered>.<stream sequence>.<consumer sequence>.<nanoseconds
/// since 1970>.<pending>…`.
pub(super) struct DeliveryMetadata {
    /// The number of deliveries of this message, including this one.
    pub delivery_count: u64,
    /// The sequence in the stream.
    pub sequence: u64,
    /// The sequence in the consumer.
    pub consumer_sequence: u64,
    pub stored_at: Timestamp,
    /// The number of messages that the consumer had not yet sent at the time of delivery.
    pub pending: u64,
}

impl DeliveryMetadata {
    pub fn parse(message: &Message) -> Option<Self> {
        const NANOSECONDS_PER_MS: i64 = 1_000_000;
        let reply = message.reply.as_ref()?.strip_prefix("$JS.ACK.")?;
        // Split on bytes, because `str::split` is five times slower for such short tokens.
        let tokens = reply.as_bytes().split(|byte| *byte == b'.');
        let with_domain = tokens.clone().count() >= 9;
        let skipped = if with_domain { 4 } else { 2 };
        let mut tokens = tokens.skip(skipped);
        let mut number = || parse_decimal(tokens.next()?);
        let times = number()?;
        let sequence = number()?;
        let consumed = number()?;
        let nanoseconds = i64::try_from(number()?).ok()?;
        Some(Self {
            delivery_count: times,
            sequence,
            consumer_sequence: consumed,
            stored_at: Timestamp::from_millis(nanoseconds.div_euclid(NANOSECONDS_PER_MS)),
            pending: number()?,
        })
    }
}

/// Parses the version from an event subject, including for unknown event types.
pub(super) fn version_of(subject: &str) -> Option<u64> {
    parse_decimal(subject.as_bytes().split(|byte| *byte == b'.').nth(5)?)
}

/// Parses a subject token as a decimal number.
pub(super) fn parse_decimal(token: &[u8]) -> Option<u64> {
    let (first, rest) = token.split_first()?;
    let digit = |byte: &u8| byte.is_ascii_digit().then(|| u64::from(byte - b'0'));
    rest.iter().try_fold(digit(first)?, |number, byte| {
        number.checked_mul(10)?.checked_add(digit(byte)?)
    })
}
