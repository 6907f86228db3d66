//! Skill calls. The executor sends a request and a worker replies.

use contracts::{
    canonical::Digest,
    ids::{ActionName, ExecutionId, RunId, SkillKey, SkillVersion, StepId, WorkspaceId},
    subject::SKILL_ROOT,
    time::Timestamp,
};
use serde_json::{Map, Value, json};

use super::parts::{
    self, Header, JSON, Parts, REPLY_TO, always, headers, messages_of, of, security, sometimes,
    tagged, traceparent, tracestate,
};
use crate::components::reference;

pub(super) const TAG: (&str, &str) = (
    "skill",
    "Skill calls. A worker, written in any language, replies to each call with one of four messages. A \
     repeated idempotency key refers to the same effect: the worker replies with the cached result of an \
     earlier success, but never with an earlier failure.",
);

const NAME: &str = "skill.call";
const ANSWERS: &str = "skill.answer";

const WHAT: &str = "One attempt of a step, sent to the workers for the entry point `nats:<name>` in the workspace. Calls are \
 load-balanced across the workers in a queue group.";

const INBOX: &str = "The executor's inbox, under `_INBOX_executor.`. Workers do not accept calls with any other reply subject.";

/// The queue group that the worker kit uses.
const QUEUE: &str = "worker";

struct Answer {
    name: &'static str,
    component: &'static str,
    member: &'static str,
    what: &'static str,
    schema: fn() -> Value,
}

static ANSWERED: [Answer; 4] = [
    Answer {
        name: "skill.answer.output",
        component: "SkillOutput",
        member: "output",
        what: "The action succeeded. The output matches the action's output schema.",
        schema: || json!({}),
    },
    Answer {
        name: "skill.answer.error",
        component: "SkillError",
        member: "error",
        what: "The action failed and did not take effect.",
        schema: error,
    },
    Answer {
        name: "skill.answer.inProgress",
        component: "SkillInProgress",
        member: "inProgress",
        what: "Another call with this idempotency key is still in progress. The executor calls again later, which \
         does not count against the retry limit.",
        schema: || json!({ "const": true }),
    },
    Answer {
        name: "skill.answer.accepted",
        component: "SkillAccepted",
        member: "accepted",
        what: "The step will complete asynchronously. Report the result with `controlPlane.execution.step.report` \
         and the call's completion token.",
        schema: accepted,
    },
];

pub(super) fn add(parts: &mut Parts) {
    parts.schemas.define("SkillCall", call());
    parts.message(
        NAME,
        json!({
            "name": NAME,
            "title": "Skill call",
            "description": WHAT,
            "contentType": JSON,
            "headers": headers(call_headers()),
            "payload": reference("SkillCall"),
        }),
    );
    for answer in &ANSWERED {
        parts.schemas.define(answer.component, answer.payload());
        parts.message(
            answer.name,
            json!({
                "name": answer.name,
                "title": format!("`{}` reply", answer.member),
                "description": answer.what,
                "contentType": JSON,
                "payload": reference(answer.component),
            }),
        );
    }
    let address = format!("{SKILL_ROOT}.{{workspace}}.{{name}}");
    let answers = ANSWERED.each_ref().map(|answer| answer.name);
    parts.channel(NAME, Some(&address), WHAT, [NAME]);
    parts.channel(ANSWERS, None, INBOX, answers);
    parts.operation(
        NAME,
        json!({
            "action": "receive",
            "channel": parts::reference(&["channels", NAME]),
            "messages": messages_of(NAME, &[NAME]),
            "reply": {
                "address": { "location": REPLY_TO, "description": INBOX },
                "channel": parts::reference(&["channels", ANSWERS]),
                "messages": messages_of(ANSWERS, &answers),
            },
            "summary": "Skill call",
            "description": WHAT,
            "security": security("worker"),
            "tags": tagged(TAG),
            "bindings": { "nats": { "queue": QUEUE, "bindingVersion": "0.1.0" } },
        }),
    );
}

impl Answer {
    /// Returns the schema of the reply: an object with its required field and any optional fields.
    fn payload(&self) -> Value {
        let mut properties = Map::from_iter([(self.member.to_owned(), (self.schema)())]);
        if matches!(self.member, "output" | "error") {
            let native = json!({
                "description": "The tool's result in its own protocol. It is stored and never interpreted.",
            });
            properties.insert("native".to_owned(), native);
        }
        if self.member == "error" {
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
        if self.member == "output" {
            let keep = json!({
                "description": "Complete the step even if the output deviates from the action's schema.",
                "type": "boolean",
                "default": false,
            });
            properties.insert("keepInvalidOutput".to_owned(), keep);
        }
        json!({
            "description": self.what,
            "type": "object",
            "properties": properties,
            "required": [self.member],
            "additionalProperties": false,
        })
    }
}

fn call() -> Value {
    let said = |mut schema: Value, what: &str| {
        if let Some(members) = schema.as_object_mut() {
            members.insert("description".to_owned(), what.into());
        }
        schema
    };
    let attempt = json!({ "type": "integer", "minimum": 1, "maximum": u32::MAX });
    let properties = json!({
        "workspace": of::<WorkspaceId>(),
        "executionId": of::<ExecutionId>(),
        "runId": of::<RunId>(),
        "stepId": of::<StepId>(),
        "skill": said(of::<SkillKey>(), "The skill key."),
        "version": said(of::<SkillVersion>(), "The skill version."),
        "action": of::<ActionName>(),
        "attempt": said(attempt, "The attempt number. It starts at 1 and continues across runs."),
        "idempotencyKey": said(of::<Digest>(), "The idempotency key, which is the same for every attempt of one effect."),
        "deadline": said(of::<Timestamp>(), "The time at which the executor stops waiting for a reply."),
        "inputs": { "description": "The inputs, which match the action's input schema." },
    });
    let required: Vec<&String> = properties
        .as_object()
        .into_iter()
        .flat_map(|it| it.keys())
        .collect();
    json!({
        "description": WHAT,
        "type": "object",
        "required": required,
        "properties": properties,
    })
}

fn call_headers() -> Vec<Header> {
    let count = json!({ "type": "string", "pattern": "^[1-9][0-9]*$" });
    vec![
        always(
            "Idempotency-Key",
            of::<Digest>(),
            "The same value as `idempotencyKey` in the payload.",
        ),
        always(
            "Cp-Attempt",
            count,
            "The same value as `attempt` in the payload.",
        ),
        always(
            "Cp-Execution",
            of::<ExecutionId>(),
            "The same value as `executionId` in the payload.",
        ),
        always(
            "Cp-Step",
            of::<StepId>(),
            "The same value as `stepId` in the payload.",
        ),
        always(
            "Cp-Token",
            of::<Digest>(),
            "The completion token. It authorizes its holder only to report the result of this step.",
        ),
        sometimes(
            "Cp-Accepts",
            json!({ "type": "string" }),
            "The extensions that the executor supports, separated by commas: `native` for the optional \
             fields of a reply, `chunks` for replies over 1 MiB.",
        ),
        sometimes(
            "Cp-Reads-Only",
            json!({ "enum": ["true", "false"] }),
            "Whether the signed manifest declares the action as a read.",
        ),
        traceparent(),
        tracestate(),
    ]
}

fn error() -> Value {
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

fn accepted() -> Value {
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
