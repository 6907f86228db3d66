//! Gets a call's turn in the queue of its MCP server, before the step is started.
//!
//! The bridge keeps the queue, because only it knows which calls can overlap. A driver that waits there keeps its
//! deliveries, so another process takes its place after a crash. A call that is this process's only one for the server
//! does not ask. If the server is busy anyway, the bridge returns the call, and the next attempt asks.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use contracts::{
    events::executor::StepStarted,
    ids::{Fingerprint, StepId},
    server_queue::{RESERVATION, SUBJECT_TOKEN, TurnCommand, TurnReply, TurnRequest, WAIT_MAX},
};
use domain::{
    catalogue::Catalogue,
    execution::{ExecutionState, StepState},
};
use futures::future::join_all;
use host::{process::Host, processing_error::ProcessingError};
use journal::request::Request;
use serde_json::json;
use tokio::{
    sync::Semaphore,
    task::{AbortHandle, JoinSet},
    time::Instant,
};

use super::{Driver, sessions::bridge_subject};

/// The number of steps that wait in queues at once, which leaves half of the process's drivers for other work. Further
/// steps try again on a timer, unless they are their requester's only one for the server.
const WAITING_MAX: usize = crate::fleet::DRIVERS_MAX / 2;

/// A bridge responds from its memory.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// The calls that all drivers of this process have for each server.
pub struct ServerUsage {
    users: Mutex<BTreeMap<String, Weak<()>>>,
    waiting: Arc<Semaphore>,
}

impl Default for ServerUsage {
    fn default() -> Self {
        Self {
            users: Mutex::default(),
            waiting: Arc::new(Semaphore::new(WAITING_MAX)),
        }
    }
}

/// Counts a call under a key, until it is dropped.
struct Presence(Arc<()>);

impl Presence {
    fn is_alone(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }
}

impl ServerUsage {
    fn enter(&self, key: String) -> Presence {
        let mut users = self.users.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(shared) = users.get(&key).and_then(Weak::upgrade) {
            return Presence(shared);
        }
        users.retain(|_, it| it.strong_count() > 0);
        let first = Arc::new(());
        users.insert(key, Arc::downgrade(&first));
        Presence(first)
    }
}

/// One driver's places in queues.
pub(super) struct ServerQueue {
    usage: Arc<ServerUsage>,
    places: Mutex<BTreeMap<StepId, Place>>,
    /// Each task returns its step with the next stage.
    waits: JoinSet<(StepId, Stage)>,
}

struct Place {
    ticket: Ticket,
    stage: Stage,
    /// The session in which the call waits.
    session: Option<Fingerprint>,
    _at_server: Presence,
    of_requester: Presence,
}

#[derive(Clone)]
struct Ticket {
    subject: String,
    request: TurnRequest,
}

enum Stage {
    /// The call is sent without asking.
    Alone,
    MustAsk,
    Waiting(AbortHandle),
    /// Too many steps are waiting.
    Deferred,
    Granted(Instant),
}

impl ServerQueue {
    pub fn new(usage: Arc<ServerUsage>) -> Self {
        Self {
            usage,
            places: Mutex::default(),
            waits: JoinSet::new(),
        }
    }

    /// Notes that a step is about to start. Returns whether it needs [`Self::ask`] first.
    pub fn must_ask(
        &self,
        known: &ExecutionState,
        started: &StepStarted,
        catalogue: &Catalogue,
    ) -> bool {
        let mut places = self.places();
        if !places.contains_key(&started.step_id) {
            let place = self.place(known, started, catalogue);
            places.extend(place.map(|it| (started.step_id.clone(), it)));
        }
        places
            .get(&started.step_id)
            .is_some_and(|it| match it.stage {
                Stage::MustAsk => true,
                Stage::Granted(at) => at.elapsed() > RESERVATION / 2,
                Stage::Alone | Stage::Waiting(_) | Stage::Deferred => false,
            })
    }

    fn place(
        &self,
        known: &ExecutionState,
        started: &StepStarted,
        catalogue: &Catalogue,
    ) -> Option<Place> {
        let step = known.effective(&started.step_id)?;
        if step.planned.batch.is_some() || step.planned.runs_in_caller {
            return None;
        }
        let subject = bridge_subject(known, &started.step_id, catalogue, SUBJECT_TOKEN)?;
        let request = TurnRequest {
            command: TurnCommand::Join,
            skill: step.planned.uses.key.clone(),
            version: step.planned.uses.version.clone(),
            action: step.planned.action.clone(),
            idempotency_key: started.idempotency_key.to_string(),
            session: known.requester_of(started).session,
            local_client: known.intent.local_client.clone(),
        };
        let at_server = self.usage.enter(subject.clone());
        let has_waited = step
            .state
            .is_some_and(|it| it.queued.is_some() || it.failure.is_some());
        Some(Place {
            stage: if at_server.is_alone() && !has_waited {
                Stage::Alone
            } else {
                Stage::MustAsk
            },
            session: None,
            _at_server: at_server,
            of_requester: self.usage.enter(format!("{subject} {}", request.session)),
            ticket: Ticket { subject, request },
        })
    }

