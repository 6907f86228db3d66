//! Admission of callers. The credential is checked first, then the limits for each principal and
//! for all together, so that one caller cannot crowd out the others.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{
    body::Body,
    extract::FromRequestParts,
    http::{Extensions, HeaderMap, Method, request::Parts},
};
use contracts::{
    canonical::reading::Reader,
    facts::Actor,
    ids::{PrincipalId, WorkspaceId},
    problem::{Code, Problem},
    time::Timestamp,
};
use host::clock::Ambient;
use serde_json::{Map, Value};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};

use super::{Refused, body};
use crate::{
    principals::{Principal, Principals, Unauthenticated},
    session::forgery,
};

/// The limits for requests.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Concurrent requests of all callers together.
    pub in_flight_max: usize,
    /// Total size of the bodies of concurrent requests, in KiB.
    pub bodies_kib_max: u32,
    /// Total size of one principal's concurrent bodies, in KiB. It leaves room for several of the largest.
    pub bodies_kib_of_one_max: u32,
    /// Concurrent requests of one principal.
    pub in_flight_of_one_max: usize,
    /// Requests a second of one principal, in the long run.
    pub per_second_max: u32,
    /// Requests of one principal that may arrive together after a pause.
    pub burst_max: u32,
}

impl Default for Limits {
    /// Limits far above the capacity of one log, so that only runaway callers are refused.
    fn default() -> Self {
        Self {
            in_flight_max: 512,
            bodies_kib_max: 32 * 1024,
            bodies_kib_of_one_max: 8 * 1024,
            in_flight_of_one_max: 128,
            per_second_max: 1000,
            burst_max: 2000,
        }
    }
}

/// Authentication and limits of a service.
pub struct Door {
    principals: Principals,
    limits: Limits,
    ambient: Arc<dyn Ambient>,
    taken: Mutex<Taken>,
    /// Free space for bodies, in KiB.
    room: Arc<Semaphore>,
    /// Free slots for large bodies.
    large: Arc<Semaphore>,
}

#[derive(Default)]
struct Taken {
    in_flight: usize,
    by_one: BTreeMap<Key, Use>,
    /// The number of principals at which idle ones are removed.
    swept_at: usize,
}

/// The number of large bodies that are in memory at once. More wait unread. Each also takes the room of
/// the largest ordinary body, so one principal with slow uploads cannot take all slots.
const LARGE_BODIES_MAX: usize = 12;

type Key = (WorkspaceId, PrincipalId);

/// The number of principals that are kept before any idle ones are removed. A limit is needed
/// because identity providers may have any number of them.
const KNOWN_MIN: usize = 1024;

impl Taken {
    /// Removes principals without running requests whose allowance is whole again: they are equal
    /// to new ones.
    fn sweep(&mut self, now: Instant) {
        if self.by_one.len() >= self.swept_at.max(KNOWN_MIN) {
            let is_used = |used: &Use| used.in_flight > 0 || used.whole_at > now;
            self.by_one.retain(|_, used| is_used(used));
            self.swept_at = self.by_one.len() * 2;
        }
    }
}

struct Use {
    in_flight: usize,
    bodies_kib: u32,
    /// The time when the used allowance is whole again.
    whole_at: Instant,
}

/// The sender of a request, as the request presents it.
pub struct Caller {
    pub headers: HeaderMap,
    method: Method,
    vouched: Option<Principal>,
    let_in: LetIn,
}

/// A flag that is set once a request is admitted. It is an extension of the request, for middleware
/// outside the handler.
#[derive(Debug, Clone, Default)]
pub struct LetIn(Arc<AtomicBool>);

