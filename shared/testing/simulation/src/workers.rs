//! The simulated skill workers, which may succeed, fail or respond late.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{Arc, Mutex},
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
    audit::{Dispatch, Rule},
    connection::SendTime,
    lock,
    observer::Observer,
    oracle::Effect,
    rng::{SeededRng, hash_label},
    script::{Script, Workers},
    shop::{
        DEFERRED_STEP, MAIL, SHOP,
        payments::SHIP,
        processes::{BULK, DUE, POLL, READY, RISKY, due_output},
    },
    users::{Report, SimulatedUsers},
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
enum WorkerBehavior {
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
    InProgress,
    /// The worker has accepted the call and will perform the action later.
    Accepted,
    Done(Value),
}

/// The header that contains the completion token of a call.
const TOKEN: &str = "Cp-Token";

/// The time within which a worker must report the result of an accepted call, in milliseconds.
const ACCEPTED_MS: u64 = 12_000;

/// Starts the workers for two skills: `shop`, which performs every call, and `mail`, which deduplicates calls by
/// idempotency key.
pub async fn serve(memory: &MemoryJournal, script: &Script, users: &Arc<SimulatedUsers>) {
    for (name, is_deduplicating) in [(SHOP, false), (MAIL, true)] {
        let subject = format!("cp.skill.sim.{name}");
        let Ok(requests) = memory.serve(&subject, name).await else {
            continue;
        };
        let worker = Arc::new(Worker {
            seed: script.seed,
            unreliable: script.workers == Workers::Moody,
            deduplicates: is_deduplicating,
            key_states: Mutex::new(BTreeMap::new()),
            observer: Arc::clone(&users.observer),
            users: Arc::clone(users),
        });
        let memory = memory.clone();
        tokio::spawn(async move { worker.serve_with_disconnects(requests, &memory, name).await });
    }
}

/// The number of times that an unreliable worker disconnects, as during a deployment.
const DISCONNECTS: u32 = 2;

struct Worker {
    seed: u64,
    unreliable: bool,
    /// True if the worker acts only once per idempotency key.
    deduplicates: bool,
    key_states: Mutex<BTreeMap<Digest, KeyState>>,
    observer: Arc<Observer>,
    users: Arc<SimulatedUsers>,
}

impl Worker {
    async fn serve_with_disconnects(
        self: Arc<Self>,
        mut requests: Box<dyn Requests>,
        memory: &MemoryJournal,
        name: &'static str,
    ) {
        let mut rng = SeededRng::at(self.seed, [hash_label("away"), hash_label(name)]);
        for _ in 0..if self.unreliable { DISCONNECTS } else { 0 } {
            let disconnect = sleep(Duration::from_millis(rng.between(1000, 40_000)));
            let mut disconnect = pin!(disconnect);
            loop {
                tokio::select! {
                    biased;
                    request = requests.next() => match request {
                        Some(request) => drop(tokio::spawn(Arc::clone(&self).handle_request(request))),
                        None => return,
                    },
                    () = &mut disconnect => break,
                }
            }
            // The worker still performs the calls that it has already received.
            requests.drain().await;
            while let Some(request) = requests.next().await {
                tokio::spawn(Arc::clone(&self).handle_request(request));
            }
            sleep(Duration::from_millis(rng.between(200, 12_000))).await;
            match memory.serve(&format!("cp.skill.sim.{name}"), name).await {
                Ok(resubscribed) => requests = resubscribed,
                Err(_) => return,
            }
        }
        while let Some(request) = requests.next().await {
            tokio::spawn(Arc::clone(&self).handle_request(request));
        }
    }

    async fn handle_request(self: Arc<Self>, request: Incoming) {
        let Ok(call) = serde_json::from_slice::<CallRequest>(&request.payload) else {
            let detail = format!("a request on `{}` is unreadable", request.subject);
            return self.observer.report(Rule::Unreadable, None, detail);
        };
        let SendTime { at, was_paused } = SendTime::of(&request.headers);
        let dispatch = Dispatch {
            execution: call.execution_id,
            step: &call.step_id,
            key: call.idempotency_key,
            attempt: call.attempt,
            skill: &call.skill,
            version: &call.version,
            action: &call.action,
            inputs: &call.inputs,
            was_paused,
        };
        self.observer.on_dispatched(at, &dispatch);
        if self.deduplicates {
            let known = {
                let mut known = lock(&self.key_states);
                let found = known.get(&call.idempotency_key).cloned();
                if found.is_none() {
                    known.insert(call.idempotency_key, KeyState::InProgress);
                }
                found
            };
            match known {
                None => {}
                Some(KeyState::Accepted) => return respond(request, &accepted_response()).await,
                Some(KeyState::InProgress) => {
                    self.observer
                        .audit(|it, now| it.on_in_progress(now, dispatch.key, call.attempt));
                    return respond(request, &json!({ "inProgress": {} })).await;
                }
                Some(KeyState::Done(output)) => {
                    return respond(request, &json!({ "output": output })).await;
                }
            }
        }
        self.handle_call(&call, request).await;
    }

