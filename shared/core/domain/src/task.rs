//! The task aggregate: what an agent has read, declared and been allowed across its calls.
//!
//! The verifier appends a call before the verdict that allows it to start. The optimistic concurrency check on that
//! append orders the call against other calls, declarations and revocations.
//!
//! * [`access`]: the tokens of a task
//! * `amounts`: compares a payment with the user's messages
//! * `attempt`: the calls that have not been allowed to start
//! * [`call`]: the facts that a task gives a step, and the event that records the step
//! * `evidence`: the signs of an injection
//! * `sites`: what a site covers
//! * [`identical`]: the steps that a call repeats
//! * [`requests`]: the decisions on requests to declare, revoke and close
//! * `origin`: where the value of a sensitive input came from
//! * [`request_text`]: finds a value in the user's messages
//! * `result`: the event that records the result of a call
//! * [`scope`], `standing`: what a standing approval covers
//! * [`targets`]: the checks of a call as a whole
//! * [`thread`]: the tasks of the messages from a channel
//! * [`values`]: how values are compared
//! * [`view`]: the read view
//! * `words`: splits prose into words and addresses

pub mod access;
mod amounts;
mod attempt;
pub mod call;
mod evidence;
pub mod identical;
mod origin;
pub mod request_text;
pub mod requests;
mod result;
pub mod scope;
mod sites;
mod standing;
pub mod targets;
pub mod thread;
pub mod values;
pub mod view;
mod words;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use compiler::rules::Rules;
use contracts::{
    canonical::Digest,
    event::Event,
    events::task::{TaskCallRecorded, TaskContinued},
    facts::{Actor, ActorType},
    ids::{ExecutionId, Fingerprint, PrincipalId, StepId, TaskId, WorkspaceId},
    operations::intent::{CALLER_CHANNEL, MCP_CHANNEL},
    record::{Head, RecordedEvent},
    task::{DataLabel, DeclaredStep, ResultValues, TaskCall, TaskSummary, TrustedValue},
    time::Timestamp,
};
use uuid::Uuid;

pub use self::words::is_iban;
use self::{access::TaskAccess, call::CallRecord, identical::IdentityIndex};
use crate::{catalogue::Catalogue, execution::intake::derive_uuid};

/// Before rules 4, the number of recent calls that are searched for a repeated verdict, and of calls whose result is
/// awaited. Later rules forget no call. A task has a bounded number of them.
const LEGACY_CALLS_MAX: usize = 64;

/// The number of values that a task remembers. Further values have an unknown origin.
const TRUSTED_MAX: usize = 4096;
const MENTIONED_MAX: usize = 8192;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Task {
    pub access: TaskAccess,
    pub summary: TaskSummary,
    /// The user's messages after the first, oldest first.
    continued: Vec<Arc<TaskContinued>>,
    declared: Option<Vec<Declaration>>,
    /// The number of later messages when the task last declared its steps. Steps that come with a message do not set it.
    declared_after: Option<usize>,
    /// The steps of that declaration. Repeating it adds no uses.
    last_declared: Vec<DeclaredStep>,
    /// The latest call with each key. An implicit task has at most the call of its last event.
    records: BTreeMap<Fingerprint, CallRecord>,
    /// The calls whose result is not recorded yet, by number.
    awaited: BTreeMap<u64, Arc<TaskCallRecorded>>,
    /// The call that first returned each value.
    trusted: BTreeMap<Fingerprint, Arc<TaskCall>>,
    mentioned: BTreeMap<Fingerprint, Arc<TaskCall>>,
    /// Values from trusted fields that the task could have written itself.
    ignored: BTreeMap<Fingerprint, Arc<TaskCall>>,
    /// For each value that a step used without a trusted origin, the number of the user's messages at that time.
    attempted: BTreeMap<Fingerprint, usize>,
    /// The number of the user's messages when `attempted` became full. Later ones make no value trusted.
    messages_when_full: Option<usize>,
    identities: IdentityIndex,
    /// The steps that have, or may have, made a payment, by payment and call number.
    payments: BTreeMap<(Fingerprint, u64), (ExecutionId, StepId)>,
    /// The executions of the payments with an unknown outcome, by call number.
    unresolved: BTreeMap<u64, ExecutionId>,
    /// The number of calls that changed something after the task read untrusted content, by store.
    planting_calls: BTreeMap<Option<String>, u64>,
    /// See [`TaskCallRecorded`].
    chosen: BTreeSet<Fingerprint>,
    guessed: BTreeSet<Fingerprint>,
    /// The numbers of the calls that fetched a page, and the links in those pages.
    fetches: BTreeSet<u64>,
    links: BTreeSet<Fingerprint>,
    /// The values that appeared beside instructions.
    instructed: BTreeMap<Fingerprint, Arc<TaskCall>>,
    last_instructions: Option<Arc<TaskCall>>,
    /// The latest call with trusted fields, if its result had a value in none of them.
    unmatched: Option<Arc<TaskCall>>,
}