impl LetIn {
    pub fn is(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// A principal that was authenticated by an entrance other than HTTP. An HTTP request cannot carry
/// it, because it is an extension that only this process can attach.
#[derive(Clone)]
pub struct Vouched(pub Principal);

/// Returns `true` if a request came through an entrance other than HTTP.
pub fn is_vouched(extensions: &Extensions) -> bool {
    extensions.get::<Vouched>().is_some()
}

impl Caller {
    pub fn of(parts: &Parts) -> Self {
        let vouched = parts.extensions.get::<Vouched>();
        Self {
            headers: parts.headers.clone(),
            method: parts.method.clone(),
            vouched: vouched.map(|Vouched(principal)| principal.clone()),
            let_in: parts.extensions.get().cloned().unwrap_or_default(),
        }
    }

    /// A caller that needs no credential here, because another entrance has authenticated it.
    pub fn vouched(Vouched(principal): Vouched) -> Self {
        Self {
            headers: HeaderMap::new(),
            method: Method::POST,
            vouched: Some(principal),
            let_in: LetIn::default(),
        }
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Caller {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
        Ok(Self::of(parts))
    }
}

/// An admitted caller. Dropping it frees its place.
pub struct Admitted {
    pub principal: Principal,
    door: Arc<Door>,
    body: Option<OwnedSemaphorePermit>,
    body_kib: u32,
    large: Option<OwnedSemaphorePermit>,
}

impl Door {
    pub fn new(principals: Principals, limits: Limits, ambient: Arc<dyn Ambient>) -> Arc<Self> {
        Arc::new(Self {
            principals,
            room: Arc::new(Semaphore::new(limits.bodies_kib_max as usize)),
            large: Arc::new(Semaphore::new(LARGE_BODIES_MAX)),
            limits,
            ambient,
            taken: Mutex::new(Taken::default()),
        })
    }

    /// The principal whose token the request carries, as of now.
    pub async fn authenticate(&self, headers: &HeaderMap) -> Result<Principal, Unauthenticated> {
        let now = self.ambient.now();
        self.principals.authenticate(headers, now).await
    }

    /// The text that a browser keeps so that it counts as this valid token: see [`Principals::session`].
    pub async fn session(&self, token: &str) -> Result<String, Unauthenticated> {
        let (now, random) = (self.now(), self.random_bytes());
        self.principals.session(token, now, random).await
    }

    pub fn principals(&self) -> &Principals {
        &self.principals
    }

    pub fn now(&self) -> Timestamp {
        self.ambient.now()
    }

    /// The current second since 1970.
    pub fn seconds(&self) -> u64 {
        u64::try_from(self.now().as_millis()).unwrap_or(0) / 1000
    }

    pub fn random_bytes(&self) -> [u8; 32] {
        self.ambient.random_bytes()
    }

    /// The actor if `principal` acts as `named`, as of now: see [`Principals::acting`].
    pub fn acting(
        &self,
        principal: &Principal,
        named: Option<&PrincipalId>,
    ) -> Result<Actor, Problem> {
        self.principals.acting(principal, named, self.ambient.now())
    }

    /// The principal that the broker knows by this name, as of now: see [`Principals::named`].
    pub fn named(&self, workspace: &WorkspaceId, id: &PrincipalId) -> Option<Principal> {
        self.principals.named(workspace, id, self.ambient.now())
    }

    /// The workspaces that have principals whom the broker may know, as of now.
    pub fn workspaces(&self) -> BTreeSet<WorkspaceId> {
        self.principals.workspaces()
    }

    pub async fn admit(self: &Arc<Self>, caller: &Caller) -> Result<Admitted, Refused> {
        let principal = if let Some(principal) = &caller.vouched {
            principal.clone()
        } else {
            forgery::check(&caller.method, &caller.headers)?;
            self.authenticate(&caller.headers).await?
        };
        self.take_place(&key(&principal))?;
        caller.let_in.0.store(true, Ordering::Relaxed);
        Ok(Admitted {
            principal,
            door: Arc::clone(self),
            body: None,
            body_kib: 0,
            large: None,
        })
    }

    fn take_place(&self, key: &Key) -> Result<(), Refused> {
        let Limits {
            in_flight_max,
            in_flight_of_one_max,
            per_second_max,
            burst_max,
            // These two are checked when a body is read.
            bodies_kib_max: _,
            bodies_kib_of_one_max: _,
        } = self.limits;
        let now = Instant::now();
        let mut taken = self.taken();
        if taken.in_flight >= in_flight_max {
            return Err(busy(&format!(
                "{in_flight_max} requests at once, of all callers"
            )));
        }
        taken.sweep(now);
        let used = taken.by_one.entry(key.clone()).or_insert(Use {
            in_flight: 0,
            bodies_kib: 0,
            whole_at: now,
        });
        if used.in_flight >= in_flight_of_one_max {
            return Err(busy(&format!(
                "{in_flight_of_one_max} requests at once, of one principal"
            )));
        }
        let each = Duration::from_secs(1) / per_second_max.max(1);
        let whole_at = used.whole_at.max(now) + each;
        let ahead = whole_at
            .duration_since(now)
            .saturating_sub(each * burst_max.max(1));
        if !ahead.is_zero() {
            let limit = format!("{per_second_max} requests a second, of one principal");
            return Err(busy(&limit).retry_after(ahead));
        }
        used.whole_at = whole_at;
        used.in_flight += 1;
        taken.in_flight += 1;
        Ok(())
    }

    fn taken(&self) -> MutexGuard<'_, Taken> {
        // A panic cannot leave the counters half-changed, so a poisoned lock is safe to use.
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Admitted {
    /// Reads the JSON object in the body, if there is room for it. The room stays taken until
    /// `self` is dropped.
    pub async fn object(
        &mut self,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<Map<String, Value>, Refused> {
        let (_, value) = self.json(headers, body, &[body::JSON]).await?;
        Ok(body::object(value)?)
    }

    /// Like [`Self::object`], for a request that may carry a manifest, or the inputs or the output of a step.
    pub async fn large_object(
        &mut self,
        headers: &HeaderMap,
        body: Body,
        reader: Reader,
    ) -> Result<Map<String, Value>, Refused> {
        self.reserve(headers)?;
        let (value, slot) = body::large_json(headers, body, reader, &self.door.large).await?;
        self.large = slot;
        Ok(body::object(value)?)
    }

    /// Reads any JSON of one of these media types, under the rules of [`Self::object`], and returns
    /// the type too.
    pub async fn json(
        &mut self,
        headers: &HeaderMap,
        body: Body,
        kinds: &[&'static str],
    ) -> Result<(&'static str, Value), Refused> {
        self.reserve(headers)?;
        Ok(body::json(headers, body, kinds).await?)
    }

    fn reserve(&mut self, headers: &HeaderMap) -> Result<(), Refused> {
        let kib = body::bytes_at_most(headers).div_ceil(1024);
        let kib = u32::try_from(kib).unwrap_or(u32::MAX);
        self.take_room(kib)?;
        let Ok(room) = Arc::clone(&self.door.room).try_acquire_many_owned(kib) else {
            let limit = self.door.limits.bodies_kib_max;
            return Err(busy(&format!(
                "{limit} KiB of bodies at once, of all callers"
            )));
        };
        self.body = Some(room);
        Ok(())
    }

    /// Takes room from the principal's share, which keeps a slow sender from using up everybody's room.
    fn take_room(&mut self, kib: u32) -> Result<(), Refused> {
        let most = self.door.limits.bodies_kib_of_one_max;
        let mut taken = self.door.taken();
        if let Some(used) = taken.by_one.get_mut(&key(&self.principal)) {
            let all = used.bodies_kib.saturating_add(kib);
            if all > most {
                return Err(busy(&format!(
                    "{most} KiB of bodies at once, of one principal"
                )));
            }
            used.bodies_kib = all;
            self.body_kib += kib;
        }
        Ok(())
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let mut taken = self.door.taken();
        taken.in_flight = taken.in_flight.saturating_sub(1);
        if let Some(used) = taken.by_one.get_mut(&key(&self.principal)) {
            used.in_flight = used.in_flight.saturating_sub(1);
            used.bodies_kib = used.bodies_kib.saturating_sub(self.body_kib);
        }
    }
}

fn key(principal: &Principal) -> Key {
    (principal.workspace.clone(), principal.actor.id.clone())
}

fn busy(limit: &str) -> Refused {
    let detail = format!("the limit is {limit}: wait as long as `Retry-After` says");
    Refused::from(Problem::new(Code::RateLimited, detail)).retry_after(Duration::from_secs(1))
}