    /// Handles a request according to the worker's [`WorkerBehavior`].
    async fn handle_call(&self, call: &CallRequest, request: Incoming) {
        let chosen = self.behavior(call);
        self.observer.count_worker_behavior(&format!("{chosen:?}"));
        match chosen {
            WorkerBehavior::Does(after) => {
                // Half of the time elapses before the effect, and the other half before the response.
                sleep(Duration::from_millis(after / 2)).await;
                let output = self.perform_effect(call);
                sleep(Duration::from_millis(after - after / 2)).await;
                respond(request, &json!({ "output": output })).await;
            }
            WorkerBehavior::DoesInSilence => {
                self.perform_effect(call);
                drop_later(request).await;
            }
            WorkerBehavior::Ignores => {
                self.forget_key(call);
                drop_later(request).await;
            }
            WorkerBehavior::FailsForNow => {
                self.forget_key(call);
                respond(request, &error_response("BUSY", true)).await;
            }
            WorkerBehavior::AwaitsTool(retry_after_ms) => {
                self.forget_key(call);
                let reply = json!({
                    "error": { "code": "TOOL_AWAY", "retryable": retry_after_ms > 0 },
                    "unavailable": { "retryAfterMs": retry_after_ms },
                });
                respond(request, &reply).await;
            }
            WorkerBehavior::FailsForGood => {
                self.forget_key(call);
                respond(request, &error_response("NO_SUCH_THING", false)).await;
            }
            WorkerBehavior::Garbles => {
                self.perform_effect(call);
                respond_bytes(request, b"\x00not json".to_vec()).await;
            }
            WorkerBehavior::Misfits => {
                self.perform_effect(call);
                respond(request, &json!({ "output": { "ref": 17 } })).await;
            }
            WorkerBehavior::Accepts(after) => {
                let token = self.accept(call, request).await;
                sleep(Duration::from_millis(after)).await;
                let output = self.perform_effect(call);
                self.report_result(call, token, Some(output)).await;
            }
            WorkerBehavior::AcceptsInVain(after) => {
                let token = self.accept(call, request).await;
                sleep(Duration::from_millis(after)).await;
                self.forget_key(call);
                self.report_result(call, token, None).await;
            }
            WorkerBehavior::Forgets => {
                self.forget_key(call);
                respond(request, &accepted_response()).await;
            }
            WorkerBehavior::ReportsFirst => {
                let token = token(&request);
                let output = self.perform_effect(call);
                self.report_result(call, token, Some(output)).await;
                respond(request, &accepted_response()).await;
            }
        }
    }

    /// Accepts a call, and returns its completion token.
    async fn accept(&self, call: &CallRequest, request: Incoming) -> String {
        if self.deduplicates {
            lock(&self.key_states).insert(call.idempotency_key, KeyState::Accepted);
        }
        let token = token(&request);
        respond(request, &accepted_response()).await;
        token
    }

    async fn report_result(&self, call: &CallRequest, token: String, output: Option<Value>) {
        let report = Report {
            execution: call.execution_id,
            step: call.step_id.clone(),
            token,
            output,
            retryable: hash_label(call.step_id.as_str()).is_multiple_of(2),
        };
        let in_flight = self.observer.track_request();
        let via = 1 + u8::from(call.attempt.is_multiple_of(2));
        self.users.report(&report, via).await;
        // Send the report again to the other intake instance, as if the first response had been lost.
        self.users.report(&report, 3 - via).await;
        drop(in_flight);
    }

    fn perform_effect(&self, call: &CallRequest) -> Value {
        let output = output(call, &mut self.rng("output", call));
        let effect = Effect {
            execution: call.execution_id,
            step: call.step_id.to_string(),
            key: call.idempotency_key,
            action: call.action.to_string(),
            inputs: call.inputs.clone(),
            output: output.clone(),
            is_reported: !matches!(
                self.behavior(call),
                WorkerBehavior::DoesInSilence | WorkerBehavior::Garbles | WorkerBehavior::Misfits
            ),
        };
        self.observer
            .on_effect(&effect, &call.step_id, call.attempt);
        if self.deduplicates {
            lock(&self.key_states).insert(call.idempotency_key, KeyState::Done(output.clone()));
        }
        output
    }

    fn forget_key(&self, call: &CallRequest) {
        lock(&self.key_states).remove(&call.idempotency_key);
    }

    /// Derives a generator from the request's content, so that the response stays the same while a failing script is
    /// being minimized.
    fn rng(&self, label: &str, call: &CallRequest) -> SeededRng {
        let content_hash = hash_label(&call.inputs.to_string()) ^ hash_label(call.step_id.as_str());
        SeededRng::at(
            self.seed,
            [hash_label(label), content_hash, u64::from(call.attempt)],
        )
    }