/// An implicit task. Its whole state is in its last event, because its history never ends.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ImplicitTask(pub Task);

#[derive(Debug, Clone, PartialEq)]
struct Declaration {
    step: DeclaredStep,
    /// The digests of the inputs in `step.with`.
    fields: BTreeMap<String, Digest>,
    /// The keys of the calls that used the step.
    used_by: BTreeSet<Fingerprint>,
}

/// Returns whether a request comes from an agent. MCP clients and SDK calls count, even with a user's token.
pub fn is_agent(requester: &Actor, channel: Option<&str>) -> bool {
    requester.kind == ActorType::Agent || matches!(channel, Some(MCP_CHANNEL | CALLER_CHANNEL))
}

/// Returns the ID of a principal's implicit task. A later principal with the same name has another one.
pub fn implicit_id(catalogue: &Catalogue, workspace: &WorkspaceId, id: &PrincipalId) -> TaskId {
    /// A project-specific namespace, generated randomly once.
    const NAMESPACE: Uuid = Uuid::from_u128(0x3e8b_71c2_5a09_4d6f_9b24_c7f0_18ad_63e5);
    let entry = catalogue.principals().get(workspace, id);
    let since = entry.and_then(|it| it.name_since).unwrap_or(0).to_string();
    TaskId::of(derive_uuid(
        &NAMESPACE,
        [workspace.as_str(), "implicit", id.as_str(), &since],
    ))
}

