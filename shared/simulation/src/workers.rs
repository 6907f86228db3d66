//! The simulated skill workers, which may succeed, fail or respond late.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{Arc, Mutex, PoisonError},
};

use contracts::{
    canonical::Digest,
    ids::{ActionName, ExecutionId, SkillKey, SkillVersion, StepId},
};
use journal::{
    Messaging as _,
    memory::MemoryJournal,
    request::{Incoming, Reply, Requests},
};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Duration, sleep};

use crate::{
    audit::Dispatch,
    chance::{Chance, place},
    oracle::Effect,
    people::{People, Report},
    script::{Script, Workers},
    seen::Seen,
    shop::{LATER, MAIL, SHOP, payments::SHIP},
    wire::Sent,
};

/// The fields of a request that a worker reads.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct CallRequest {
    execution_id: ExecutionId,
    step_id: StepId,
    skill: SkillKey,
    version: SkillVersion,
    action: ActionName,
    attempt: u32,
    idempotency_key: Digest,
    inputs: Value,
}

/// How a worker handles a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mood {
    /// Performs the action, and responds after this many milliseconds.
    Does(u64),
    /// Performs the action, and never responds.
    DoesInSilence,
    /// Ignores the call: no action and no response.
    Ignores,
    FailsForNow,
    /// Reports that its tool is temporarily unavailable.
    AwaitsTool(u64),
    FailsForGood,
    /// Performs the action, and sends an unparsable response.
    Garbles,
    /// Performs the action, and sends an output that violates its schema.
    Misfits,
    /// Accepts the call, performs the action after this many milliseconds, and reports the result.
    Accepts(u64),
    /// Accepts the call, and after this many milliseconds reports that the action was not performed.
    AcceptsInVain(u64),
    /// Accepts the call, and never reports a result.
    Forgets,
    /// Performs the action, and reports the result before it responds to the call.
    ReportsFirst,
}

/// The state of an idempotency key, in a worker that deduplicates calls.
#[derive(Debug, Clone)]
enum KeyState {
    AtIt,
    /// The worker has accepted the call and will perform the action later.
    Accepted,
    Done(Value),
}

/// The header that contains the completion token of a call.
const TOKEN: &str = "Cp-Token";

/// The time within which a worker must report the result of an accepted call, in milliseconds.
const ACCEPTED_MS: u64 = 12_000;

/// Serves two skills: the shop, which performs every call, and the mail skill, which deduplicates calls by key.
pub async fn serve(memory: &MemoryJournal, script: &Script, people: &Arc<People>) {
    for (name, remembers) in [(SHOP, false), (MAIL, true)] {
        let subject = format!("cp.skill.sim.{name}");
        let Ok(requests) = memory.serve(&subject, name).await else {
            continue;
        };
        let worker = Arc::new(Worker {
            seed: script.seed,
            moody: script.workers == Workers::Moody,
            remembers,
            known: Mutex::new(BTreeMap::new()),
            seen: Arc::clone(&people.seen),
            people: Arc::clone(people),
        });
        let memory = memory.clone();
        tokio::spawn(async move { worker.comes_and_goes(requests, &memory, name).await });
    }
}

/// The number of times that an unreliable worker disconnects, as during a deployment.
const ABSENCES: u32 = 2;

struct Worker {
    seed: u64,
    moody: bool,
    /// True if the worker acts only once per idempotency key.
    remembers: bool,
    known: Mutex<BTreeMap<Digest, KeyState>>,
    seen: Arc<Seen>,
    people: Arc<People>,
}

impl Worker {
    async fn comes_and_goes(
        self: Arc<Self>,
        mut requests: Box<dyn Requests>,
        memory: &MemoryJournal,
        name: &'static str,
    ) {
        let mut chance = Chance::at(self.seed, [place("away"), place(name)]);
        for _ in 0..if self.moody { ABSENCES } else { 0 } {
            let leaves = sleep(Duration::from_millis(chance.between(1000, 40_000)));
            let mut leaves = pin!(leaves);
            loop {
                tokio::select! {
                    biased;
                    request = requests.next() => match request {
                        Some(request) => drop(tokio::spawn(Arc::clone(&self).answer(request))),
                        None => return,
                    },
                    () = &mut leaves => break,
                }
            }
            // The worker still performs the calls that it has already received.
            requests.drain().await;
            while let Some(request) = requests.next().await {
                tokio::spawn(Arc::clone(&self).answer(request));
            }
            sleep(Duration::from_millis(chance.between(200, 12_000))).await;
            match memory.serve(&format!("cp.skill.sim.{name}"), name).await {
                Ok(again) => requests = again,
                Err(_) => return,
            }
        }
        while let Some(request) = requests.next().await {
            tokio::spawn(Arc::clone(&self).answer(request));
        }
    }

