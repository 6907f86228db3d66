//! An administrator who adds, changes and revokes principals, and an agent that sends commands to any execution.

use auth::principals::token_hash;
use axum::http::StatusCode;
use contracts::{
    hold::HoldScope,
    ids::{ExecutionId, RunId},
    time::Timestamp,
};
use domain::execution::{ExecutionState, intake::intent_id};
use serde_json::json;

use super::{Response, SimulatedUsers, Target, response_code};
use crate::{
    coverage::phase,
    lock,
    script::{AgentCommand, Person, PrincipalRequest},
    shop::{self, GATE},
};

impl SimulatedUsers {
    /// Returns a person's latest token, which may have been revoked. Returns `None` if none was issued yet.
    pub(super) fn token_of(&self, person: Person) -> Option<String> {
        let issued = || lock(&self.tokens).get(&person)?.last().cloned();
        shop::token_of(person)
            .filter(|_| person != Person::Tod)
            .or_else(issued)
    }

    pub(super) async fn manage(&self, request: PrincipalRequest, person: Person, via: u8) {
        let id = shop::principal(person);
        let (kind, role) = if person == Person::Kit {
            ("agent", "agent")
        } else {
            ("user", "approver")
        };
        let (operation, body) = match request {
            PrincipalRequest::Add => (
                "principal.add",
                json!({ "principalId": id, "type": kind, "roles": [role] }),
            ),
            PrincipalRequest::Demote => (
                "principal.change",
                json!({ "principalId": id, "roles": ["viewer"] }),
            ),
            PrincipalRequest::Promote => (
                "principal.change",
                json!({ "principalId": id, "roles": [role] }),
            ),
            PrincipalRequest::Rotate => (
                "principal.rotate",
                json!({ "principalId": id, "overlapMinutes": 0 }),
            ),
            PrincipalRequest::Revoke => ("principal.revoke", json!({ "principalId": id })),
            PrincipalRequest::LiftHold => {
                // Only the latest principal's work is released. Earlier holds are lifted when the faults stop.
                let issued = lock(&self.tokens).get(&person).map_or(1, Vec::len);
                for number in (1..=u32::try_from(issued).unwrap_or(1)).rev() {
                    let scope = HoldScope::Actor(id.clone());
                    if self.lift(&scope, Some(number), false, via).await {
                        break;
                    }
                }
                return;
            }
            PrincipalRequest::TryTokens => return self.try_tokens(person, via).await,
        };
        let reply = self.send_command(None, Person::Root, via, operation, body);
        if let Some(token) = reply.await.and_then(|reply| reply.field("token")) {
            lock(&self.tokens).entry(person).or_default().push(token);
        }
    }

    /// Sends an incomplete command with every token that was ever issued under a name.
    async fn try_tokens(&self, person: Person, via: u8) {
        let tokens = lock(&self.tokens).get(&person).cloned();
        for (number, token) in (1..).zip(tokens.unwrap_or_default()) {
            let body = json!({});
            let reply = self.call_with_retries(&token, via, "execution.cancel", &body, None);
            let code = response_code(reply.await.as_ref());
            self.observer
                .log_line(|| format!("{person} tries token {number}: {code}"));
        }
    }

    /// Reports to the auditor whether a token was accepted, if the response shows that.
    pub(super) fn check_authentication(
        &self,
        token: &str,
        sent_at: Timestamp,
        response: &Response,
    ) {
        if !response.is_outcome_unknown() {
            let is_accepted = response.status != StatusCode::UNAUTHORIZED;
            self.observer
                .audit(|it, now| it.on_authenticated(now, sent_at, token_hash(token), is_accepted));
        }
    }

    /// Reports to the auditor whether the owner of a token was able to find an execution.
    pub(super) fn check_reach(&self, token: &str, id: ExecutionId, is_found: bool) {
        self.observer
            .audit(|it, now| it.on_reached(now, token_hash(token), id, is_found));
    }

    /// Sends a command as the agent Kit, regardless of who requested the execution.
    pub(super) async fn send_as_agent(&self, target: Target, command: AgentCommand) {
        let Target { name, id, via } = target;
        let state = self.state(id).await;
        let (Some(token), Some(plan)) = (self.token_of(Person::Kit), self.plan_reference(id).await)
        else {
            return;
        };
        let run = state.valid_state().and_then(ExecutionState::run_id);
        let run = run.unwrap_or(RunId {
            execution: id,
            number: 1,
        });
        let (operation, body) = match command {
            AgentCommand::GetPlan => (
                "plan.compile",
                json!({ "executionId": id, "intentId": intent_id(id) }),
            ),
            AgentCommand::Verify => ("plan.verify", plan.into()),
            AgentCommand::Start => ("execution.start", plan.into()),
            AgentCommand::Cancel => ("execution.cancel", json!({ "executionId": id })),
            AgentCommand::CancelMany => ("execution.cancel.many", json!({ "executionIds": [id] })),
            AgentCommand::Abort => ("execution.abort", json!({ "runId": run })),
            AgentCommand::Shutdown => ("execution.shutdown", json!({ "runId": run })),
            AgentCommand::Signal => (
                "execution.signal",
                json!({ "executionId": id, "name": GATE, "data": { "door": 9 } }),
            ),
            AgentCommand::Comment => (
                "execution.comment",
                json!({ "executionId": id, "text": "please hurry" }),
            ),
        };
        let reply = self.call_with_retries(&token, via, operation, &body, None);
        let reply = reply.await;
        let item_code = reply
            .as_ref()
            .and_then(|it| it.body.pointer("/outcomes/0/code")?.as_str());
        let code = item_code.map_or_else(|| response_code(reply.as_ref()), str::to_owned);
        self.observer
            .count_command(&format!("{operation} (agent)"), phase(&state), &code);
        self.observer
            .log_line(|| format!("kit calls {operation} on {name}: {code}"));
        // Any error about the execution's state also reveals that it exists.
        let is_found = reply.as_ref().is_some_and(|it| {
            (it.is_success() && item_code.is_none()) || it.status == StatusCode::CONFLICT
        });
        if is_found || code == "EXECUTION_NOT_FOUND" {
            self.check_reach(&token, id, is_found);
        }
    }
}
