//! Skill calls. The executor sends a request and a worker replies.

use contracts::{
    canonical::Digest,
    ids::{ActionName, ExecutionId, RunId, SkillKey, SkillVersion, StepId, WorkspaceId},
    subject::SKILL_ROOT,
    time::Timestamp,
};
use serde_json::{Map, Value, json};

use super::parts::{
    self, Header, JSON, Parts, REPLY_TO, headers, inline_schema, message_references,
    optional_header, required_header, security, tag_list, traceparent, tracestate,
};
use crate::components::{reference, with_field};

pub(super) const TAG: (&str, &str) = (
    "skill",
    "Skill calls. A worker, written in any language, replies to each call with one of four messages. A \
     repeated idempotency key refers to the same effect: the worker replies with the cached result of an \
     earlier success, but never with an earlier failure.",
);

const NAME: &str = "skill.call";
const REPLY_CHANNEL: &str = "skill.answer";

const DESCRIPTION: &str = "One attempt of a step, sent to the workers for the entry point `nats:<name>` in the workspace. Calls are \
 load-balanced across the workers in a queue group.";

const INBOX_DESCRIPTION: &str = "The executor's inbox, under `_INBOX_executor.`. Workers do not accept calls with any other reply subject.";

/// The queue group that the worker kit uses.
const QUEUE: &str = "worker";

struct ReplyMessage {
    name: &'static str,
    component: &'static str,
    required_field: &'static str,
    description: &'static str,
    schema: fn() -> Value,
}

static REPLY_MESSAGES: [ReplyMessage; 4] = [
    ReplyMessage {
        name: "skill.answer.output",
        component: "SkillOutput",
        required_field: "output",
        description: "The action succeeded. The output matches the action's output schema.",
        schema: || json!({}),
    },
    ReplyMessage {
        name: "skill.answer.error",
        component: "SkillError",
        required_field: "error",
        description: "The action failed and did not take effect.",
        schema: error_schema,
    },
    ReplyMessage {
        name: "skill.answer.inProgress",
        component: "SkillInProgress",
        required_field: "inProgress",
        description: "Another call with this idempotency key is still in progress. The executor calls again later, which \
         does not count against the retry limit.",
        schema: || json!({ "const": true }),
    },
    ReplyMessage {
        name: "skill.answer.accepted",
        component: "SkillAccepted",
        required_field: "accepted",
        description: "The step will complete asynchronously. Report the result with `controlPlane.execution.step.report` \
         and the call's completion token.",
        schema: accepted_schema,
    },
];

pub(super) fn add(parts: &mut Parts) {
    parts.schemas.define("SkillCall", call_schema());
    parts.add_message(
        NAME,
        json!({
            "name": NAME,
            "title": "Skill call",
            "description": DESCRIPTION,
            "contentType": JSON,
            "headers": headers(call_headers()),
            "payload": reference("SkillCall"),
        }),
    );
    for reply in &REPLY_MESSAGES {
        parts.schemas.define(reply.component, reply.payload());
        parts.add_message(
            reply.name,
            json!({
                "name": reply.name,
                "title": format!("`{}` reply", reply.required_field),
                "description": reply.description,
                "contentType": JSON,
                "payload": reference(reply.component),
            }),
        );
    }
    let address = format!("{SKILL_ROOT}.{{workspace}}.{{name}}");
    let replies = REPLY_MESSAGES.each_ref().map(|reply| reply.name);
    parts.add_channel(NAME, Some(&address), DESCRIPTION, [NAME]);
    parts.add_channel(REPLY_CHANNEL, None, INBOX_DESCRIPTION, replies);
    parts.add_operation(
        NAME,
        json!({
            "action": "receive",
            "channel": parts::reference(&["channels", NAME]),
            "messages": message_references(NAME, &[NAME]),
            "reply": {
                "address": { "location": REPLY_TO, "description": INBOX_DESCRIPTION },
                "channel": parts::reference(&["channels", REPLY_CHANNEL]),
                "messages": message_references(REPLY_CHANNEL, &replies),
            },
            "summary": "Skill call",
            "description": DESCRIPTION,
            "security": security("worker"),
            "tags": tag_list(TAG),
            "bindings": { "nats": { "queue": QUEUE, "bindingVersion": "0.1.0" } },
        }),
    );
}

impl ReplyMessage {
    /// Returns the schema of the reply: an object with its required field and any optional fields.
    fn payload(&self) -> Value {
        let mut properties = Map::from_iter([(self.required_field.to_owned(), (self.schema)())]);
        if matches!(self.required_field, "output" | "error") {
            let native = json!({
                "description": "The tool's result in its own protocol. It is stored and never interpreted.",
            });
            properties.insert("native".to_owned(), native);
        }
        if self.required_field == "error" {
            let milliseconds = |description| json!({ "description": description, "type": "integer", "minimum": 0 });
            let unavailable = json!({
                "description": "The call did not reach the tool. The step waits and is called again, which does not count \
                 against the retry limit.",
                "type": "object",
                "properties": {
                    "retryAfterMs": milliseconds("The minimum delay before the next call, in milliseconds."),
                    "waitMs": milliseconds("The maximum time to wait, in milliseconds, up to 15 minutes. Defaults to the step's timeout."),
                },
            });
            properties.insert("unavailable".to_owned(), unavailable);
        }
        if self.required_field == "output" {
            let keep = json!({
                "description": "Complete the step even if the output deviates from the action's schema.",
                "type": "boolean",
                "default": false,
            });
            properties.insert("keepInvalidOutput".to_owned(), keep);
        }
        json!({
            "description": self.description,
            "type": "object",
            "properties": properties,
            "required": [self.required_field],
            "additionalProperties": false,
        })
    }
}