    async fn answer(self: Arc<Self>, request: Incoming) {
        let Ok(asked) = serde_json::from_slice::<CallRequest>(&request.payload) else {
            self.seen.unreadable(&request.subject);
            return;
        };
        let Sent { at, was_paused } = Sent::of(&request.headers);
        let dispatch = Dispatch {
            execution: asked.execution_id,
            step: &asked.step_id,
            key: asked.idempotency_key,
            attempt: asked.attempt,
            skill: &asked.skill,
            version: &asked.version,
            action: &asked.action,
            inputs: &asked.inputs,
            was_paused,
        };
        self.seen.dispatched(at, &dispatch);
        if self.remembers {
            let known = {
                let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
                let found = known.get(&asked.idempotency_key).cloned();
                if found.is_none() {
                    known.insert(asked.idempotency_key, KeyState::AtIt);
                }
                found
            };
            match known {
                None => {}
                Some(KeyState::Accepted) => return respond(request, &accepted()).await,
                Some(KeyState::AtIt) => {
                    self.seen.in_progress(&asked.idempotency_key, asked.attempt);
                    return respond(request, &json!({ "inProgress": {} })).await;
                }
                Some(KeyState::Done(output)) => {
                    return respond(request, &json!({ "output": output })).await;
                }
            }
        }
        self.answers(&asked, request).await;
    }

    /// Handles a request according to the worker's [`Mood`].
    async fn answers(&self, asked: &CallRequest, request: Incoming) {
        let mood = self.mood(asked);
        self.seen.mood(&format!("{mood:?}"));
        match mood {
            Mood::Does(after) => {
                // Half of the time elapses before the effect, and the other half before the response.
                sleep(Duration::from_millis(after / 2)).await;
                let output = self.does(asked);
                sleep(Duration::from_millis(after - after / 2)).await;
                respond(request, &json!({ "output": output })).await;
            }
            Mood::DoesInSilence => {
                self.does(asked);
                drop_later(request).await;
            }
            Mood::Ignores => {
                self.forgets(asked);
                drop_later(request).await;
            }
            Mood::FailsForNow => {
                self.forgets(asked);
                respond(
                    request,
                    &json!({ "error": { "code": "BUSY", "retryable": true } }),
                )
                .await;
            }
            Mood::AwaitsTool(retry_after_ms) => {
                self.forgets(asked);
                let reply = json!({
                    "error": { "code": "TOOL_AWAY", "retryable": retry_after_ms > 0 },
                    "unavailable": { "retryAfterMs": retry_after_ms },
                });
                respond(request, &reply).await;
            }
            Mood::FailsForGood => {
                self.forgets(asked);
                respond(
                    request,
                    &json!({ "error": { "code": "NO_SUCH_THING", "retryable": false } }),
                )
                .await;
            }
            Mood::Garbles => {
                self.does(asked);
                respond_bytes(request, b"\x00not json".to_vec()).await;
            }
            Mood::Misfits => {
                self.does(asked);
                respond(request, &json!({ "output": { "ref": 17 } })).await;
            }
            Mood::Accepts(after) => {
                let token = self.accepts(asked, request).await;
                sleep(Duration::from_millis(after)).await;
                let output = self.does(asked);
                self.reports(asked, token, Some(output)).await;
            }
            Mood::AcceptsInVain(after) => {
                let token = self.accepts(asked, request).await;
                sleep(Duration::from_millis(after)).await;
                self.forgets(asked);
                self.reports(asked, token, None).await;
            }
            Mood::Forgets => {
                self.forgets(asked);
                respond(request, &accepted()).await;
            }
            Mood::ReportsFirst => {
                let token = token(&request);
                let output = self.does(asked);
                self.reports(asked, token, Some(output)).await;
                respond(request, &accepted()).await;
            }
        }
    }

    /// Accepts a call, and returns its completion token.
    async fn accepts(&self, asked: &CallRequest, request: Incoming) -> String {
        if self.remembers {
            let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
            known.insert(asked.idempotency_key, KeyState::Accepted);
        }
        let token = token(&request);
        respond(request, &accepted()).await;
        token
    }

    async fn reports(&self, asked: &CallRequest, token: String, output: Option<Value>) {
        let report = Report {
            execution: asked.execution_id,
            step: asked.step_id.clone(),
            token,
            output,
            retryable: place(asked.step_id.as_str()).is_multiple_of(2),
        };
        let asking = self.seen.asking();
        let via = 1 + u8::from(asked.attempt.is_multiple_of(2));
        self.people.report(&report, via).await;
        // The report is sent again, as if the response had been lost.
        self.people.report(&report, 3 - via).await;
        drop(asking);
    }

