//! The principals that were added through the API, and checks for their tokens and for what agents can reach.

use std::collections::BTreeMap;

use contracts::{
    canonical::Digest,
    event::Event,
    events::executor::LapseCause,
    facts::Actor,
    ids::{ExecutionId, PrincipalId},
    principal::Permissions,
    record::RecordedEvent,
    time::Timestamp,
};

use super::{
    auditor::Auditor,
    execution::Execution,
    rule::{Check, Rule, ensure},
};

/// `shared/docs/operations/users.md`: a change takes effect on every replica within a second.
const PROPAGATION_MS: u64 = 1000;

#[derive(Default)]
pub(super) struct Principals {
    /// In the order in which they were added. A reused name has several accounts.
    accounts: Vec<Account>,
    tokens: BTreeMap<Digest, Token>,
}

/// One principal. All numbers are catalog positions.
struct Account {
    id: PrincipalId,
    /// The position at which the principal was added, if its name had been used before.
    name_since: Option<u64>,
    revoked: Option<u64>,
    /// The permissions, each with the position at which they were assigned.
    permissions: Vec<(u64, Permissions)>,
}

struct Token {
    /// The index in [`Principals::accounts`].
    account: usize,
    issued_at: Timestamp,
    revoked_at: Option<Timestamp>,
}

impl Account {
    fn is(&self, actor: &Actor) -> bool {
        self.id == actor.id && self.name_since == actor.name_since
    }

    /// Returns whether the principal had a role at a position. Its first roles also apply to earlier positions.
    fn has_role(&self, role: &str, sequence: u64) -> bool {
        let assigned = self.permissions.iter().rfind(|(at, _)| *at <= sequence);
        let assigned = assigned.or(self.permissions.first());
        assigned.is_some_and(|(_, it)| it.roles.contains(role))
    }
}

impl Principals {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only events about principals matter here"
    )]
    pub fn apply(&mut self, now: Timestamp, sequence: u64, event: &Event) {
        match event {
            Event::PrincipalAdded(event) => {
                let id = &event.principal_id;
                self.accounts.push(Account {
                    id: id.clone(),
                    name_since: self.latest(id).map(|_| sequence),
                    revoked: None,
                    permissions: vec![(sequence, event.permissions.clone())],
                });
                for token in &event.tokens {
                    self.issue(id, token.hash, now);
                }
            }
            Event::PrincipalChanged(event) => {
                if let Some(account) = self.latest_mut(&event.principal_id) {
                    let permissions = event.permissions.clone();
                    account.permissions.push((sequence, permissions));
                }
            }
            Event::PrincipalTokensChanged(event) => {
                // Simulated rotations have no overlap, so they revoke every earlier token.
                self.revoke_tokens(&event.principal_id, now);
                for token in &event.issued {
                    self.issue(&event.principal_id, token.hash, now);
                }
            }
            Event::PrincipalRevoked(event) => {
                self.revoke_tokens(&event.principal_id, now);
                if let Some(account) = self.latest_mut(&event.principal_id) {
                    account.revoked.get_or_insert(sequence);
                }
            }
            _ => {}
        }
    }

    /// Returns why a vote by `voter` no longer counts at a position, or `None` if it still does.
    pub fn lapse_cause(&self, voter: &Actor, sequence: u64) -> Option<LapseCause> {
        let account = self.account_of(voter)?;
        if account.revoked.is_some_and(|at| at <= sequence) {
            return Some(LapseCause::Revoked);
        }
        (!account.has_role("approver", sequence)).then_some(LapseCause::GrantRemoved)
    }

    fn latest(&self, id: &PrincipalId) -> Option<usize> {
        self.accounts.iter().rposition(|it| it.id == *id)
    }

    fn latest_mut(&mut self, id: &PrincipalId) -> Option<&mut Account> {
        self.accounts.iter_mut().rfind(|it| it.id == *id)
    }

    fn account_of(&self, actor: &Actor) -> Option<&Account> {
        self.accounts.iter().find(|it| it.is(actor))
    }

    fn owner_of(&self, token: &Digest) -> Option<&Account> {
        self.accounts.get(self.tokens.get(token)?.account)
    }

    fn issue(&mut self, id: &PrincipalId, hash: Digest, issued_at: Timestamp) {
        let token = self.latest(id).map(|account| Token {
            account,
            issued_at,
            revoked_at: None,
        });
        self.tokens.extend(token.map(|token| (hash, token)));
    }

    fn revoke_tokens(&mut self, id: &PrincipalId, now: Timestamp) {
        let account = self.latest(id);
        let tokens = self.tokens.values_mut();
        for token in tokens.filter(|it| Some(it.account) == account) {
            token.revoked_at.get_or_insert(now);
        }
    }
}