    fn behavior(&self, call: &CallRequest) -> WorkerBehavior {
        if call.step_id.as_str() == SHIP && call.attempt < 3 {
            return WorkerBehavior::FailsForGood;
        }
        let (id, mut rng) = (call.step_id.as_str(), self.rng("mood", call));
        if id.starts_with(RISKY) && rng.percent(60) {
            use WorkerBehavior::{Does, FailsForGood, Garbles};
            return rng.pick(&[
                FailsForGood,
                FailsForGood,
                Garbles,
                Does(700),
                Does(1200),
                Does(1400),
            ]);
        }
        if (id == DUE || id.starts_with(BULK)) && rng.percent(90) {
            return WorkerBehavior::Does(rng.below(40));
        }
        if !self.unreliable {
            return if call.step_id.as_str() == DEFERRED_STEP {
                WorkerBehavior::Accepts(5000)
            } else {
                WorkerBehavior::Does(4)
            };
        }
        if call.step_id.as_str() == "flaky" && rng.percent(50) {
            return WorkerBehavior::FailsForNow;
        }
        if call.step_id.as_str() == "charge" && rng.percent(20) {
            return WorkerBehavior::DoesInSilence;
        }
        if call.step_id.as_str() == DEFERRED_STEP {
            return match rng.below(10) {
                0..6 => WorkerBehavior::Accepts(rng.pick(&[0, 300, 4000, 11_900, 14_000])),
                6..8 => WorkerBehavior::AcceptsInVain(rng.pick(&[0, 300, 4000])),
                8 => WorkerBehavior::Forgets,
                _ => WorkerBehavior::ReportsFirst,
            };
        }
        match rng.below(100) {
            0..56 => WorkerBehavior::Does(rng.between(0, 40)),
            56..68 => WorkerBehavior::Does(rng.between(200, 2600)),
            68 => WorkerBehavior::Accepts(rng.between(200, 9000)),
            69 => WorkerBehavior::AcceptsInVain(rng.between(200, 2600)),
            70..78 => WorkerBehavior::Does(rng.between(2800, 7000)),
            78..81 => WorkerBehavior::DoesInSilence,
            81..84 => WorkerBehavior::Ignores,
            84..87 => WorkerBehavior::AwaitsTool(rng.pick(&[0, 1500, 2500, 3_600_000])),
            87..94 => WorkerBehavior::FailsForNow,
            94..96 => WorkerBehavior::FailsForGood,
            96..98 => WorkerBehavior::Garbles,
            _ => WorkerBehavior::Misfits,
        }
    }
}

fn error_response(code: &str, retryable: bool) -> Value {
    json!({ "error": { "code": code, "retryable": retryable } })
}

fn accepted_response() -> Value {
    json!({ "accepted": { "expiresAfterMs": ACCEPTED_MS } })
}

fn token(request: &Incoming) -> String {
    let found = request.headers.iter().find(|(name, _)| name == TOKEN);
    found.map(|(_, value)| value.clone()).unwrap_or_default()
}

fn output(call: &CallRequest, rng: &mut SeededRng) -> Value {
    match call.action.as_str() {
        "measure" if call.step_id.as_str() == DUE => due_output(rng),
        "look" if call.step_id.as_str().starts_with(POLL) && rng.percent(40) => {
            json!({ "text": READY, "paid": { "minor": 0, "currency": "EUR" } })
        }
        "look" => {
            let text = call.inputs.get("text").cloned().unwrap_or(Value::Null);
            let minor = match hash_label(&text.to_string()) % 3 {
                0 => 400,
                1 => 9_000,
                _ => 80_000,
            };
            json!({ "text": text, "paid": { "minor": minor, "currency": "EUR" } })
        }
        "measure" => {
            let errors = if hash_label(&call.inputs.to_string()).is_multiple_of(2) {
                30.0
            } else {
                2.0
            };
            json!({ "errors": errors, "total": 100.0 })
        }
        _ => json!({ "ref": format!("{}-{}", call.step_id, call.attempt) }),
    }
}

async fn respond(request: Incoming, response: &Value) {
    respond_bytes(request, response.to_string().into_bytes()).await;
}

async fn respond_bytes(request: Incoming, bytes: Vec<u8>) {
    let (headers, payload) = (Vec::new(), bytes.into());
    // Ignore errors, because the calling process may have crashed or timed out.
    let _ = request.respond(Reply { headers, payload }).await;
}

/// Drops a request after a minute without responding. If it were dropped immediately, the caller would notice
/// instead of timing out.
async fn drop_later(request: Incoming) {
    sleep(Duration::from_mins(1)).await;
    drop(request);
}
