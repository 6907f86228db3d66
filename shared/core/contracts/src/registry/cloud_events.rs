//! Intents submitted as `CloudEvents`, an alternative way to call `intent.submit`.

use super::OperationName;
use crate::problem::Code;

/// The path to which events are posted.
pub const PATH: &str = "/v1/events";

/// The media type of a single event encoded as a JSON object.
pub const STRUCTURED: &str = "application/cloudevents+json";

/// The media type of a batch of events encoded as a JSON array.
pub const BATCH: &str = "application/cloudevents-batch+json";

/// The maximum number of events in a batch, sized for what a producer collects in a short interval. The body size
/// limit alone would allow several thousand.
pub const BATCH_MAX: usize = 256;

/// The maximum lengths of `id` and `source`. Both exceed what producers use in practice.
pub const ID_CHARS_MAX: usize = 255;
pub const SOURCE_CHARS_MAX: usize = 1024;

/// The operation that an event invokes. Its key is the event type.
pub const OPERATION: OperationName = OperationName::IntentSubmit;

/// Returns the errors that this endpoint can return.
pub fn errors() -> impl Iterator<Item = Code> {
    let operation = OPERATION.entry().all_errors();
    operation.chain([Code::BatchIncomplete])
}
