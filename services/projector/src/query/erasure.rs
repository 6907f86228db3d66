//! `controlPlane.erasure.preview` and `.list`

mod search;

use std::{collections::BTreeSet, sync::Arc};

use auth::principals::Principal;
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    erasure::Target,
    ids::WorkspaceId,
    operations::{
        access::{Access, AccessKind},
        erasure::{
            ErasureCandidate, ListInput, ListOutput, PreviewInput, PreviewOutput, TARGETS_MAX,
        },
    },
    position::Positions,
    problem::{Code, Problem},
    registry::Grant,
    subject::{AggregateId, AggregateKind},
};
use domain::{catalogue::Catalogue, erasure::Obstacle, retention::Retention};
use erasure::{
    assessment::{Assessor, Unprocessed},
    search::Match,
    target::{Lookup, look_up},
};

use self::search::Place;
use crate::{log, query_context::Api};

pub async fn preview(
    api: &Api,
    principal: &Principal,
    input: PreviewInput,
) -> Result<PreviewOutput, Problem> {
    let includes_unresolved = input.include_unresolved == Some(true);
    let invalid = |message: String| Err(one_finding("/targets", INVALID_VALUE, message));
    let permit = api.limiter.acquire(principal).await?;
    let inspector = Inspector::load(api, principal).await?;
    let mut items = Vec::new();
    let mut next_cursor = None;
    let mut matched_values = None;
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
                };
                items.push(ErasureCandidate {
                    found: Some(found.to_string()),
                    is_partial: Some(found.kind == Match::Partial),
                    ..candidate
                });
            }
            next_cursor = page.next_cursor;
            matched_values = Some(page.matched_values.into_iter().collect());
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
    let position = Some(inspector.position.clone());
    let Some(name) = input.name else {
        return Ok(ListOutput {
            items: requests.list(),
            obstacles: None,
            position,
        });
    };
    let pending: Vec<_> = requests
        .pending()
        .filter(|it| it.1.name == name)
        .take(TARGETS_MAX)
        .collect();
    let mut obstacles = Vec::new();
    for (target, request) in pending {
        let mut candidate = match inspector.inspect(target, request.include_unresolved).await {
            // The target no longer exists, and the next run will record that.
            Err(problem)
                if matches!(
                    problem.code,
                    Code::ExecutionNotFound | Code::TaskNotFound | Code::ErasureNotFound
                ) =>
            {
                continue;
            }
            candidate => candidate?,
        };
        candidate.obstacle = inspector
            .assessor()
            .lapse(request)
            .map(|it| it.to_string())
            .or(candidate.obstacle);
        obstacles.extend(candidate.obstacle.is_some().then_some(candidate));
    }
    Ok(ListOutput {
        items: vec![requests.get(&name)?],
        obstacles: Some(obstacles),
        position,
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
            Lookup::Erased => return Ok(not_a_target(target.to_string(), "it was already erased")),
            Lookup::Invalid(problem) => return Err(problem),
        }
        let members = self.members(target).await?;
        let obstacle = match members.first() {
            None => assessor.hold_on(None).map(|it| it.to_string()),
            Some(root) => {
                let assessed = assessor
                    .group(
                        root,
                        &members.iter().collect::<Vec<_>>(),
                        includes_unresolved,
                    )
                    .await
                    .map_err(log::load_error)?;
                members
                    .iter()
                    .zip(assessed)
                    .find_map(|(member, it)| match it {
                        Ok(_) | Err(Obstacle::Related(_)) => None,
                        Err(obstacle) if member.id() == root.id() => Some(obstacle.to_string()),
                        Err(obstacle) => Some(format!("execution {}: {obstacle}", member.id())),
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
        })
    }

    /// Returns the histories of a target, starting with its own.
    async fn members(&self, target: Target) -> Result<Vec<AggregateId>, Problem> {
        let Api {
            host,
            reader,
            read_position,
            ..
        } = self.api;
        let mut members = Vec::from_iter(target.history(self.workspace));
        if let Target::Task(task) = target {
            read_position
                .wait_for(Some(
                    &log::end_positions(host, host.journal.streams()).await?,
                ))
                .await?;
            let executions = reader.executions_of_task(self.workspace, task).await?;
            members.extend(
                executions
                    .into_iter()
                    .map(|it| AggregateId::execution(self.workspace.clone(), it)),
            );
        }
        for execution in members
            .iter()
            .filter_map(AggregateId::execution_id)
            .collect::<Vec<_>>()
        {
            let incidents = AggregateId::incident(self.workspace.clone(), &execution.to_string());
            if host
                .journal
                .exists(&incidents)
                .await
                .map_err(|it| log::load_error(it.into()))?
            {
                members.push(incidents);
            }
        }
        Ok(members)
    }
}

fn not_a_target(id: String, obstacle: &str) -> ErasureCandidate {
    ErasureCandidate {
        id,
        is_target: false,
        executions: 0,
        obstacle: Some(obstacle.to_owned()),
        found: None,
        is_partial: None,
    }
}

fn describe(history: &AggregateId) -> String {
    format!("{}:{}", history.kind().as_str(), history.id())
}
