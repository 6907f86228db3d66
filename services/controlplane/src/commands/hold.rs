//! `hold place|lift|list`: stops new work in an emergency, and resumes it afterwards.

use client::{api::Api, failure::Failure};
use contracts::{
    hold::{EFFECTIVE_WITHIN, Hold, HoldScope},
    ids::{PrincipalId, SkillKey},
    operations::{
        execution::{ListOutput as ExecutionsFound, WaitingFor},
        hold::{LiftInput, LiftOutput, ListInput, ListOutput, PlaceInput, PlaceOutput},
    },
    registry::OperationName,
};
use serde_json::json;
use terminal::{
    screen::{Screen, count, plain},
    session::Global,
};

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
        /// Resume rate per second (default: 1,000, with each agent's calls resumed one at a time)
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
                Failure::Usage(format!("invalid publisher ID `{}`", plain(&publisher)))
            });
        }
        Ok(skill
            .map(HoldScope::Skill)
            .or_else(|| actor.map(HoldScope::Actor))
            .unwrap_or(HoldScope::All))
    }
}

pub async fn run(command: Command, global: &Global) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let (api, screen) = (&session.api, session.screen);
    match command {
        Command::Place { scope, reason } => {
            let scope = scope.read()?;
            let input = PlaceInput { scope, reason };
            let output: PlaceOutput = api.ask(OperationName::HoldPlace, &input).await?;
            tokio::time::sleep(EFFECTIVE_WITHIN).await;
            screen.answer(&output, || placed(screen, &output));
            if let Some(warning) = unknown_actor(api, &output.hold).await {
                screen.aside().note("warning", &warning);
            }
        }
        Command::Lift {
            scope,
            rate,
            reason,
        } => {
            let input = LiftInput {
                scope: scope.read()?,
                reason,
                per_second: rate,
            };
            let output: LiftOutput = api.ask(OperationName::HoldLift, &input).await?;
            screen.answer(&output, || {
                let (lifted, scope) = (screen.good("lifted"), &output.scope);
                format!("{lifted}  {scope}  held executions will resume")
            });
        }
        Command::List => {
            let output: ListOutput = api.ask(OperationName::HoldList, &ListInput {}).await?;
            let waiting = if output.holds.is_empty() || screen.is_json() {
                None
            } else {
                Some(waiting(api).await?)
            };
            screen.answer(&output, || listed(screen, &output.holds, waiting));
        }
    }
    Ok(())
}

fn covered(hold: &Hold) -> String {
    let reach = if hold.everywhere {
        " in every workspace"
    } else {
        ""
    };
    format!("{}{reach}", hold.scope)
}

fn placed(screen: Screen, output: &PlaceOutput) -> String {
    let Hold {
        placed_by,
        placed_at,
        reason,
        ..
    } = &output.hold;
    let scope = covered(&output.hold);
    if output.placed {
        let held = screen.waiting("held");
        return format!("{held}  {scope}  no new steps start, and running steps finish");
    }
    let why = reason.as_deref().map(plain);
    let why = why.map_or_else(String::new, |why| format!(": {why}"));
    let held = screen.waiting("already held");
    format!("{held}  {scope}  since {placed_at} by {placed_by}{why}")
}

/// Returns a warning if the hold covers an actor that has no executions. Identity providers can issue any ID, so a
/// typo cannot be rejected outright.
async fn unknown_actor(api: &Api, hold: &Hold) -> Option<String> {
    let HoldScope::Actor(actor) = &hold.scope else {
        return None;
    };
    let input = json!({ "actorId": actor, "limit": 1 });
    let found: ExecutionsFound = api.ask(OperationName::ExecutionList, &input).await.ok()?;
    (found.total == 0 && !hold.everywhere).then(|| {
        format!("`{actor}` has never submitted an intent in this workspace: check the spelling")
    })
}

/// Returns the number of executions that are waiting on a hold.
async fn waiting(api: &Api) -> Result<u64, Failure> {
    let input = json!({ "waitingFor": WaitingFor::Hold, "limit": 1 });
    let found: ExecutionsFound = api.ask(OperationName::ExecutionList, &input).await?;
    Ok(found.total)
}

fn listed(screen: Screen, holds: &[Hold], waiting: Option<u64>) -> String {
    if holds.is_empty() {
        return screen.good("no holds");
    }
    let rows: Vec<_> = holds
        .iter()
        .map(|hold| {
            vec![
                covered(hold),
                hold.placed_at.to_string(),
                hold.placed_by.to_string(),
                hold.reason.as_deref().map(plain).unwrap_or_default(),
            ]
        })
        .collect();
    let table = screen.table(&["SCOPE", "SINCE", "BY", "REASON"], &rows);
    match waiting {
        Some(waiting) => format!("{table}\n\n{} waiting", count(waiting, "execution")),
        None => table,
    }
}
