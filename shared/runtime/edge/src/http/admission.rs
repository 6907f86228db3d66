//! Admission control. Checks the credential first and then the per-principal and global limits, so that one caller
//! cannot starve the others.

mod usage;

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use auth::principals::{EndedTask, Principal, Principals, Unauthenticated};
use axum::{
    body::Body,
    extract::FromRequestParts,
    http::{Extensions, HeaderMap, Method, request::Parts},
};
use compiler::input;
use contracts::{
    canonical::parsing::Reader,
    facts::Actor,
    ids::{PrincipalId, WorkspaceId},
    problem::Problem,
    time::Timestamp,
};
use host::clock::Ambient;
use serde_json::{Map, Value};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub use self::usage::Lane;
use self::usage::{Slot, Usage};
use super::{HttpRejection, body};
use crate::{access, session::csrf};

/// The concurrency, body size and rate limits for requests.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Concurrent requests across all callers.
    pub in_flight_max: usize,
    /// Total body size of concurrent requests, in KiB.
    pub bodies_kib_max: u32,
    /// Total body size of one principal's concurrent requests, in KiB. Allows several bodies of the maximum size.
    pub bodies_kib_per_principal_max: u32,
    /// Concurrent requests per principal.
    pub in_flight_per_principal_max: usize,
    /// Sustained requests per second, per principal.
    pub per_second_max: u32,
    /// Requests that one principal may send in a burst after being idle.
    pub burst_max: u32,
}

impl Default for Limits {
    /// Returns limits far above the throughput of one event log, so that only runaway callers are rejected.
    fn default() -> Self {
        Self {
            in_flight_max: 512,
            bodies_kib_max: 32 * 1024,
            bodies_kib_per_principal_max: 8 * 1024,
            in_flight_per_principal_max: 128,
            per_second_max: 1000,
            burst_max: 2000,
        }
    }
}

/// A service's authenticator and rate limiter.
pub struct Authenticator {
    principals: Principals,
    ambient: Arc<dyn Ambient>,
    usage: Arc<Usage>,
    /// Free slots for large bodies.
    large_body_slots: Arc<Semaphore>,
}

/// The maximum number of large request bodies in memory at once. Further requests wait before their bodies are
/// read. Each large body also counts as `body::BYTES_MAX` against its principal's limit, so one principal cannot
/// occupy all slots with slow uploads.
const LARGE_BODIES_MAX: usize = 12;

/// The request's method, headers and any preauthenticated principal, before admission control has checked them.
pub struct Caller {
    pub headers: HeaderMap,
    method: Method,
    preauthenticated: Option<Principal>,
    admitted: AdmissionFlag,
    lane: Lane,
    ended_task: EndedTask,
}

/// A flag that is set when the request is admitted. Stored as a request extension so that middleware outside the
/// handler can read it.
#[derive(Debug, Clone, Default)]
pub struct AdmissionFlag(Arc<AtomicBool>);

impl AdmissionFlag {
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// A principal authenticated by a transport other than HTTP. HTTP clients cannot forge it, because it is a request
/// extension that only this process can attach.
#[derive(Clone)]
pub struct Preauthenticated(pub Principal);

/// Returns `true` if the request arrived over a transport other than HTTP.
pub fn is_preauthenticated(extensions: &Extensions) -> bool {
    extensions.get::<Preauthenticated>().is_some()
}

impl Caller {
    pub fn of(parts: &Parts) -> Self {
        let vouched = parts.extensions.get::<Preauthenticated>();
        Self {
            headers: parts.headers.clone(),
            method: parts.method.clone(),
            preauthenticated: vouched.map(|Preauthenticated(principal)| principal.clone()),
            admitted: parts.extensions.get().cloned().unwrap_or_default(),
            lane: Lane::Ordinary,
            ended_task: EndedTask::Reject,
        }
    }

    /// Sets the lane whose limits apply to the request.
    #[must_use]
    pub fn in_lane(self, lane: Lane) -> Self {
        Self { lane, ..self }
    }

    #[must_use]
    pub fn with_ended_task(self, ended_task: EndedTask) -> Self {
        Self { ended_task, ..self }
    }

    /// Creates a caller that needs no credential because another transport has already authenticated it.
    pub fn preauthenticated(Preauthenticated(principal): Preauthenticated) -> Self {
        Self {
            headers: HeaderMap::new(),
            method: Method::POST,
            preauthenticated: Some(principal),
            admitted: AdmissionFlag::default(),
            lane: Lane::Ordinary,
            ended_task: EndedTask::Reject,
        }
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Caller {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        Ok(Self::of(parts))
    }
}

/// An admitted caller. Dropping it releases its concurrency slot.
pub struct AdmittedCaller {
    pub principal: Principal,
    authenticator: Arc<Authenticator>,
    slot: Slot,
    large_body_permit: Option<OwnedSemaphorePermit>,
}

impl Authenticator {
    pub fn new(principals: Principals, limits: Limits, ambient: Arc<dyn Ambient>) -> Arc<Self> {
        Arc::new(Self {
            principals,
            large_body_slots: Arc::new(Semaphore::new(LARGE_BODIES_MAX)),
            ambient,
            usage: Usage::new(limits),
        })
    }

