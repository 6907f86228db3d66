//! `controlPlane.principal.get` and `.list`

use auth::principals::Principal;
use contracts::{
    facts::{Actor, ActorType},
    ids::{ExecutionId, PrincipalId, StepId, WorkspaceId},
    operations::principal::{
        GetInput, GetOutput, ListInput, ListOutput, OpenVote, WORK_ITEMS_MAX, Work,
    },
    problem::{Code, Problem},
    registry::OperationName,
    subject::AggregateId,
};
use domain::execution::{Execution, steps::unused_votes};
use domain::principal::{
    Rejection,
    directory::{Directory, Entry},
};
use journal::history::ReadConsistency;

use super::{Findings, cursor::ListId, quorum::Approvers};
use crate::{
    database::read::{
        approvals::PendingApproval,
        executions::{ExecutionFilter, PageStart},
        schedules::ScheduleFilter,
    },
    log,
    query_context::Api,
};

pub async fn get(api: &Api, principal: &Principal, input: GetInput) -> Result<GetOutput, Problem> {
    let workspace = &principal.workspace;
    let id = &input.principal_id;
    api.read_position.wait_for(input.at_least.as_ref()).await?;
    let catalogue = log::catalogue(&api.host).await?;
    let providers = api.authenticator.principals().providers();
    let unrecorded = Entry::default();
    let entry = match catalogue.principals().get(workspace, id) {
        Some(entry) => entry,
        None if providers.is_some_and(|providers| providers.issues(id)) => &unrecorded,
        None => {
            let detail = Rejection::NotFound(id.clone()).to_string();
            return Err(Problem::new(Code::PrincipalNotFound, detail));
        }
    };
    let owner = Actor {
        task: None,
        kind: ActorType::User,
        id: id.clone(),
        grants: [].into(),
        via: None,
        name_since: entry.name_since,
        client: None,
    };
    let _permit = api.limiter.acquire(principal).await?;
    Ok(GetOutput {
        principal: entry.history.summary(id),
        work: work(api, principal, owner, catalogue.principals()).await?,
        position: Some(log::catalogue_position(catalogue.sequence())),
    })
}

/// The number of some approval requests, and the first of them.
#[derive(Default)]
struct Steps {
    first: Vec<OpenVote>,
    count: u64,
}

impl Steps {
    fn add(&mut self, execution_id: ExecutionId, step: &StepId) {
        self.count += 1;
        if self.count <= u64::from(WORK_ITEMS_MAX) {
            let step_id = step.clone();
            self.first.push(OpenVote {
                execution_id,
                step_id,
            });
        }
    }
}

async fn votes(api: &Api, workspace: &WorkspaceId, voter: &PrincipalId) -> Result<Steps, Problem> {
    let mut steps = Steps::default();
    for id in api.reader.approved_by(workspace, voter).await? {
        let aggregate = AggregateId::execution(workspace.clone(), id);
        let history = log::history(&api.host, &aggregate, ReadConsistency::Nearest).await?;
        let events: Vec<_> = history.into_iter().map(|(_, event)| event).collect();
        let execution = Execution::fold(&events);
        let states = execution.valid_state().into_iter();
        for step in states.flat_map(|known| unused_votes(known, voter)) {
            steps.add(id, step);
        }
    }
    Ok(steps)
}

async fn work(
    api: &Api,
    caller: &Principal,
    owner: Actor,
    directory: &Directory,
) -> Result<Work, Problem> {
    let workspace = &caller.workspace;
    let reader = &api.reader;
    let now = api.host.now();
    let principals = api.authenticator.principals();
    let approvers = Approvers::of(workspace, directory, principals);
    let votes = votes(api, workspace, &owner.id).await?;
    let mut quorums = Steps::default();
    let visit = |PendingApproval {
                     summary, requester, ..
                 }| {
        let approval = &summary.approval;
        let mut barred: Vec<_> = requester.iter().flat_map(Actor::names).collect();
        let is_reachable = approvers.can_reach(approval, &barred, now);
        barred.push(&owner.id);
        if is_reachable && !approvers.can_reach(approval, &barred, now) {
            quorums.add(summary.execution_id, &summary.step_id);
        }
    };
    reader.visit_approvals(workspace, now, visit).await?;
    let unfinished = ExecutionFilter {
        revoked: Some(owner.clone()),
        ..ExecutionFilter::unfinished(workspace.clone())
    };
    let executions = reader.executions(&unfinished, PageStart::Offset(0), WORK_ITEMS_MAX, false);
    let (executions, _) = executions.await?;
    let (retention, _) = super::retention::load(api, caller).await?;
    let erasures = retention.requests.pending_of(&owner);
    let erasures: Vec<_> = erasures.take(WORK_ITEMS_MAX as usize).cloned().collect();
    let enabled = ScheduleFilter {
        owner: Some(owner),
        workspace: workspace.clone(),
        id: None,
        with_disabled: false,
    };
    let schedules = reader.schedules(&enabled, None, WORK_ITEMS_MAX).await?;
    Ok(Work {
        executions: executions.items.iter().map(|it| it.execution_id).collect(),
        execution_count: executions.total,
        votes: votes.first,
        vote_count: votes.count,
        quorums: quorums.first,
        quorum_count: quorums.count,
        schedules: schedules
            .items
            .into_iter()
            .map(|it| it.created.schedule_id)
            .collect(),
        schedule_count: schedules.total,
        erasures: (!erasures.is_empty()).then_some(erasures),
    })
}

pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    let list_id = ListId::of(OperationName::PrincipalList, &principal.workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let parse = |key: &str| key.parse::<PrincipalId>().ok();
    let after = list_id.read(input.cursor.as_deref(), parse, &mut findings);
    findings.finish()?;
    let catalogue = log::catalogue(&api.host).await?;
    let listed = || {
        let entries = catalogue.principals().in_workspace(&principal.workspace);
        entries
            .filter(|(_, it)| input.include_revoked == Some(true) || it.history.revoked.is_none())
    };
    let mut following = listed().filter(|(id, _)| after.as_ref().is_none_or(|after| *id > after));
    let page = following
        .by_ref()
        .take(usize::try_from(limit).unwrap_or(usize::MAX));
    let items: Vec<_> = page.map(|(id, entry)| entry.history.summary(id)).collect();
    let has_more = following.next().is_some();
    let last = if has_more { items.last() } else { None };
    let providers = api.authenticator.principals().providers();
    Ok(ListOutput {
        groups: providers
            .map(|it| it.teams(&principal.workspace))
            .filter(|it| !it.is_empty()),
        next_cursor: last.map(|last| list_id.cursor_after(last.id.as_str())),
        items,
        total: listed().count() as u64,
        position: Some(log::catalogue_position(catalogue.sequence())),
    })
}
