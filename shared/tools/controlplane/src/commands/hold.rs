//! `hold place|lift|list`: stops new work in an emergency, and resumes it afterwards.

mod review;

use std::time::Duration;

use client::{api::Api, failure::Failure};
use contracts::{
    hold::{Hold, HoldScope, STOP_DELAY_MAX},
    ids::{PrincipalId, SkillKey},
    operations::{
        execution::{ListOutput as ExecutionsFound, WaitingFor},
        hold::{LiftInput, LiftOutput, ListInput, ListOutput, PlaceInput, PlaceOutput},
        task::ListOutput as TasksFound,
    },
    problem::Code,
    registry::OperationName,
};
use serde::de::IgnoredAny;
use serde_json::json;
use terminal::{
    screen::{Screen, count, sanitize_text},
    session::GlobalArgs,
};

use crate::stopped_calls::{Covered, Report, Reported};

/// How often, and at what interval, a hold is requested again while a service is restarting.
const RETRIES_MAX: u32 = 60;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Place a hold that stops new steps from starting; running steps finish normally
    Place {
        #[command(flatten)]
        scope: Scope,
        /// Reason for the hold, shown on the affected executions
        #[arg(long)]
        reason: Option<String>,
    },
    /// Lift a hold and resume the executions that were waiting for it
    Lift {
        #[command(flatten)]
        scope: Scope,
        /// Everything that this user requested before `user revoke`
        #[arg(long, value_name = "ID", group = "Scope")]
        revoked: Option<PrincipalId>,
        /// Number of the revocation, as shown by `hold list`; required if the ID was revoked more than once
        #[arg(long, value_name = "N", requires = "revoked")]
        revocation: Option<u32>,
        #[command(flatten)]
        review: review::Args,
        /// Executions to resume per second (default: 1,000, with each agent's calls resumed one at a time)
        #[arg(long, value_name = "N")]
        rate: Option<u32>,
        /// Reason to record in the audit trail
        #[arg(long)]
        reason: Option<String>,
    },
    /// List holds with their scope, start time, author and reason
    List,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub struct Scope {
    /// Every step that uses this skill, in any version
    #[arg(long, value_name = "KEY")]
    skill: Option<SkillKey>,
    /// Every step that uses a skill from this publisher
    #[arg(long, value_name = "ID")]
    publisher: Option<String>,
    /// Everything requested by this user or client
    #[arg(long, value_name = "ID")]
    actor: Option<PrincipalId>,
    /// Everything in the workspace
    #[arg(long)]
    all: bool,
}

impl Scope {
    fn read(self) -> Result<HoldScope, Failure> {
        let Self {
            skill,
            publisher,
            actor,
            all: _,
        } = self;
        if let Some(publisher) = publisher {
            let scope = format!("publisher:{publisher}").parse();
            return scope.map_err(|_| {
                Failure::Usage(format!(
                    "invalid publisher ID `{}`",
                    sanitize_text(&publisher)
                ))
            });
        }
        Ok(skill
            .map(HoldScope::Skill)
            .or_else(|| actor.map(HoldScope::Actor))
            .unwrap_or(HoldScope::All))
    }
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let api = &session.api;
    let screen = session.screen;
    match command {
        Command::Place { scope, reason } => {
            let scope = scope.read()?;
            let input = PlaceInput { scope, reason };
            let output = place(api, &input).await?;
            let report = report_calls(api, &output.hold, screen).await;
            let reported = Reported {
                output: &output,
                executions: report.as_ref(),
            };
            screen.print_result(&reported, || render_placed(screen, &output));
            if let Some(report) = report {
                report.print(screen);
            }
            if let Some(warning) = unknown_actor_warning(api, &output.hold).await {
                screen.with_notes_to_stderr().note("warning", &warning);
            }
        }
        Command::Lift {
            scope,
            revoked,
            revocation,
            review,
            rate,
            reason,
        } => {
            let (scope, revocation) = match (revoked.map(HoldScope::Actor), revocation) {
                _ if review.restore => {
                    review.confirm(api, screen).await?;
                    (HoldScope::Restore, None)
                }
                (None, _) => (scope.read()?, None),
                (Some(scope), Some(_)) => (scope, revocation),
                (Some(scope), None) => {
                    reject_later_revocations(api, &scope).await?;
                    (scope, Some(1))
                }
            };
            let input = LiftInput {
                scope,
                revocation,
                reason,
                per_second: rate,
                go_on: review.go_on.then_some(true),
            };
            let output: LiftOutput = api.call(OperationName::HoldLift, &input).await?;
            screen.print_result(&output, || {
                let lifted = screen.success("lifted");
                let scope = output.scope.label(revocation);
                format!("{lifted}  {scope}  held executions will resume")
            });
        }
        Command::List => {
            let output: ListOutput = api.call(OperationName::HoldList, &ListInput {}).await?;
            let waiting = if output.holds.is_empty() || screen.is_json() {
                None
            } else {
                Some(count_waiting(api).await?)
            };
            screen.print_result(&output, || render_holds(screen, &output.holds, waiting));
        }
    }
    Ok(())
}