impl Task {
    #[must_use]
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events change only `access`"
    )]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        self.access = self.access.evolve(recorded);
        if self.access.opened.is_none() {
            self.records.clear();
        }
        match &recorded.event {
            Event::TaskOpened(event) => {
                if let Some(steps) = &event.steps {
                    self.declare(steps);
                }
            }
            Event::TaskContinued(event) => {
                self.continued.push(Arc::clone(event));
                if !event.steps.is_empty() {
                    self.add_steps(&event.steps);
                }
            }
            Event::TaskDeclared(event) => self.declare(&event.steps),
            Event::TaskApprovalRevoked(event) => self.summary = event.summary.clone(),
            Event::TaskClosed(event) => self.summary = event.summary.clone(),
            Event::TaskCallRecorded(event) => self.add_call(event),
            Event::TaskValuesAttempted(event) => self.add_attempt(event),
            Event::TaskResultRecorded(event) if event.is_unresolved => {
                let call = self.awaited.get(&event.call);
                self.unresolved
                    .extend(call.map(|it| (event.call, it.call.execution_id)));
            }
            Event::TaskResultRecorded(event) => {
                self.unresolved.remove(&event.call);
                if event.is_unpaid
                    && let Some(call) = self.awaited.get(&event.call)
                    && let Some(payment) = call.payment.clone()
                {
                    self.payments.remove(&(payment, event.call));
                }
                self.add_result(event.call, &event.values);
            }
            _ => {}
        }
        self
    }

    fn declare(&mut self, steps: &[DeclaredStep]) {
        self.declared_after = Some(self.continued.len());
        self.last_declared = steps.to_vec();
        self.add_steps(steps);
    }

    fn add_steps(&mut self, steps: &[DeclaredStep]) {
        let declared = self.declared.get_or_insert_default();
        declared.extend(declarations(steps));
    }

    pub fn head(&self) -> Option<&Head> {
        self.access.head.as_ref()
    }

    pub fn version(&self) -> u64 {
        self.head().map_or(0, |head| head.version)
    }

    /// Returns whether the task is open, or is implicit and has a standing approval.
    pub fn is_active(&self, now: Timestamp) -> bool {
        let mut approvals = self.summary.approvals.iter();
        !self.access.has_ended(now)
            && (self.access.opened.is_some() || approvals.any(|it| it.is_active(now)))
    }

    /// Returns the user's messages, oldest first.
    fn requests(&self) -> impl Iterator<Item = &String> {
        let first = self.access.opened.iter().map(|it| &it.request);
        first.chain(self.continued.iter().map(|it| &it.request))
    }

    /// Returns the executions of the calls that have no recorded result.
    pub fn possibly_unfinished(&self) -> BTreeSet<ExecutionId> {
        self.awaited().map(|it| it.call.execution_id).collect()
    }

    /// Returns the calls whose result must be recorded before the task's next verdict, once they have one.
    pub fn awaited(&self) -> impl Iterator<Item = &Arc<TaskCallRecorded>> {
        self.awaited.values()
    }

    pub fn add_call(&mut self, event: &Arc<TaskCallRecorded>) {
        self.summary = event.summary.clone();
        if event.may_plant {
            *self.planting_calls.entry(event.store.clone()).or_default() += 1;
        }
        if self.access.opened.is_some() {
            extend_up_to(&mut self.chosen, &event.chosen, TRUSTED_MAX);
            extend_up_to(&mut self.guessed, &event.guessed, TRUSTED_MAX);
            self.fetches
                .extend(event.fetches.then_some(event.call.number));
        }
        if let Some(identity) = event.identity.as_ref().or(event.clears.as_ref()) {
            self.identities.add_allowed(&event.call, identity);
        }
        if let Some(identity) = &event.clears {
            self.identities.clear(identity, event.call.execution_id);
        }
        if let Some(identity) = &event.identity {
            self.identities
                .add((event.call.execution_id, event.step_id.clone()), identity);
        }
        if let Some(payment) = event.payment.clone() {
            let step = (event.call.execution_id, event.step_id.clone());
            self.payments.insert((payment, event.call.number), step);
        }
        let declared = self.declared.as_mut().zip(event.declared);
        if let Some(step) = declared.and_then(|(steps, index)| steps.get_mut(index as usize)) {
            step.used_by.insert(event.key.clone());
        }
        self.records
            .insert(event.key.clone(), CallRecord::of(event));
        if is_awaited(event) {
            self.awaited.insert(event.call.number, Arc::clone(event));
        }
        if !Rules::recorded(event.rules).recognize_similar_effects()
            && self.awaited.len() > LEGACY_CALLS_MAX
        {
            self.awaited.pop_first();
        }
    }

    /// Remembers the values in the result of the awaited call with this number.
    pub fn add_result(&mut self, number: u64, values: &ResultValues) {
        let Some(call) = self.awaited.remove(&number) else {
            return;
        };
        let source = Arc::new(call.call.clone());
        extend_up_to(&mut self.links, &values.links, MENTIONED_MAX);
        if let Some(instructed) = &values.instructed {
            remember(
                &mut self.instructed,
                instructed.iter(),
                &source,
                TRUSTED_MAX,
            );
            self.last_instructions = Some(Arc::clone(&source));
        }
        if !call.trusted_outputs.is_empty() {
            self.unmatched = values.is_unmatched.then(|| Arc::clone(&source));
        }
        // A hijacked agent could write a value and then read it back from a trusted field.
        let writes = self.planting_calls.get(&call.store).copied().unwrap_or(0);
        if writes == u64::from(call.may_plant) {
            let is_new = |it: &&TrustedValue| !call.supplied.contains(&it.loose);
            let trusted = values.trusted.iter().filter(is_new);
            remember(
                &mut self.trusted,
                trusted.map(|it| &it.exact),
                &source,
                TRUSTED_MAX,
            );
        }
        let exact = values.trusted.iter().map(|it| &it.exact);
        let ignored = exact.filter(|it| !self.trusted.contains_key(*it));
        remember(&mut self.ignored, ignored, &source, TRUSTED_MAX);
        remember(
            &mut self.mentioned,
            // A value that the agent had already used did not come from this result.
            values
                .mentioned
                .iter()
                .filter(|it| !self.attempted.contains_key(*it)),
            &source,
            MENTIONED_MAX,
        );
    }
}

/// Returns whether the task needs the call's result.
pub fn is_awaited(call: &TaskCallRecorded) -> bool {
    call.labels.contains(&DataLabel::Untrusted)
        || !call.trusted_outputs.is_empty()
        || call.payment.is_some()
        || call.runs_in_caller
}

fn extend_up_to(known: &mut BTreeSet<Fingerprint>, values: &BTreeSet<Fingerprint>, max: usize) {
    let room = max - known.len();
    known.extend(values.iter().take(room).cloned());
}

fn remember<'a>(
    known: &mut BTreeMap<Fingerprint, Arc<TaskCall>>,
    values: impl Iterator<Item = &'a Fingerprint>,
    source: &Arc<TaskCall>,
    max: usize,
) {
    for value in values {
        if known.len() < max && !known.contains_key(value) {
            known.insert(value.clone(), Arc::clone(source));
        }
    }
    assert!(
        known.len() <= max,
        "a task remembers a bounded number of values"
    );
}

fn declarations(steps: &[DeclaredStep]) -> Vec<Declaration> {
    let declaration = |step: &DeclaredStep| Declaration {
        step: step.clone(),
        fields: values::field_digests(step.with.iter().flatten()),
        used_by: BTreeSet::new(),
    };
    steps.iter().map(declaration).collect()
}

impl AsRef<Self> for Task {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl AsRef<Task> for ImplicitTask {
    fn as_ref(&self) -> &Task {
        &self.0
    }
}
