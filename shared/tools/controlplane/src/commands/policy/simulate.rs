//! `policy simulate`: evaluates past executions against a bundle before it is activated.

use client::failure::Failure;
use contracts::{
    ids::{ExecutionId, SkillKey},
    operations::policy::SimulateInput,
    time::Timestamp,
};
use terminal::{screen::count, session::GlobalArgs};

use super::load_bundle;
use crate::{
    arguments::parse_timestamp,
    output::{approvers, simulation},
};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// A directory with `*.cedar` files and `bundle.json`, a single JSON bundle file, or a hash from `policy list`
    bundle: String,
    /// Evaluate only this execution
    #[arg(long, value_name = "ID")]
    execution: Option<ExecutionId>,
    /// Only executions whose plan uses this skill
    #[arg(long, value_name = "KEY")]
    skill: Option<SkillKey>,
    /// Only executions created at or after this time: a timestamp, or a relative time such as 90m, 24h or 7d
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp)]
    since: Option<Timestamp>,
    /// Only executions created before this time: a timestamp or a relative time
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp)]
    until: Option<Timestamp>,
    /// Number of changes to show, with more permissive ones first; `--json` prints all of them, one API response per line
    #[arg(long, value_name = "N", default_value_t = 10)]
    show: usize,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let screen = session.screen;
    let input = SimulateInput {
        execution_id: args.execution,
        skill_key: args.skill,
        created_from: args.since,
        created_to: args.until,
        ..simulation::input(load_bundle(&session.api, &args.bundle).await?)
    };
    let unknown = crate::output::policy_references::warnings(&session.api, &input.bundle).await;
    for warning in approvers::approver_warnings(&input.bundle, global)
        .await
        .into_iter()
        .chain(unknown)
    {
        screen.line(&screen.waiting(&format!("warning: {warning}")));
    }
    match simulation::run(&session, input, None, args.show).await? {
        0 => Ok(()),
        changed => Err(Failure::Unsuccessful(format!(
            "{} would have had a different result",
            count(changed, "execution")
        ))),
    }
}