/// Places a hold. An emergency often involves a restarting service, and repeating the request is harmless.
async fn place(api: &Api, input: &PlaceInput) -> Result<PlaceOutput, Failure> {
    for _ in 0..RETRIES_MAX {
        match api.call(OperationName::HoldPlace, input).await {
            Err(failure) if failure.has_code(Code::ServiceUnavailable) => {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            result => return result,
        }
    }
    api.call(OperationName::HoldPlace, input).await
}

/// Waits until the hold has reached every worker.
async fn report_calls(api: &Api, hold: &Hold, screen: Screen) -> Option<Report> {
    let filters = match &hold.scope {
        HoldScope::All if !hold.everywhere => vec![json!({})],
        HoldScope::Actor(id) if !hold.everywhere => {
            vec![json!({ "ownerId": id }), json!({ "drafterId": id })]
        }
        HoldScope::Skill(key) if !hold.everywhere => vec![json!({ "skillKey": key })],
        // No list selects these executions.
        HoldScope::All
        | HoldScope::Actor(_)
        | HoldScope::Skill(_)
        | HoldScope::Publisher(_)
        | HoldScope::Restore => {
            tokio::time::sleep(STOP_DELAY_MAX).await;
            return None;
        }
    };
    Report::of(api, &Covered::Held(filters, hold.placed_at), screen).await
}

/// Fails if the ID was reused and revoked again, because the operator may then mean either principal.
async fn reject_later_revocations(api: &Api, scope: &HoldScope) -> Result<(), Failure> {
    let listed: ListOutput = api.call(OperationName::HoldList, &ListInput {}).await?;
    let is_later = |hold: &Hold| hold.scope == *scope && hold.revocation > Some(1);
    if listed.holds.iter().any(is_later) {
        return Err(Failure::Usage(format!(
            "`{scope}` was revoked more than once, and each revocation has its own hold: pass `--revocation` with \
             the number that `hold list` shows"
        )));
    }
    Ok(())
}

fn describe_scope(hold: &Hold) -> String {
    let suffix = if hold.everywhere {
        " in every workspace"
    } else {
        ""
    };
    format!("{}{suffix}", hold.label())
}

fn render_placed(screen: Screen, output: &PlaceOutput) -> String {
    let Hold {
        placed_by,
        placed_at,
        reason,
        ..
    } = &output.hold;
    let scope = describe_scope(&output.hold);
    if output.placed {
        let held = screen.waiting("held");
        return format!("{held}  {scope}  no new steps start, and running steps finish");
    }
    let reason_text = reason.as_deref().map(sanitize_text);
    let reason_text =
        reason_text.map_or_else(String::new, |reason_text| format!(": {reason_text}"));
    let held = screen.waiting("already held");
    format!("{held}  {scope}  since {placed_at} by {placed_by}{reason_text}")
}

/// Returns a warning if the hold targets an unknown actor without executions, which suggests a typo. This is not an
/// error, because an identity provider can issue any ID.
async fn unknown_actor_warning(api: &Api, hold: &Hold) -> Option<String> {
    let HoldScope::Actor(actor) = &hold.scope else {
        return None;
    };
    let input = json!({ "principalId": actor });
    if api
        .call::<IgnoredAny>(OperationName::PrincipalGet, &input)
        .await
        .is_ok()
    {
        return None;
    }
    let input = json!({ "ownerId": actor, "limit": 1 });
    let found: ExecutionsFound = api.call(OperationName::ExecutionList, &input).await.ok()?;
    let input = json!({ "endUser": actor, "limit": 1 });
    let tasks = api
        .call::<TasksFound>(OperationName::TaskList, &input)
        .await;
    let is_end_user = tasks.is_ok_and(|it| it.total > 0);
    (found.total == 0 && !is_end_user && !hold.everywhere).then(|| {
        format!(
            "`{actor}` has never submitted an intent in this workspace: check the spelling; \
             a hold on a team's name stops none of its members"
        )
    })
}

/// Returns the number of executions that are waiting on a hold.
async fn count_waiting(api: &Api) -> Result<u64, Failure> {
    let input = json!({ "waitingFor": WaitingFor::Hold, "limit": 1 });
    let found: ExecutionsFound = api.call(OperationName::ExecutionList, &input).await?;
    Ok(found.total)
}

fn render_holds(screen: Screen, holds: &[Hold], waiting: Option<u64>) -> String {
    if holds.is_empty() {
        return screen.success("no holds");
    }
    let rows: Vec<_> = holds
        .iter()
        .map(|hold| {
            vec![
                describe_scope(hold),
                hold.placed_at.to_string(),
                hold.placed_by.to_string(),
                hold.reason
                    .as_deref()
                    .map(sanitize_text)
                    .unwrap_or_default(),
            ]
        })
        .collect();
    let mut table = screen.table(&["SCOPE", "SINCE", "BY", "REASON"], &rows);
    if holds.iter().any(|it| it.scope == HoldScope::Restore) {
        table.push_str("\n\nto review the restore, run `controlplane hold lift --restore`");
    }
    match waiting {
        Some(waiting) => format!("{table}\n\n{} waiting", count(waiting, "execution")),
        None => table,
    }
}
