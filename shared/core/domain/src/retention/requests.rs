//! Erasure requests. A target is pending until the record of an erasure lists it, or its request is cancelled.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use contracts::{
    erasure::Target,
    event::Event,
    events::workspace::{ErasureCancelled, ErasureRequested},
    ids::ErasureName,
    operations::erasure::{ErasureRequest, ErasureStatus, PENDING_MAX},
    problem::{Code, Problem},
    time::Timestamp,
};

const LISTED_ENDED_MAX: usize = 100;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Requests(BTreeMap<ErasureName, Request>);

#[derive(Debug, Clone, PartialEq)]
struct Request {
    /// Each target with the event that last requested it.
    pending: BTreeMap<Target, Arc<ErasureRequested>>,
    /// Everything except the pending targets.
    summary: ErasureRequest,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    #[error("erasure request `{0}` not found: `erasure list` lists the requests")]
    NotFound(ErasureName),
    #[error("erasure request `{0}` is completed, so it cannot be cancelled")]
    Completed(ErasureName),
    #[error("erasure request `{0}` is already completed or cancelled: use a new name")]
    Ended(ErasureName),
    #[error(
        "a workspace can have only {PENDING_MAX} pending targets: request the others after the next erasure run"
    )]
    TooMany,
}

impl From<RequestError> for Problem {
    fn from(error: RequestError) -> Self {
        let code = match error {
            RequestError::NotFound(_) => Code::ErasureNotFound,
            RequestError::Completed(_) => Code::Erased,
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
    pub(super) fn apply(&mut self, event: &Event) {
        match event {
            Event::ErasureRequested(event) => {
                let request = self
                    .0
                    .entry(event.name.clone())
                    .or_insert_with(|| Request::new(event));
                request
                    .pending
                    .extend(event.targets.iter().map(|it| (*it, Arc::clone(event))));
                request.summary.updated_at = event.requested_at;
            }
            Event::ErasureCancelled(event) => {
                if let Some(request) = self.0.get_mut(&event.name) {
                    request.pending.clear();
                    request.update(ErasureStatus::Cancelled, event.cancelled_at);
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
                        request.update(ErasureStatus::Completed, event.erased_at);
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns no event if the same principal has already requested these targets on the same terms.
    pub fn request(&self, request: ErasureRequested) -> Result<Vec<Event>, RequestError> {
        if self
            .0
            .get(&request.name)
            .is_some_and(|it| it.pending.is_empty())
        {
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
        };
        let is_repeated = request
            .targets
            .iter()
            .all(|it| earlier(it).is_some_and(is_same));
        Ok(Vec::from_iter((!is_repeated).then(|| request.into())))
    }

    pub fn cancel(&self, cancellation: ErasureCancelled) -> Result<Vec<Event>, RequestError> {
        match self.get(&cancellation.name)?.status {
            ErasureStatus::Pending => Ok(vec![cancellation.into()]),
            ErasureStatus::Cancelled => Ok(Vec::new()),
            ErasureStatus::Completed => Err(RequestError::Completed(cancellation.name)),
        }
    }

    /// Returns each pending target with the event that requested it, once for every request that includes it.
    pub fn pending(&self) -> impl Iterator<Item = (Target, &ErasureRequested)> {
        self.0
            .values()
            .flat_map(|it| &it.pending)
            .map(|(target, event)| (*target, event.as_ref()))
    }

    pub fn get(&self, name: &ErasureName) -> Result<ErasureRequest, RequestError> {
        self.0
            .get(name)
            .map(Request::view)
            .ok_or_else(|| RequestError::NotFound(name.clone()))
    }

    pub fn list(&self) -> Vec<ErasureRequest> {
        let (mut ended, pending): (Vec<_>, Vec<_>) =
            self.0.values().partition(|it| it.pending.is_empty());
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
        };
        Self {
            pending: BTreeMap::new(),
            summary,
        }
    }

    fn update(&mut self, status_if_ended: ErasureStatus, at: Timestamp) {
        self.summary.updated_at = at;
        if self.pending.is_empty() {
            self.summary.status = status_if_ended;
        }
    }

    fn view(&self) -> ErasureRequest {
        ErasureRequest {
            pending: self.pending.keys().copied().collect(),
            ..self.summary.clone()
        }
    }
}
