//! Erasure requests. A target is pending until the record of an erasure lists it, or its request is cancelled.
//! A request ends when it has no pending targets, and the bytes of the erased ones are deleted.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use contracts::{
    erasure::{Fingerprint, Target},
    event::Event,
    events::workspace::{ErasureCancelled, ErasureRequested},
    facts::Actor,
    ids::ErasureName,
    operations::erasure::{ErasureRequest, ErasureStatus, PENDING_MAX},
    problem::{Code, Problem},
    record::RecordedEvent,
    time::Timestamp,
};

const LISTED_ENDED_MAX: usize = 100;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Requests(BTreeMap<ErasureName, Request>);

#[derive(Debug, Clone, PartialEq)]
struct Request {
    /// Each target with the event that last requested it.
    pending: BTreeMap<Target, Arc<ErasureRequested>>,
    /// The deadline of each incomplete record that erased some of the targets, by version.
    deleting: BTreeMap<u64, Timestamp>,
    /// The names to omit from the tombstones of data that existed at the given time.
    names: BTreeMap<Fingerprint, Timestamp>,
    /// Whether pending targets were withdrawn since the last extension.
    is_cancelled: bool,
    /// Everything except the pending targets and the deadline.
    summary: ErasureRequest,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    #[error("erasure request `{0}` not found: `erasure list` lists the requests")]
    NotFound(ErasureName),
    #[error("erasure request `{0}` is completed, so it cannot be cancelled")]
    Completed(ErasureName),
    #[error("the targets of erasure request `{0}` are already erased, so it cannot be cancelled")]
    Deleting(ErasureName),
    #[error("erasure request `{0}` is already completed or cancelled: use a new name")]
    Ended(ErasureName),
    #[error(
        "a workspace can have only {PENDING_MAX} pending targets: request the others once these are erased"
    )]
    TooMany,
}

impl From<RequestError> for Problem {
    fn from(error: RequestError) -> Self {
        let code = match error {
            RequestError::NotFound(_) => Code::ErasureNotFound,
            RequestError::Completed(_) | RequestError::Deleting(_) => Code::Erased,
            RequestError::Ended(_) | RequestError::TooMany => Code::InvalidInput,
        };
        Self::new(code, error.to_string())
    }
}