    /// Authenticates the request's token at the current time and returns its principal.
    pub async fn authenticate(&self, headers: &HeaderMap) -> Result<Principal, Unauthenticated> {
        let now = self.ambient.now();
        self.principals.authenticate(headers, now).await
    }

    /// Exchanges a valid token for a session value that a browser can store. See [`Principals::create_session`].
    pub async fn create_session(&self, token: &str) -> Result<String, Unauthenticated> {
        let now = self.now();
        let random = self.random_bytes();
        self.principals.create_session(token, now, random).await
    }

    pub fn principals(&self) -> &Principals {
        &self.principals
    }

    pub fn now(&self) -> Timestamp {
        self.ambient.now()
    }

    /// Returns the current Unix time in seconds.
    pub fn unix_seconds(&self) -> u64 {
        u64::try_from(self.now().as_millis()).unwrap_or(0) / 1000
    }

    pub fn random_bytes(&self) -> [u8; 32] {
        self.ambient.random_bytes()
    }

    /// Returns the actor for `principal` acting as `named` at the current time. See [`Principals::resolve_actor`].
    pub fn resolve_actor(
        &self,
        principal: &Principal,
        named: Option<&PrincipalId>,
    ) -> Result<Actor, Problem> {
        self.principals
            .resolve_actor(principal, named, self.ambient.now())
    }

    /// Returns the principal for a broker identity at the current time. See [`Principals::authenticate_broker_user`].
    pub async fn authenticate_broker_user(
        &self,
        workspace: &WorkspaceId,
        id: &PrincipalId,
    ) -> Result<Principal, Problem> {
        let principals = &self.principals;
        let now = self.now();
        principals
            .authenticate_broker_user(workspace, id, now)
            .await
    }

    /// Returns the workspaces of the principals in the principals file. Only these principals can connect through
    /// the broker.
    pub fn workspaces(&self) -> BTreeSet<WorkspaceId> {
        self.principals.workspaces()
    }

    pub async fn admit(self: &Arc<Self>, caller: &Caller) -> Result<AdmittedCaller, HttpRejection> {
        let principal = if let Some(principal) = &caller.preauthenticated {
            principal.clone()
        } else {
            csrf::check(&caller.method, &caller.headers)?;
            let authenticated = self
                .principals
                .authenticate_with(&caller.headers, caller.ended_task, self.now())
                .await;
            authenticated.inspect_err(|_| {
                // An expired or revoked token may still identify its owner.
                if let Some(owner) = self.principals.token_owner(&caller.headers) {
                    access::identify(owner);
                }
            })?
        };
        access::identify((principal.workspace.clone(), principal.actor.id.clone()));
        let slot = self.usage.acquire(&principal, caller.lane)?;
        caller.admitted.0.store(true, Ordering::Relaxed);
        Ok(AdmittedCaller {
            principal,
            authenticator: Arc::clone(self),
            slot,
            large_body_permit: None,
        })
    }
}

impl AdmittedCaller {
    /// Reads the body as a JSON object, if there is capacity for it. The capacity stays reserved until `self` is
    /// dropped.
    pub async fn read_object(
        &mut self,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<Map<String, Value>, HttpRejection> {
        let (_, value) = self.read_json(headers, body, &[body::JSON]).await?;
        Ok(input::object(value)?)
    }

    /// Like [`Self::read_object`], but for a request that may contain a manifest, step inputs or step output.
    pub async fn read_large_object(
        &mut self,
        headers: &HeaderMap,
        body: Body,
        reader: Reader,
    ) -> Result<Map<String, Value>, HttpRejection> {
        self.reserve(headers)?;
        let (value, slot) =
            body::large_json(headers, body, reader, &self.authenticator.large_body_slots).await?;
        self.large_body_permit = slot;
        Ok(input::object(value)?)
    }

    /// Reads any JSON value with one of the given media types, under the limits of [`Self::read_object`]. Also returns
    /// the matched type.
    pub async fn read_json(
        &mut self,
        headers: &HeaderMap,
        body: Body,
        kinds: &[&'static str],
    ) -> Result<(&'static str, Value), HttpRejection> {
        self.reserve(headers)?;
        Ok(body::json(headers, body, kinds).await?)
    }

    fn reserve(&mut self, headers: &HeaderMap) -> Result<(), HttpRejection> {
        let kib = body::size_upper_bound(headers).div_ceil(1024);
        self.slot.reserve_body(kib)
    }
}
