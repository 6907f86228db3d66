//! The history of an execution's approval requests and votes.
//!
//! An execution's state has only the latest request of each step. This module observes the state after each event
//! and records how the requests changed, so the domain alone decides which requests are open and which votes count.

use std::collections::BTreeMap;

use contracts::{
    event::Event,
    facts::Actor,
    ids::{BlockId, PrincipalId, StepId},
    record::RecordedEvent,
    time::Timestamp,
};
use domain::{
    execution::{Block, ExecutionState},
    record::{open_approvals, review::approval_ends_at},
};

use crate::rows::{ApprovalRow, ApprovalStatus, VoteRow};

#[derive(Debug, Default)]
pub struct Approvals(BTreeMap<BlockId, Request>);

#[derive(Debug)]
struct Request {
    row: ApprovalRow,
    votes: Vec<VoteRow>,
}

impl Approvals {
    /// Records the changes that an event caused. `state` is the state after the event.
    pub fn observe(&mut self, state: &ExecutionState, recorded: &RecordedEvent) {
        if let Event::StepBlocked(event) = &recorded.event
            && let Some(block) = latest_request(state, &event.step_id)
        {
            self.0
                .entry(event.block_id)
                .or_insert_with(|| Request::new(state, block));
        }
        if self.0.is_empty() {
            return;
        }
        let open = open_approvals(state);
        for (id, request) in &mut self.0 {
            let block = latest_request(state, &request.row.step_id);
            let block = block.filter(|block| block.opened.block_id == *id);
            if let Some(block) = block {
                request.observe_votes(block, recorded);
            }
            if let Event::VoteLapsed(event) = &recorded.event
                && event.block_id == *id
            {
                request.record_lapse(&event.voter, recorded.time());
            }
            match block {
                Some(block) if open.contains_key(&request.row.step_id) => {
                    request.row.status = ApprovalStatus::Pending;
                    request.row.closed_at = None;
                    request.row.expires_at = approval_ends_at(state, &block.opened);
                }
                _ if request.row.status != ApprovalStatus::Pending => {}
                Some(block) if block.has_quorum() => {
                    request.close(ApprovalStatus::Approved, recorded.time());
                }
                Some(_) | None => request.close_without_quorum(recorded),
            }
        }
    }

    /// Closes all pending requests, because no further event will be applied.
    pub(crate) fn cancel_pending(&mut self, at: Timestamp) {
        for request in self.0.values_mut() {
            if request.row.status == ApprovalStatus::Pending {
                request.close(ApprovalStatus::Cancelled, at);
            }
        }
    }

    pub fn requests(&self) -> impl Iterator<Item = &ApprovalRow> {
        self.0.values().map(|request| &request.row)
    }

    pub fn votes(&self) -> impl Iterator<Item = &VoteRow> {
        self.0.values().flat_map(|request| &request.votes)
    }
}

impl Request {
    fn new(state: &ExecutionState, block: &Block) -> Self {
        let opened = &block.opened;
        Self {
            row: ApprovalRow {
                workspace: state.workspace.clone(),
                execution_id: state.id,
                block_id: opened.block_id,
                step_id: opened.step_id.clone(),
                status: ApprovalStatus::Pending,
                risk_tier: block.tier,
                quorum: opened.approval.quorum,
                requested_at: opened.blocked_at,
                expires_at: opened.expires_at,
                closed_at: None,
            },
            votes: Vec::new(),
        }
    }

    /// Marks a vote as lapsed. If the request had been approved, it is cancelled, and a new one replaces it.
    fn record_lapse(&mut self, voter: &PrincipalId, at: Timestamp) {
        for vote in self
            .votes
            .iter_mut()
            .filter(|it| it.approves && it.sender() == voter)
        {
            vote.lapsed_at.get_or_insert(at);
        }
        if self.row.status == ApprovalStatus::Approved {
            self.close(ApprovalStatus::Cancelled, at);
        }
    }

    /// Adds a vote that has started to count.
    fn observe_votes(&mut self, block: &Block, recorded: &RecordedEvent) {
        let counts = |vote: &VoteRow| vote.approves && vote.lapsed_at.is_none();
        if let Event::ExecutionApproved(event) = &recorded.event {
            let voter = event.by.acting_principal();
            let is_new = !self
                .votes
                .iter()
                .any(|it| counts(it) && it.sender() == voter);
            if is_new && block.votes.contains_key(voter) {
                self.add_vote(&event.by, true, recorded);
            }
        }
    }

    fn close_without_quorum(&mut self, recorded: &RecordedEvent) {
        let status = if let Event::ExecutionRejected(event) = &recorded.event
            && event.block_id == self.row.block_id
        {
            self.add_vote(&event.by, false, recorded);
            ApprovalStatus::Rejected
        } else if matches!(&recorded.event, Event::StepAnswered(it) if it.block_id == self.row.block_id)
        {
            ApprovalStatus::Rejected
        } else if recorded.time() >= self.row.expires_at {
            ApprovalStatus::Expired
        } else {
            ApprovalStatus::Cancelled
        };
        self.close(status, recorded.time());
    }

    fn close(&mut self, status: ApprovalStatus, at: Timestamp) {
        self.row.status = status;
        self.row.closed_at = Some(at);
    }

    fn add_vote(&mut self, by: &Actor, approves: bool, recorded: &RecordedEvent) {
        self.votes.push(VoteRow {
            workspace: self.row.workspace.clone(),
            execution_id: self.row.execution_id,
            version: recorded.version(),
            block_id: self.row.block_id,
            voter: by.id.clone(),
            voter_via: by.via.clone(),
            voter_name_since: by.name_since,
            approves,
            voted_at: recorded.time(),
            lapsed_at: None,
        });
    }
}

fn latest_request<'a>(state: &'a ExecutionState, step: &StepId) -> Option<&'a Block> {
    state.steps()?.get(step)?.block.as_ref()
}