impl Requests {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event concerns requests"
    )]
    pub(super) fn apply(&mut self, recorded: &RecordedEvent) {
        match &recorded.event {
            Event::ErasureRequested(event) => {
                let request = self
                    .0
                    .entry(event.name.clone())
                    .or_insert_with(|| Request::new(event));
                request
                    .pending
                    .extend(event.targets.iter().map(|it| (*it, Arc::clone(event))));
                request
                    .names
                    .extend(event.names.iter().map(|it| (*it, event.requested_at)));
                request.is_cancelled = false;
                request.summary.updated_at = event.requested_at;
            }
            Event::ErasureCancelled(event) => {
                if let Some(request) = self.0.get_mut(&event.name) {
                    request.pending.clear();
                    request.names.clear();
                    request.is_cancelled = true;
                    request.update(event.cancelled_at);
                }
            }
            Event::ErasureRecorded(event) => {
                for request in self.0.values_mut() {
                    let erased = request
                        .pending
                        .extract_if(.., |it, _| event.fulfilled.contains(it))
                        .count();
                    if erased > 0 {
                        request.summary.erased += erased as u64;
                        if let Some(deadline) = event.delete_by {
                            request.deleting.insert(recorded.version(), deadline);
                        }
                        request.update(event.erased_at);
                    }
                }
            }
            Event::ErasureCompleted(event) => {
                for request in self.0.values_mut() {
                    let deleted = request
                        .deleting
                        .extract_if(.., |version, _| event.records.contains(version))
                        .count();
                    if deleted > 0 {
                        request.update(event.completed_at);
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns no event if the same principal has already requested these targets on the same terms.
    pub fn request(&self, request: ErasureRequested) -> Result<Vec<Event>, RequestError> {
        if self.0.get(&request.name).is_some_and(Request::has_ended) {
            return Err(RequestError::Ended(request.name));
        }
        let earlier = |target| self.0.get(&request.name)?.pending.get(target);
        let added = request
            .targets
            .iter()
            .filter(|it| earlier(*it).is_none())
            .count();
        if self.pending().count() + added > PENDING_MAX {
            return Err(RequestError::TooMany);
        }
        let is_same = |it: &Arc<ErasureRequested>| {
            it.by == request.by
                && it.reason == request.reason
                && it.include_unresolved == request.include_unresolved
                && it.names == request.names
                && it.remains == request.remains
        };
        let is_repeated = request
            .targets
            .iter()
            .all(|it| earlier(it).is_some_and(is_same));
        Ok(Vec::from_iter((!is_repeated).then(|| request.into())))
    }

    pub fn cancel(&self, cancellation: ErasureCancelled) -> Result<Vec<Event>, RequestError> {
        match self.0.get(&cancellation.name) {
            None => Err(RequestError::NotFound(cancellation.name)),
            Some(request) if request.is_cancelled => Ok(Vec::new()),
            Some(request) if request.has_ended() => Err(RequestError::Completed(cancellation.name)),
            Some(request) if request.pending.is_empty() => {
                Err(RequestError::Deleting(cancellation.name))
            }
            Some(_) => Ok(vec![cancellation.into()]),
        }
    }

    /// Returns each pending target with the event that requested it, once for every request that includes it.
    pub fn pending(&self) -> impl Iterator<Item = (Target, &ErasureRequested)> {
        self.0
            .values()
            .flat_map(|it| &it.pending)
            .map(|(target, event)| (*target, event.as_ref()))
    }

    /// Returns whether a restore has requested the target, because it had been erased after the backup.
    pub(super) fn is_repetition(&self, target: Target) -> bool {
        let mut events = self.0.values().filter_map(|it| it.pending.get(&target));
        events.any(|it| super::is_restore(&it.by))
    }

    /// Returns whether the tombstone of a history that began at this time must omit the name.
    pub fn omits(&self, name: &Fingerprint, created_at: Timestamp) -> bool {
        let mut times = self.0.values().filter_map(|it| it.names.get(name));
        times.any(|requested_at| created_at <= *requested_at)
    }

    /// Returns the requests with a pending target that lapses if this actor is revoked.
    pub fn pending_of<'a>(&'a self, author: &'a Actor) -> impl Iterator<Item = &'a ErasureName> {
        let is_own = |request: &Request| request.pending.values().any(|it| author.owns(&it.by));
        let own = self.0.iter().filter(move |it| is_own(it.1));
        own.map(|it| it.0)
    }

    pub fn get(&self, name: &ErasureName) -> Result<ErasureRequest, RequestError> {
        self.0
            .get(name)
            .map(Request::view)
            .ok_or_else(|| RequestError::NotFound(name.clone()))
    }

    pub fn list(&self) -> Vec<ErasureRequest> {
        let (mut ended, pending): (Vec<_>, Vec<_>) = self.0.values().partition(|it| it.has_ended());
        ended.sort_by_key(|it| Reverse(it.summary.updated_at));
        ended.truncate(LISTED_ENDED_MAX);
        pending
            .into_iter()
            .chain(ended)
            .map(Request::view)
            .collect()
    }
}

impl Request {
    fn new(event: &ErasureRequested) -> Self {
        let summary = ErasureRequest {
            name: event.name.clone(),
            status: ErasureStatus::Pending,
            requested_by: event.by.id.clone(),
            reason: event.reason.clone(),
            requested_at: event.requested_at,
            updated_at: event.requested_at,
            pending: Vec::new(),
            erased: 0,
            delete_by: None,
        };
        Self {
            pending: BTreeMap::new(),
            deleting: BTreeMap::new(),
            names: BTreeMap::new(),
            is_cancelled: false,
            summary,
        }
    }

    fn has_ended(&self) -> bool {
        self.pending.is_empty() && self.deleting.is_empty()
    }

    fn update(&mut self, at: Timestamp) {
        self.summary.updated_at = at;
        if self.has_ended() {
            self.summary.status = if self.is_cancelled {
                ErasureStatus::Cancelled
            } else {
                ErasureStatus::Completed
            };
        }
    }

    fn view(&self) -> ErasureRequest {
        ErasureRequest {
            pending: self.pending.keys().copied().collect(),
            delete_by: self.deleting.values().max().copied(),
            ..self.summary.clone()
        }
    }
}
