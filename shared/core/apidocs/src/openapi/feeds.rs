//! Live feeds: `text/event-stream`.

use contracts::registry::{FEED_ERRORS, Feed, FeedName, Parameter, ParameterLocation};
use serde_json::{Map, Value, json};

use super::parts::{add_method, error_responses, remove_null};
use crate::components::Components;

pub(super) const TAG: &str = "feed";

/// General instructions for reading a feed.
const READING_INSTRUCTIONS: &str = "Each message contains one `CloudEvent` as JSON in `data`, and its `id` is a log position. The `status` \
 attribute is the execution's status after the event; it may be missing while the read model is being built. \
 SSE comments are sent while the feed is idle, on some feeds with an advancing `id`. If the feed closes \
 early, for example because the client is too slow, reconnect with `Last-Event-ID`. No events are skipped or \
 duplicated.";

pub(super) fn add(paths: &mut Map<String, Value>, components: &mut Components) {
    for feed in FeedName::ALL.map(FeedName::entry) {
        let described = describe_feed(feed, components);
        add_method(paths, feed.path, "get", described);
    }
}

fn describe_feed(feed: &Feed, components: &mut Components) -> Value {
    let parameters: Vec<Value> = feed
        .parameters
        .iter()
        .map(|parameter| describe_parameter(parameter, components))
        .collect();
    let stream = json!({
        "description": "A stream of server-sent events.",
        "content": { "text/event-stream": { "schema": { "type": "string" } } },
    });
    let mut responses = Map::from_iter([("200".to_owned(), stream)]);
    if feed.ends {
        let finished = "The execution has finished, and all of its events have been read.";
        responses.insert("204".to_owned(), json!({ "description": finished }));
    }
    responses.extend(error_responses(
        FEED_ERRORS.iter().chain(feed.errors).copied(),
    ));
    json!({
        "operationId": feed.key,
        "tags": [TAG],
        "summary": feed.key,
        "description": format!("{}\n\n{READING_INSTRUCTIONS}", feed.description),
        "parameters": parameters,
        "responses": responses,
        "x-grant": feed.grant.as_str(),
    })
}

fn describe_parameter(parameter: &Parameter, components: &mut Components) -> Value {
    let mut schema = components.inline(parameter.schema());
    remove_null(&mut schema);
    json!({
        "name": parameter.name,
        "in": parameter.location.as_str(),
        "required": parameter.location == ParameterLocation::Path,
        "description": parameter.description,
        "schema": schema,
    })
}