    fn does(&self, asked: &CallRequest) -> Value {
        self.seen.effect(
            asked.idempotency_key,
            asked.attempt,
            asked.execution_id,
            &asked.step_id,
        );
        let output = output(asked);
        self.seen.performed(&Effect {
            execution: asked.execution_id,
            step: asked.step_id.to_string(),
            key: asked.idempotency_key,
            action: asked.action.to_string(),
            inputs: asked.inputs.clone(),
            output: output.clone(),
            is_reported: !matches!(
                self.mood(asked),
                Mood::DoesInSilence | Mood::Garbles | Mood::Misfits
            ),
        });
        if self.remembers {
            let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
            known.insert(asked.idempotency_key, KeyState::Done(output.clone()));
        }
        output
    }

    fn forgets(&self, asked: &CallRequest) {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        known.remove(&asked.idempotency_key);
    }

    fn mood(&self, asked: &CallRequest) -> Mood {
        if asked.step_id.as_str() == SHIP && asked.attempt < 3 {
            return Mood::FailsForGood;
        }
        if !self.moody {
            return if asked.step_id.as_str() == LATER {
                Mood::Accepts(5000)
            } else {
                Mood::Does(4)
            };
        }
        // The behavior depends on the content of the request, so that it stays the same while a script is being
        // shrunk.
        let what = place(&asked.inputs.to_string()) ^ place(asked.step_id.as_str());
        let mut chance = Chance::at(self.seed, [place("mood"), what, u64::from(asked.attempt)]);
        if asked.step_id.as_str() == "flaky" && chance.percent(50) {
            return Mood::FailsForNow;
        }
        if asked.step_id.as_str() == "charge" && chance.percent(20) {
            return Mood::DoesInSilence;
        }
        if asked.step_id.as_str() == LATER {
            return match chance.below(10) {
                0..6 => Mood::Accepts(chance.pick(&[0, 300, 4000, 11_900, 14_000], 300)),
                6..8 => Mood::AcceptsInVain(chance.pick(&[0, 300, 4000], 300)),
                8 => Mood::Forgets,
                _ => Mood::ReportsFirst,
            };
        }
        match chance.below(100) {
            0..56 => Mood::Does(chance.between(0, 40)),
            56..68 => Mood::Does(chance.between(200, 2600)),
            68 => Mood::Accepts(chance.between(200, 9000)),
            69 => Mood::AcceptsInVain(chance.between(200, 2600)),
            70..78 => Mood::Does(chance.between(2800, 7000)),
            78..81 => Mood::DoesInSilence,
            81..84 => Mood::Ignores,
            84..87 => Mood::AwaitsTool(chance.pick(&[0, 1500, 2500, 3_600_000], 0)),
            87..94 => Mood::FailsForNow,
            94..96 => Mood::FailsForGood,
            96..98 => Mood::Garbles,
            _ => Mood::Misfits,
        }
    }
}

fn accepted() -> Value {
    json!({ "accepted": { "expiresAfterMs": ACCEPTED_MS } })
}

fn token(request: &Incoming) -> String {
    let found = request.headers.iter().find(|(name, _)| name == TOKEN);
    found.map(|(_, value)| value.clone()).unwrap_or_default()
}

fn output(asked: &CallRequest) -> Value {
    match asked.action.as_str() {
        "look" => {
            let text = asked.inputs.get("text").cloned().unwrap_or(Value::Null);
            let minor = match place(&text.to_string()) % 3 {
                0 => 400,
                1 => 9_000,
                _ => 80_000,
            };
            json!({ "text": text, "paid": { "minor": minor, "currency": "EUR" } })
        }
        "measure" => {
            let errors = if place(&asked.inputs.to_string()).is_multiple_of(2) {
                30.0
            } else {
                2.0
            };
            json!({ "errors": errors, "total": 100.0 })
        }
        _ => json!({ "ref": format!("{}-{}", asked.step_id, asked.attempt) }),
    }
}

async fn respond(request: Incoming, answer: &Value) {
    respond_bytes(request, answer.to_string().into_bytes()).await;
}

async fn respond_bytes(request: Incoming, bytes: Vec<u8>) {
    // The caller may be gone.
    let _ = request
        .respond(Reply {
            headers: Vec::new(),
            payload: bytes.into(),
        })
        .await;
}

/// Drops a request after a minute. Dropping it immediately would look like a response.
async fn drop_later(request: Incoming) {
    sleep(Duration::from_mins(1)).await;
    drop(request);
}