    /// Asks for a step's turn, and starts to wait for it if necessary.
    pub async fn ask(&mut self, host: &Arc<Host>, step: &StepId) {
        let Some(mut place) = self.places().remove(step) else {
            unreachable!("only a step with a place must ask");
        };
        let reply = place.ticket.send(host, TurnCommand::Join).await;
        place.session = reply.session;
        place.stage = if reply.is_granted {
            Stage::Granted(Instant::now())
        } else {
            self.wait(host, step, &place)
        };
        self.places().insert(step.clone(), place);
    }

    fn wait(&mut self, host: &Arc<Host>, step: &StepId, place: &Place) -> Stage {
        let permit = Arc::clone(&self.usage.waiting).try_acquire_owned().ok();
        if permit.is_none() && !place.of_requester.is_alone() {
            return Stage::Deferred;
        }
        let host = Arc::clone(host);
        let step = step.clone();
        let ticket = place.ticket.clone();
        Stage::Waiting(self.waits.spawn(async move {
            let stage = ticket.wait(&host).await;
            drop(permit);
            (step, stage)
        }))
    }

    /// Waits until a step must be decided again, or forever if none is waiting. Cancel-safe.
    pub async fn next(&mut self) {
        let Some(joined) = self.waits.join_next().await else {
            return std::future::pending().await;
        };
        if let Ok((step, stage)) = joined
            && let Some(place) = self.places().get_mut(&step)
        {
            place.stage = stage;
        }
    }

    pub fn delays(&self, step: &StepId) -> bool {
        let places = self.places();
        places
            .get(step)
            .is_some_and(|it| matches!(it.stage, Stage::Waiting(_) | Stage::Deferred))
    }

    pub fn session(&self, step: &StepId) -> Option<Fingerprint> {
        self.places().get(step)?.session.clone()
    }

    pub fn is_waiting(&self) -> bool {
        let places = self.places();
        places
            .values()
            .any(|it| matches!(it.stage, Stage::Waiting(_)))
    }

    /// Gives up all places, for the next driver to claim.
    pub fn abandon(&mut self) {
        self.waits.abort_all();
        self.places().clear();
    }

    fn places(&self) -> MutexGuard<'_, BTreeMap<StepId, Place>> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ticket {
    /// Waits for the turn, or until the catalog changes. A step that a hold now covers is then recorded as held.
    async fn wait(&self, host: &Host) -> Stage {
        let known = host.catalogue.unconfirmed().sequence();
        loop {
            if self.send(host, TurnCommand::Wait).await.is_granted {
                return Stage::Granted(Instant::now());
            }
            if host
                .catalogue
                .catalogue_since(Instant::now())
                .await
                .is_ok_and(|it| it.sequence() > known)
            {
                return Stage::MustAsk;
            }
        }
    }

    /// The step may start if no bridge responds, so that its call reports the cause.
    async fn send(&self, host: &Host, command: TurnCommand) -> TurnReply {
        let body = TurnRequest {
            command,
            ..self.request.clone()
        };
        let reply = host.journal.request(Request {
            subject: self.subject.clone(),
            headers: Vec::new(),
            payload: json!(body).to_string().into(),
            timeout: match command {
                TurnCommand::Wait => WAIT_MAX + REPLY_TIMEOUT,
                TurnCommand::Join | TurnCommand::Leave => REPLY_TIMEOUT,
            },
            dedicated_connection: false,
        });
        let reply = reply.await.ok();
        reply
            .and_then(|it| serde_json::from_slice::<TurnReply>(&it.payload).ok())
            .unwrap_or(TurnReply::GRANTED)
    }
}

impl Driver<'_> {
    /// Gives up the places that the execution no longer needs. Must run after the last decision.
    pub(super) async fn settle_places(&self) -> Result<(), ProcessingError> {
        let known = self
            .execution
            .state
            .valid_state()
            .filter(|it| !it.is_finished());
        let mut unused = Vec::new();
        let mut is_deferred = false;
        self.lookups.server.places().retain(|id, place| {
            let step = known.and_then(|it| it.step(id));
            if let Some(attempt) = step.and_then(|it| it.attempt()) {
                if let Stage::Waiting(task) = &place.stage {
                    task.abort();
                }
                // The turn is in use, possibly by another process.
                return self.calls.is_in_flight(id, attempt.number)
                    && !matches!(place.stage, Stage::Waiting(_));
            }
            let is_queued = step
                .and_then(|it| it.queued.as_ref())
                .is_some_and(|it| it.limit.is_server());
            match &place.stage {
                // The bridge keeps the turn of a failed call until its failure is stored.
                Stage::Alone if step.is_some_and(|it| it.failure.is_some()) => {}
                Stage::Alone | Stage::MustAsk => return false,
                Stage::Waiting(_) if is_queued => return true,
                Stage::Waiting(task) => task.abort(),
                Stage::Deferred => is_deferred = true,
                // The turn stays reserved while an outdated verdict is renewed.
                Stage::Granted(_)
                    if step.is_some_and(|it| matches!(it.state, StepState::Proposed { .. })) =>
                {
                    return false;
                }
                Stage::Granted(_) => {}
            }
            unused.push(place.ticket.clone());
            false
        });
        join_all(
            unused
                .iter()
                .map(|it| it.send(self.host, TurnCommand::Leave)),
        )
        .await;
        if is_deferred {
            self.resume_later().await?;
        }
        Ok(())
    }
}
