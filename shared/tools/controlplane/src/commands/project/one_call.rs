//! `check TOOL NAME=VALUE`: shows the verdict on one call, without running it.

use client::failure::Failure;
use contracts::{
    ids::{ChannelName, PrincipalId},
    plan::RiskTier,
    rule::Decision,
};
use host::clock::{Ambient as _, System};
use project::{
    examples::{Evaluator, Outcome},
    file::Example,
    loaded::Project,
    plan::Plan,
};
use terminal::screen::{Screen, sanitize_text};

#[derive(Debug, clap::Args)]
#[group(id = "call")]
pub struct Args {
    /// Show the verdict on one call to this tool, such as `files/write_file`, without running it
    tool: Option<String>,
    /// Arguments of that call; repeat a name for a list
    #[arg(value_name = "NAME=VALUE")]
    arguments: Vec<String>,
    /// Person who makes that call, or whom its agent acts for
    #[arg(long, value_name = "NAME", requires = "tool")]
    user: Option<PrincipalId>,
    /// Agent that makes that call
    #[arg(long, value_name = "NAME", requires = "tool")]
    agent: Option<PrincipalId>,
    /// Channel that the call comes from
    #[arg(long, value_name = "NAME", requires = "tool")]
    channel: Option<ChannelName>,
}

impl Args {
    pub const fn is_present(&self) -> bool {
        self.tool.is_some()
    }

    /// `is_live` is true if the plan was compared with a running `up`.
    pub fn run(
        self,
        project: &Project,
        plan: &Plan,
        is_live: bool,
        screen: Screen,
    ) -> Result<(), Failure> {
        let usage = |error: anyhow::Error| Failure::Usage(format!("{error:#}"));
        let evaluator = Evaluator::new(project, plan, System.now())?;
        let call = self.tool.unwrap_or_default();
        let example = Example {
            with: evaluator.arguments(&call, &self.arguments).map_err(usage)?,
            call,
            user: self.user,
            agent: self.agent,
            channel: self.channel,
            expect: None,
        };
        let outcome = evaluator.evaluate(&example).map_err(usage)?;
        screen.print_result(&outcome, || render(screen, &outcome));
        if is_live && !plan.changes.is_empty() {
            screen.with_notes_to_stderr().note(
                "note",
                "`up` has not applied this version of the file yet: see `controlplane status`",
            );
        }
        Ok(())
    }
}

fn render(screen: Screen, outcome: &Outcome) -> String {
    let approvers = sanitize_text(outcome.approvers.as_deref().unwrap_or_default());
    let result = match outcome.decision {
        Decision::Allow => screen.success("automatic"),
        Decision::Ask if outcome.risk == RiskTier::High => {
            screen.waiting(&format!("ask {approvers} (high risk)"))
        }
        Decision::Ask => screen.waiting(&format!("ask {approvers}")),
        Decision::Deny => screen.alert("denied"),
    };
    let mut lines = vec![format!("{}: {result}", screen.bold(&outcome.tool))];
    lines.extend(
        outcome
            .reasons
            .iter()
            .map(|it| format!("  {}", sanitize_text(it))),
    );
    lines.join("\n")
}