impl Auditor {
    /// Checks whether intake authenticated a request that was sent at `sent_at` with the token of this hash.
    pub fn on_authenticated(
        &mut self,
        at: Timestamp,
        sent_at: Timestamp,
        hash: Digest,
        is_accepted: bool,
    ) {
        self.check(at, None, |auditor| {
            let Some(token) = auditor.shared.principals.tokens.get(&hash) else {
                return Ok(());
            };
            let (issued_at, revoked_at) = (token.issued_at, token.revoked_at);
            let is_correct = if is_accepted {
                revoked_at.is_none_or(|at| sent_at <= at.plus_ms(PROPAGATION_MS))
            } else {
                revoked_at.is_some() || sent_at <= issued_at
            };
            ensure(is_correct, Rule::TokenValidity, || {
                let result = if is_accepted { "accepted" } else { "rejected" };
                format!(
                    "a token issued at {issued_at} and revoked at {revoked_at:?} was {result} at {sent_at}"
                )
            })
        });
    }

    /// Checks a response that either confirmed or denied that an execution exists. The caller, who used the token
    /// of this hash, is an agent or has just submitted the execution.
    pub fn on_reached(&mut self, at: Timestamp, hash: Digest, id: ExecutionId, is_found: bool) {
        self.check(at, Some(id), |auditor| {
            let caller = auditor.shared.principals.owner_of(&hash);
            let Some((caller, execution)) = caller.zip(auditor.executions.get(&id)) else {
                return Ok(());
            };
            let requester = &execution.requester;
            ensure(caller.is(requester) == is_found, Rule::Ownership, || {
                let result = if is_found { "found" } else { "did not find" };
                format!(
                    "`{}` (since {:?}) {result} an execution of `{}` (since {:?})",
                    caller.id, caller.name_since, requester.id, requester.name_since
                )
            })
        });
    }
}

impl Execution {
    /// Checks that an agent's command is stored only in an execution that this very agent requested.
    pub(super) fn check_owner(&self, recorded: &RecordedEvent, principals: &Principals) -> Check {
        let author = author_of(&recorded.event).and_then(|by| principals.account_of(by));
        let Some(agent) = author.filter(|it| it.has_role("agent", u64::MAX)) else {
            return Ok(());
        };
        ensure(agent.is(&self.requester), Rule::Ownership, || {
            let (name, requester) = (recorded.event.name(), &self.requester);
            format!(
                "`{name}` by `{}` (since {:?}) is stored in an execution of `{}` (since {:?})",
                agent.id, agent.name_since, requester.id, requester.name_since
            )
        })
    }
}

/// Returns the principal whose command an execution's event records.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "no other event records a command on an existing execution"
)]
fn author_of(event: &Event) -> Option<&Actor> {
    match event {
        Event::PlanDrafted(event) => Some(&event.by),
        Event::PlanVerificationRequested(event) => Some(&event.by),
        Event::ExecutionStartRequested(event) => Some(&event.by),
        Event::ExecutionApproved(event) => Some(&event.by),
        Event::ExecutionRejected(event) => Some(&event.by),
        Event::StepReported(event) => event.by.as_ref(),
        Event::CancelRequested(event) => Some(&event.by),
        Event::Paused(event) => Some(&event.by),
        Event::Resumed(event) => Some(&event.by),
        Event::RetryRequested(event) => Some(&event.by),
        Event::StepCorrected(event) => Some(&event.by),
        Event::StepReopened(event) => Some(&event.by),
        Event::StepResolved(event) => Some(&event.by),
        Event::ExecutionSignalled(event) => Some(&event.by),
        Event::ExecutionCommented(event) => Some(&event.by),
        Event::CallerReported(event) => Some(&event.by),
        _ => None,
    }
}