fn call_schema() -> Value {
    let with_description = |schema, text: &str| with_field(schema, "description", text);
    let attempt = json!({ "type": "integer", "minimum": 1, "maximum": u32::MAX });
    let properties = json!({
        "workspace": inline_schema::<WorkspaceId>(),
        "executionId": inline_schema::<ExecutionId>(),
        "runId": inline_schema::<RunId>(),
        "stepId": inline_schema::<StepId>(),
        "skill": with_description(inline_schema::<SkillKey>(), "The skill key."),
        "version": with_description(inline_schema::<SkillVersion>(), "The skill version."),
        "action": inline_schema::<ActionName>(),
        "attempt": with_description(attempt, "The attempt number. It starts at 1 and continues across runs."),
        "idempotencyKey": with_description(inline_schema::<Digest>(), "The idempotency key, which is the same for every attempt of one effect."),
        "deadline": with_description(inline_schema::<Timestamp>(), "The time at which the executor stops waiting for a reply."),
        "inputs": { "description": "The inputs, which match the action's input schema." },
    });
    let required: Vec<&String> = properties
        .as_object()
        .into_iter()
        .flat_map(|it| it.keys())
        .collect();
    json!({
        "description": DESCRIPTION,
        "type": "object",
        "required": required,
        "properties": properties,
    })
}

fn call_headers() -> Vec<Header> {
    let count = json!({ "type": "string", "pattern": "^[1-9][0-9]*$" });
    vec![
        required_header(
            "Idempotency-Key",
            inline_schema::<Digest>(),
            "The same value as `idempotencyKey` in the payload.",
        ),
        required_header(
            "Cp-Attempt",
            count,
            "The same value as `attempt` in the payload.",
        ),
        required_header(
            "Cp-Execution",
            inline_schema::<ExecutionId>(),
            "The same value as `executionId` in the payload.",
        ),
        required_header(
            "Cp-Step",
            inline_schema::<StepId>(),
            "The same value as `stepId` in the payload.",
        ),
        required_header(
            "Cp-Token",
            inline_schema::<Digest>(),
            "The completion token. It authorizes its holder only to report the result of this step.",
        ),
        optional_header(
            contracts::cancellation::SENT_AT_HEADER,
            json!({ "type": "string", "pattern": "^[0-9]+$" }),
            "The time at which the call was sent, in milliseconds since 1970. The call must start within a second.",
        ),
        optional_header(
            "Cp-Accepts",
            json!({ "type": "string" }),
            "The extensions that the executor supports, separated by commas: `native` for the optional \
             fields of a reply, `chunks` for replies over 1 MiB, `questions` for requests for input.",
        ),
        optional_header(
            "Cp-Reads-Only",
            json!({ "enum": ["true", "false"] }),
            "Whether the signed manifest declares the action as a read.",
        ),
        optional_header(
            contracts::path_bounds::HEADER,
            json!({ "type": "string" }),
            "The folders that rules name for this action, as JSON, so that a worker can check symbolic links.",
        ),
        optional_header(
            "Cp-Requester",
            json!({ "type": "string" }),
            "The requester as JSON: `principal`, `user`, `connectionId`, `session` and `approvedSession`. Calls may \
             share state only if `session` is equal.",
        ),
        traceparent(),
        tracestate(),
    ]
}

fn error_schema() -> Value {
    json!({
        "type": "object",
        "properties": {
            "code": {
                "description": "A stable error code, such as `CARD_DECLINED`. Truncated to 64 characters.",
                "type": "string",
            },
            "message": {
                "description": "A human-readable error message. Truncated to 1000 characters.",
                "type": ["string", "null"],
            },
            "retryable": {
                "description": "Whether a retry of the same call may succeed.",
                "type": "boolean",
                "default": false,
            },
            "mayHaveBeenDone": {
                "description": "Whether the outcome is unknown, meaning that the action may have taken effect. The call is \
                 then retried under the same rules as a call that received no reply.",
                "type": "boolean",
                "default": false,
            },
        },
        "required": ["code"],
    })
}

fn accepted_schema() -> Value {
    json!({
        "type": "object",
        "properties": {
            "expiresAfterMs": {
                "description": "The time allowed for completion, in milliseconds. Defaults to one day. The maximum is 30 days.",
                "type": ["integer", "null"],
                "minimum": 0,
            },
        },
    })
}
