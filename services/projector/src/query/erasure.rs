//! `controlPlane.erasure.preview` and `.list`

mod search;

use std::{collections::BTreeSet, sync::Arc};

use auth::principals::Principal;
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    erasure::Target,
    event::Event,
    ids::WorkspaceId,
    operations::{
        access::{Access, AccessKind},
        erasure::{
            ErasureCandidate, ErasureRequest, ListInput, ListOutput, PreviewInput, PreviewOutput,
            TARGETS_MAX,
        },
    },
    position::{Position, Positions},
    problem::{Code, Problem},
    record::RecordedEvent,
    registry::Grant,
    subject::{AggregateId, AggregateKind},
};
use domain::{catalogue::Catalogue, erasure::Obstacle, retention::Retention};
use erasure::{
    assessment::{Assessor, Blocker, Unprocessed},
    receipt::Receipt,
    search::Match,
    target::{Lookup, look_up},
};
use journal::{
    erased::Hidden,
    history::{LoadError, ReadConsistency},
};

use self::search::Place;
use keeper::{Delay, index::Lookups as _};

use crate::{database::read::expired::lookup_problem, log, query_context::Api};

pub async fn preview(
    api: &Api,
    principal: &Principal,
    input: PreviewInput,
) -> Result<PreviewOutput, Problem> {
    let includes_unresolved = input.include_unresolved == Some(true);
    let invalid = |message: String| Err(one_finding("/targets", INVALID_VALUE, message));
    let permit = api.limiter.acquire(principal).await?;
    let inspector = Inspector::load(api, principal).await?;
    inspector.catch_up().await?;
    let mut items = Vec::new();
    let mut next_cursor = None;
    let mut matched_values = None;
    let mut names = None;
    match (input.containing, input.targets) {
        (Some(values), None) => {
            // A search can read anything that an export can.
            principal.require(Grant::EvidenceRead)?;
            principal.require(Grant::ExecutionRead)?;
            let (page, _permit) = search::page(
                api,
                &principal.workspace,
                &values,
                input.cursor.as_deref(),
                permit,
            )
            .await?;
            edge::access::note(Access::of(AccessKind::Export));
            for (place, found) in page.matches {
                let candidate = match place {
                    Place::Target(target) => inspector.inspect(target, includes_unresolved).await?,
                    Place::Permanent(history) => {
                        not_a_target(describe(&history), &Obstacle::NotErasable.to_string())
                    }
                    Place::Tombstone(history) => not_a_target(
                        format!("tombstone:{}", describe(&history)),
                        &Obstacle::Tombstone.to_string(),
                    ),
                    Place::AccessLog => not_a_target(
                        "access:log".to_owned(),
                        "the access log keeps this name until its records expire",
                    ),
                };
                items.push(ErasureCandidate {
                    found: Some(found.to_string()),
                    is_partial: Some(found.kind != Match::Whole),
                    is_eligible: (found.kind == Match::Eligible).then_some(true),
                    ..candidate
                });
            }
            next_cursor = page.next_cursor;
            matched_values = Some(page.matched_values.into_iter().collect());
            names = Some(page.names.into_iter().collect());
        }
        (None, Some(targets)) if targets.len() > TARGETS_MAX => {
            return invalid(format!("has more than {TARGETS_MAX} targets"));
        }
        (None, Some(targets)) => {
            for target in BTreeSet::from_iter(targets) {
                items.push(inspector.inspect(target, includes_unresolved).await?);
            }
        }
        _ => return invalid("specify either `containing` or `targets`".to_owned()),
    }
    Ok(PreviewOutput {
        items,
        matched_values,
        names,
        next_cursor,
        position: Some(inspector.position),
    })
}

pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    let _permit = api.limiter.acquire(principal).await?;
    let inspector = Inspector::load(api, principal).await?;
    let requests = &inspector.retention.requests;
    let items = match &input.name {
        Some(name) => vec![requests.get(name)?],
        None => requests.list(),
    };
    let named = input.name.and(items.first());
    let mut delay = None;
    if items.iter().any(|it| !it.pending.is_empty()) {
        delay = api
            .eraser_status
            .delay(&principal.workspace, api.host.now());
    }
    if delay.is_none() {
        delay = inspector.deletion_delay(named).await?;
    }
    if delay.is_none() && named.is_none() && inspector.retention.period.is_some() {
        let failure = api.eraser_status.expiry_delay(&principal.workspace);
        delay = failure.map(|it| it.to_string());
    }
    let mut obstacles = None;
    let mut receipt = None;
    if let Some(request) = named {
        receipt = inspector.receipt(request).await?;
        obstacles = Some(match inspector.obstacles(request).await {
            Err(problem) if problem.code == Code::PositionNotReached => {
                delay = Some(Delay::CatchingUp.to_string());
                Vec::new()
            }
            found => found?,
        });
    }
    Ok(ListOutput {
        items,
        obstacles,
        receipt,
        delay,
        position: Some(inspector.position),
    })
}

struct Inspector<'a> {
    api: &'a Api,
    workspace: &'a WorkspaceId,
    catalogue: Arc<Catalogue>,
    retention: Retention,
    position: Positions,
}

impl<'a> Inspector<'a> {
    async fn load(api: &'a Api, principal: &'a Principal) -> Result<Self, Problem> {
        let (retention, position) = super::retention::load(api, principal).await?;
        Ok(Self {
            api,
            workspace: &principal.workspace,
            catalogue: log::catalogue(&api.host).await?,
            retention,
            position,
        })
    }

