//! A workspace's policy aggregate: the requested bundles and the active one.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    bundle::{Bundle, BundleFinding},
    canonical::{Digest, NotCanonical},
    event::Event,
    events::{
        RULES_VERSION,
        intake::PolicyActivationRequested,
        verifier::{PolicyActivated, PolicyRefused},
    },
    facts::Actor,
    record::{Head, RecordedEvent},
    time::Timestamp,
};

use crate::version::{self, Conflict};

/// The [version](crate::version) that the first policy of a workspace is based on.
pub const NO_POLICY: Digest = Digest::from_bytes([0; 32]);

/// The bundles of one workspace, folded from its events.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Policy {
    pub head: Option<Head>,
    pub active: Option<Digest>,
    /// The last request for each bundle, and its outcome.
    pub requests: BTreeMap<Digest, Request>,
    /// Whether a bundle that trusts more than development skills has ever been active.
    pub is_production: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Request {
    /// The version of the request event.
    pub version: u64,
    pub event: Arc<PolicyActivationRequested>,
    pub outcome: Option<ActivationOutcome>,
    /// The previous request for the same bundle, if it was rejected.
    pub rejected_before: Option<Arc<PolicyActivationRequested>>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum ActivationOutcome {
    Activated(Arc<PolicyActivated>),
    Rejected(Arc<PolicyRefused>),
}

impl Policy {
    pub fn fold<'a>(events: impl IntoIterator<Item = &'a RecordedEvent>) -> Self {
        events.into_iter().fold(Self::default(), Self::evolve)
    }

    #[must_use]
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "a policy's subjects contain only these events; the broker rejects others"
    )]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        match &recorded.event {
            Event::PolicyActivationRequested(event) => {
                let earlier = self.requests.remove(&event.hash);
                let rejected =
                    earlier.filter(|it| matches!(it.outcome, Some(ActivationOutcome::Rejected(_))));
                self.requests.insert(
                    event.hash,
                    Request {
                        version: recorded.version(),
                        event: Arc::clone(event),
                        outcome: None,
                        rejected_before: rejected.map(|it| it.event),
                    },
                );
            }
            Event::PolicyActivated(event) => {
                self.active = Some(event.hash);
                if let Some(request) = self.requests.get_mut(&event.hash) {
                    request.outcome = Some(ActivationOutcome::Activated(Arc::clone(event)));
                    self.is_production |= !request.event.bundle.trust.is_development();
                }
            }
            Event::PolicyRefused(event) => {
                if let Some(request) = self.requests.get_mut(&event.hash) {
                    request.outcome = Some(ActivationOutcome::Rejected(Arc::clone(event)));
                }
            }
            _ => {}
        }
        self.head = Some(recorded.head());
        self
    }

    /// Returns the requests that the verifier has not decided yet, oldest first.
    pub fn pending_requests(&self) -> Vec<&Request> {
        let mut waiting: Vec<&Request> = self
            .requests
            .values()
            .filter(|request| request.outcome.is_none())
            .collect();
        waiting.sort_by_key(|request| request.version);
        waiting
    }

    /// Checks that activating `hash` overwrites only the bundle `based_on`. A pending request is a conflict too,
    /// because the verifier may activate it first.
    pub fn check_replacement(
        &self,
        based_on: Option<Digest>,
        hash: Digest,
    ) -> Result<(), Conflict> {
        let Some(base) = based_on else {
            return Ok(());
        };
        match (self.pending_requests().last(), self.active) {
            (Some(last), _) if last.event.hash == hash => Ok(()),
            (Some(last), _) => Err(Conflict::Pending(last.event.hash)),
            (None, Some(active)) => version::check(based_on, active, hash),
            (None, None) if base == NO_POLICY => Ok(()),
            (None, None) => Err(Conflict::NoPolicy(base)),
        }
    }
}

/// Requests the activation of a bundle. Appends nothing if the bundle is active or being checked.
pub fn request_activation(
    policy: &Policy,
    bundle: &Bundle,
    message: Option<&str>,
    by: &Actor,
    now: Timestamp,
) -> Result<(Vec<Event>, Digest), NotCanonical> {
    let hash = bundle.hash()?;
    // The last request wins, so compare with the last pending request if there is one, and otherwise with the
    // active bundle.
    let waiting = policy.pending_requests();
    let is_current = match waiting.last() {
        Some(last) => last.event.hash == hash,
        None => policy.active == Some(hash),
    };
    if is_current {
        return Ok((Vec::new(), hash));
    }
    let event = PolicyActivationRequested {
        hash,
        bundle: bundle.clone(),
        by: by.clone(),
        requested_at: now,
        message: message.map(str::to_owned),
        rules: RULES_VERSION,
    };
    Ok((vec![event.into()], hash))
}

/// Returns the verifier's decision on a request. The bundle is activated if there are no findings.
pub fn decide_activation(
    request: &PolicyActivationRequested,
    findings: Vec<BundleFinding>,
    engine_version: &str,
    now: Timestamp,
) -> Event {
    if findings.is_empty() {
        PolicyActivated {
            hash: request.hash,
            findings,
            engine_version: engine_version.to_owned(),
            activated_at: now,
            rules: RULES_VERSION,
        }
        .into()
    } else {
        PolicyRefused {
            hash: request.hash,
            findings,
            engine_version: engine_version.to_owned(),
            refused_at: now,
            rules: RULES_VERSION,
        }
        .into()
    }
}
