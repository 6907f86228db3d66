//! `user revoke`, and its report of the affected work.

use std::fs;

use client::{api::Api, failure::Failure};
use contracts::{
    hold::STOP_DELAY_MAX,
    ids::PrincipalId,
    operations::principal::{ChangeOutput, OpenVote, RevokeInput, WORK_ITEMS_MAX, Work},
    problem::Code,
    registry::{Grant, OperationName},
};
use host::clock::{Ambient as _, System};
use ops::principals_file::Location;
use serde_json::json;
use terminal::{
    screen::{count, shell_quote},
    session::GlobalArgs,
};

use super::{
    confirmation::confirm,
    file::belongs_to_context,
    password_file,
    target::{self, Target, TargetArgs},
};

use crate::stopped_calls::{Covered, Report};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// User ID, such as a login name, or `<provider>:<subject>` for a user of an identity provider
    id: PrincipalId,
    #[command(flatten)]
    target: TargetArgs,
    /// Reason to record in the audit trail, and to show on held executions
    #[arg(long)]
    reason: Option<String>,
    /// Show the affected executions, votes and schedules without revoking the user
    #[arg(long)]
    dry_run: bool,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let id = &args.id;
    let screen = global.screen();
    let target = args
        .target
        .resolve(global, Grant::PrincipalManage)
        .await?
        .of_user(id)
        .await?;
    let api = match &target {
        Target::Remote(api) => Some(api),
        Target::File(_, api) => api.as_ref(),
    };
    if args.dry_run {
        let advice =
            "`--dry-run` needs a running control plane, and a context for the user's workspace";
        let api = api.ok_or_else(|| Failure::Usage(advice.to_owned()))?;
        let work = target::get(api, id).await?.work;
        screen.print_result(&json!({ "id": id, "revoked": false, "work": work }), || {
            format!(
                "revoking `{id}` would have these effects:\n{}",
                describe(&work, Vec::new())
            )
        });
        return Ok(());
    }
    // A failed preview must not prevent a revocation.
    let before = target::try_get(api, id).await;
    let revocation = before.as_ref().map(|it| {
        it.principal.revocations.unwrap_or(0) + u32::from(it.principal.revoked_at.is_none())
    });
    let mut work = before.map(|it| it.work);
    let input = RevokeInput {
        principal_id: id.clone(),
        reason: args.reason,
    };
    let mut lines = match &target {
        Target::Remote(api) if revoke(api, &input).await? => vec![format!("revoked `{id}`")],
        Target::Remote(_) => vec![format!("`{id}` was already revoked")],
        Target::File(location, api) => {
            revoke_in_file(location, api.as_ref(), &input, global).await?
        }
    };
    let report = report_calls(api, id, global).await;
    if let Some((work, report)) = work.as_mut().zip(report.as_ref()) {
        work.execution_count = report.stopped.len() as u64;
        work.executions = report
            .stopped
            .iter()
            .copied()
            .take(WORK_ITEMS_MAX as usize)
            .collect();
    }
    screen.print_result(
        &json!({ "id": id, "revoked": true, "work": work, "executions": report }),
        || {
            let unknown =
                "its unused votes lapse, and its unfinished executions are held for an operator";
            let exceptions = report
                .iter()
                .flat_map(Report::describe_exceptions)
                .collect();
            lines.push(
                work.as_ref()
                    .map_or_else(|| unknown.to_owned(), |it| describe(it, exceptions)),
            );
            if work.as_ref().is_none_or(|work| work.execution_count > 0) {
                let prefix = global.command_prefix();
                let id = shell_quote(id.as_str());
                // The time excludes the executions of a later user with this name.
                let now = System.now();
                let revocation =
                    revocation.map_or_else(String::new, |it| format!(" --revocation {it}"));
                lines.push(format!(
                "to cancel the executions: {prefix} execution cancel --owner {id} --until {now}\n\
                 to let them continue: {prefix} hold lift --revoked {id}{revocation}"
            ));
            }
            lines.join("\n")
        },
    );
    Ok(())
}