    fn assessor(&self) -> Assessor<'_> {
        /// The verifier's present backlog will not affect a later run.
        static NONE: Unprocessed = Unprocessed::new();
        let host = &self.api.host;
        Assessor {
            journal: host.journal.as_ref(),
            catalogue: &self.catalogue,
            workspace: self.workspace,
            retention: &self.retention,
            unprocessed: &NONE,
            now: host.ambient.now(),
        }
    }

    /// Waits for the read model, which lists the histories of a target.
    async fn catch_up(&self) -> Result<(), Problem> {
        let host = &self.api.host;
        let end = log::end_positions(host, host.journal.streams()).await?;
        self.api.read_position.wait_for(Some(&end)).await
    }

    async fn obstacles(&self, request: &ErasureRequest) -> Result<Vec<ErasureCandidate>, Problem> {
        let pending: Vec<_> = self
            .retention
            .requests
            .pending()
            .filter(|it| it.1.name == request.name)
            .take(TARGETS_MAX)
            .collect();
        if !pending.is_empty() {
            self.catch_up().await?;
        }
        let mut obstacles = Vec::new();
        for (target, request) in pending {
            let mut candidate = match self.inspect(target, request.include_unresolved).await {
                // The target no longer exists, and the eraser will record that.
                Err(problem)
                    if matches!(
                        problem.code,
                        Code::ExecutionNotFound
                            | Code::TaskNotFound
                            | Code::ScheduleNotFound
                            | Code::ErasureNotFound
                    ) =>
                {
                    continue;
                }
                candidate => candidate?,
            };
            if let Some(lapse) = self.assessor().lapse(request) {
                candidate.obstacle = Some(lapse.to_string());
            }
            if candidate.is_target && candidate.obstacle.is_some() {
                obstacles.push(candidate);
            }
        }
        Ok(obstacles)
    }

    /// Returns why the bytes of one request, or of the whole workspace, are not being deleted.
    async fn deletion_delay(
        &self,
        request: Option<&ErasureRequest>,
    ) -> Result<Option<String>, Problem> {
        if self.retention.deleting().is_empty() || request.is_some_and(|it| it.delete_by.is_none())
        {
            return Ok(None);
        }
        let hidden = self.api.host.journal.hidden().await;
        let obstacle = hidden.map_err(|it| log::unavailable(&it))?.obstacle;
        if obstacle.as_deref() != Some(Hidden::IN_CATALOGUE) {
            return Ok(obstacle);
        }
        // The sweeper reports that obstacle for the whole log. It delays only the records of schedules.
        let mut requested = BTreeSet::<Target>::new();
        for (_, recorded) in self.history().await? {
            if let Event::ErasureRequested(event) = &recorded.event
                && request.is_none_or(|it| it.name == event.name)
            {
                requested.extend(&event.targets);
            } else if let Event::ErasureRecorded(record) = &recorded.event
                && self.retention.deleting().contains_key(&recorded.version())
                && !record.schedules.is_empty()
                && !record.fulfilled.is_disjoint(&requested)
            {
                return Ok(Some(Hidden::IN_CATALOGUE.to_owned()));
            }
        }
        Ok(None)
    }

    async fn history(&self) -> Result<Vec<(Position, RecordedEvent)>, Problem> {
        let erasures = AggregateId::erasures(self.workspace.clone());
        log::history(&self.api.host, &erasures, ReadConsistency::Confirmed).await
    }

    async fn receipt(&self, request: &ErasureRequest) -> Result<Option<String>, Problem> {
        let Some(signer) = &self.api.signer else {
            return Ok(None);
        };
        if Receipt::obstacle(request).is_some() {
            return Ok(None);
        }
        let history = self.history().await?;
        let receipt = Receipt::of(request, history.iter().map(|it| &it.1));
        Ok(receipt.map(|it| it.sign(signer)))
    }

    async fn hold_on_message(&self, target: Target) -> Result<Option<String>, Problem> {
        let Target::Message(sequence) = target else {
            unreachable!("every other target has a history")
        };
        let journal = &self.api.host.journal;
        let next = journal.rejections(self.workspace, sequence.saturating_sub(1), 1);
        let next = next.await.map_err(|it| log::unavailable(&it))?;
        let message = next.first().filter(|it| it.0 == sequence);
        let hold = message.and_then(|it| self.assessor().hold_on_message(sequence, &it.1));
        Ok(hold.map(|it| it.to_string()))
    }

    async fn inspect(
        &self,
        target: Target,
        includes_unresolved: bool,
    ) -> Result<ErasureCandidate, Problem> {
        let assessor = self.assessor();
        match look_up(assessor.journal, self.workspace, target)
            .await
            .map_err(log::load_error)?
        {
            Lookup::Found => {}
            Lookup::Erased => return Ok(already_erased(target)),
            Lookup::Invalid(problem) => return Err(problem),
        }
        let found = self
            .api
            .reader
            .members(self.workspace, target)
            .await
            .map_err(lookup_problem)?;
        // The target itself can be newer than the read model.
        let own = target.history(self.workspace);
        let mut members = Vec::from_iter(&own);
        members.extend(found.iter().skip(1).map(|it| &it.history));
        let obstacle = match &own {
            None => self.hold_on_message(target).await?,
            Some(root) => {
                let assessed = match assessor.group(root, &members, includes_unresolved).await {
                    Err(LoadError::Erased(_)) => return Ok(already_erased(target)),
                    assessed => assessed.map_err(log::load_error)?,
                };
                Blocker::find(&members, &assessed).map(|Blocker { history, obstacle }| {
                    if history.id() == root.id() {
                        obstacle.to_string()
                    } else {
                        format!("execution {}: {obstacle}", history.id())
                    }
                })
            }
        };
        let executions = members
            .iter()
            .filter(|it| it.kind() == AggregateKind::Execution)
            .count() as u64;
        Ok(ErasureCandidate {
            id: target.to_string(),
            is_target: true,
            executions,
            obstacle,
            found: None,
            is_partial: None,
            is_eligible: None,
        })
    }
}

fn already_erased(target: Target) -> ErasureCandidate {
    not_a_target(target.to_string(), "it was already erased")
}

fn not_a_target(id: String, obstacle: &str) -> ErasureCandidate {
    ErasureCandidate {
        id,
        is_target: false,
        executions: 0,
        obstacle: Some(obstacle.to_owned()),
        found: None,
        is_partial: None,
        is_eligible: None,
    }
}

fn describe(history: &AggregateId) -> String {
    format!("{}:{}", history.kind().as_str(), history.id())
}
