//! Checks each erasure run against the requests, the retention period and the legal holds in the log.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    erasure::Target,
    event::Event,
    ids::{ErasureName, ExecutionId},
    record::RecordedEvent,
    retention::{LegalHold, RetentionChange},
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};

use super::{
    auditor::Auditor,
    rule::{Check, Rule, ensure},
};

#[derive(Default)]
pub(super) struct Erasures {
    keep_ms: Option<u64>,
    holds: Vec<LegalHold>,
    /// Whether each request includes unresolved work.
    requests: BTreeMap<(ErasureName, Target), bool>,
    /// The target that each execution is part of.
    targets: BTreeMap<ExecutionId, Target>,
    groups: BTreeMap<Target, Group>,
}

#[derive(Default)]
struct Group {
    histories: BTreeSet<AggregateId>,
    updated_at: Option<Timestamp>,
    /// Whether a failure or an incident may need an operator's attention.
    may_be_unresolved: bool,
    /// When the task expires, unless it is closed.
    open_until: Option<Timestamp>,
    is_erased: bool,
}

impl Erasures {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "other events only extend a history"
    )]
    pub fn apply(&mut self, recorded: &RecordedEvent) -> Check {
        match &recorded.event {
            Event::RetentionChanged(it) => match &it.change {
                RetentionChange::KeepMs(ms) => self.keep_ms = *ms,
                RetentionChange::Held(hold) => self.holds.push(hold.clone()),
                RetentionChange::Released(name) => self.holds.retain(|it| it.name != *name),
            },
            Event::ErasureRequested(it) => self.requests.extend(
                it.targets
                    .iter()
                    .map(|target| ((it.name.clone(), *target), it.include_unresolved)),
            ),
            Event::ErasureCancelled(it) => self.requests.retain(|(name, _), _| *name != it.name),
            Event::ErasureRecorded(it) => {
                let intact = it.fulfilled.iter().find(|target| !self.is_erased(**target));
                return ensure(intact.is_none(), Rule::Erasure, || {
                    format!("{intact:?} is reported as erased")
                });
            }
            Event::IntentReceived(it) => {
                self.targets.insert(
                    it.execution_id,
                    it.actor
                        .task
                        .map_or(Target::Execution(it.execution_id), |task| {
                            Target::Task(task.id)
                        }),
                );
            }
            _ => {}
        }
        let history = &recorded.subject.aggregate;
        let Some(target) = history
            .execution_id()
            .and_then(|it| self.targets.get(&it).copied())
            .or(Target::of(history))
        else {
            return Ok(());
        };
        let group = self.groups.entry(target).or_default();
        group.histories.insert(history.clone());
        group.updated_at = group.updated_at.max(Some(recorded.time()));
        match &recorded.event {
            Event::ExecutionFailed(_) | Event::IncidentRaised(_) => group.may_be_unresolved = true,
            Event::TaskOpened(it) => group.open_until = Some(it.expires_at),
            Event::TaskClosed(_) => group.open_until = None,
            _ => {}
        }
        ensure(!group.is_erased, Rule::Erasure, || {
            format!("`{}` extends {target}, which was erased", recorded.subject)
        })
    }

    fn is_erased(&self, target: Target) -> bool {
        self.groups.get(&target).is_some_and(|it| it.is_erased)
    }
}

impl Auditor {
    pub fn is_erased(&self, id: ExecutionId) -> bool {
        self.erasures
            .targets
            .get(&id)
            .is_some_and(|it| self.erasures.is_erased(*it))
    }

    /// Unless the verifier `is_idle`, a run may postpone any data.
    pub fn on_erased(&mut self, at: Timestamp, erased: &BTreeSet<AggregateId>, is_idle: bool) {
        self.check(at, None, |auditor| {
            let mut intact = auditor.erasures.groups.iter().filter(|it| !it.1.is_erased);
            let stray = erased
                .iter()
                .find(|history| !intact.clone().any(|it| it.1.histories.contains(history)));
            ensure(stray.is_none(), Rule::Erasure, || {
                format!("{stray:?} is not part of any target")
            })?;
            intact.try_for_each(|(target, group)| {
                auditor.check_group(at, *target, group, erased, is_idle)
            })
        });
        for group in self.erasures.groups.values_mut() {
            group.is_erased |= group.histories.is_subset(erased);
        }
    }

    fn check_group(
        &self,
        at: Timestamp,
        target: Target,
        group: &Group,
        erased: &BTreeSet<AggregateId>,
        is_idle: bool,
    ) -> Check {
        let Erasures {
            keep_ms,
            holds,
            requests,
            ..
        } = &self.erasures;
        let executions = || {
            group
                .histories
                .iter()
                .filter(|it| it.kind() == AggregateKind::Execution)
                .filter_map(AggregateId::execution_id)
        };
        let request = requests
            .iter()
            .filter(|it| it.0.1 == target)
            .map(|it| *it.1)
            .max();
        let is_expired = !matches!(target, Target::Schedule(_))
            && keep_ms
                .zip(group.updated_at)
                .is_some_and(|(ms, it)| it.plus_ms(ms) < at);
        let obstacles = [
            ("it is not due", request.is_none() && !is_expired),
            (
                "it is under a legal hold",
                holds.iter().any(|hold| {
                    hold.execution_ids.is_empty()
                        || executions().any(|it| hold.execution_ids.contains(&it))
                }),
            ),
            (
                "it has not finished",
                executions().any(|id| {
                    self.executions
                        .get(&id)
                        .is_some_and(super::execution::Execution::is_unfinished)
                }),
            ),
            ("it is open", group.open_until > Some(at)),
        ];
        let obstacle = obstacles.iter().find(|it| it.1).map(|it| it.0);
        if group.histories.is_disjoint(erased) {
            let may_wait = !is_idle || (group.may_be_unresolved && request != Some(true));
            return ensure(may_wait || obstacle.is_some(), Rule::Erasure, || {
                format!("{target} was kept")
            });
        }
        ensure(group.histories.is_subset(erased), Rule::Erasure, || {
            format!("only part of {target} was erased")
        })?;
        ensure(obstacle.is_none(), Rule::Erasure, || {
            format!(
                "{target} was erased although {}",
                obstacle.unwrap_or_default()
            )
        })
    }
}