/// Waits until the revocation has reached every worker.
async fn report_calls(api: Option<&Api>, id: &PrincipalId, global: &GlobalArgs) -> Option<Report> {
    let revoked_at = target::try_get(api, id)
        .await
        .and_then(|it| it.principal.revoked_at);
    if let Some((api, at)) = api.zip(revoked_at) {
        return Report::of(
            api,
            &Covered::Held(vec![json!({ "ownerId": id })], at),
            global.screen(),
        )
        .await;
    }
    if global.context().is_ok() {
        tokio::time::sleep(STOP_DELAY_MAX).await;
    }
    if api.is_some() {
        Report::warn_of_absence(global.screen(), "the revocation cannot be read");
    }
    None
}

/// Returns `false` if the user was already revoked.
async fn revoke(api: &Api, input: &RevokeInput) -> Result<bool, Failure> {
    let output: ChangeOutput = api.call(OperationName::PrincipalRevoke, input).await?;
    Ok(output.changed)
}

/// Removes the user from the file, and returns the lines to print.
async fn revoke_in_file(
    location: &Location,
    api: Option<&Api>,
    input: &RevokeInput,
    global: &GlobalArgs,
) -> Result<Vec<String>, Failure> {
    let id = &input.principal_id;
    // The API also records who revoked the user and why. Without it, intake records the change to the file.
    let is_attributed = match api {
        Some(api) => match revoke(api, input).await {
            // The user is the last user administrator.
            Err(failure) if failure.has_code(Code::PrincipalUnchangeable) => return Err(failure),
            revoked => revoked.is_ok(),
        },
        None => false,
    };
    location.edit(id, |credentials| {
        credentials.clear();
        Ok(())
    })?;
    let mut lines = vec![format!("revoked `{id}`")];
    if input.reason.is_some() && !is_attributed {
        lines.push(
            "warning: the reason was not recorded, because only the principals file was changed"
                .to_owned(),
        );
    }
    let password = password_file(&location.workspace, id);
    if belongs_to_context(location, global) {
        // A later user with this name must get a new password. `up` may be stopped, or may have deleted it already.
        let _ = fs::remove_file(global.context_sibling("secrets").join(password));
    } else {
        lines.push(format!(
            "if it has a broker user, delete the password file `{password}` and regenerate the broker configuration"
        ));
    }
    if !is_attributed {
        confirm(api, id, global, |it| it.revoked_at.is_some()).await?;
    }
    Ok(lines)
}

/// `exceptions` describes the executions that were not held in time.
fn describe(work: &Work, exceptions: Vec<String>) -> String {
    let executions = work.executions.iter().map(ToString::to_string);
    let step = |it: &OpenVote| format!("{} step `{}`", it.execution_id, it.step_id);
    let votes = work.votes.iter().map(step);
    let schedules = work.schedules.iter().map(ToString::to_string);
    let mut sections = exceptions;
    sections.extend([
        section(
            work.execution_count,
            "unfinished execution",
            "held",
            executions,
        ),
        section(work.vote_count, "vote", "withdrawn", votes),
        section(work.schedule_count, "schedule", "stopped", schedules),
    ]);
    if work.quorum_count > 0 {
        let effect = "left with too few approvers";
        let steps = work.quorums.iter().map(step);
        sections.push(section(
            work.quorum_count,
            "approval request",
            effect,
            steps,
        ));
    }
    if let Some(erasures) = &work.erasures {
        sections.push(section(
            erasures.len() as u64,
            "erasure request",
            "suspended until someone else repeats it",
            erasures.iter().map(ToString::to_string),
        ));
    }
    sections.push("any standing approvals that the user gave also end".to_owned());
    sections.join("\n")
}

fn section(
    total: u64,
    noun: &str,
    effect: &str,
    items: impl ExactSizeIterator<Item = String>,
) -> String {
    let omitted = total.saturating_sub(items.len() as u64);
    let more = (omitted > 0).then(|| format!("and {omitted} more"));
    let items = items.chain(more).map(|item| format!("\n    {item}"));
    format!(
        "  {} {effect}{}",
        count(total, noun),
        items.collect::<String>()
    )
}
