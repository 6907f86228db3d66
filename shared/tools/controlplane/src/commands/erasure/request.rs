//! `erasure search` and `erasure request`

use client::{api::Api, failure::Failure};
use contracts::{
    erasure::{Remainder, RemainderKind, Target},
    ids::{ErasureName, PrincipalId},
    operations::erasure::{
        ErasureCandidate, ListInput, ListOutput, PreviewInput, RequestInput, RequestOutput,
        TARGETS_MAX,
    },
    registry::OperationName,
};
use erasure::search::{Match, Search};
use serde_json::json;
use terminal::{
    prompt,
    screen::{count, sanitize_text},
    session::Session,
};

use super::describe;
use crate::{
    arguments::parse_reason,
    subject_search::{Preview, containing, preview},
};

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub struct Args {
    /// Name for the permanent record, such as privacy-12
    name: ErasureName,
    /// What to erase: an execution's ID, `task:ID`, `schedule:ID` or `message:NUMBER`
    #[arg(value_name = "TARGET", required_unless_present = "containing", value_parser = parse_target)]
    targets: Vec<Target>,
    /// Erase everything that now contains this value; can be repeated
    #[arg(long, value_name = "VALUE")]
    containing: Vec<String>,
    /// Omit this match from the request; can be repeated
    #[arg(long, value_name = "TARGET", requires = "containing", value_parser = parse_target)]
    except: Vec<Target>,
    /// Also erase matches inside a longer word, and calls that the person only could have voted on
    #[arg(long, requires = "containing")]
    include_partial: bool,
    /// Also erase executions that have an unknown outcome or an open incident
    #[arg(long)]
    include_unresolved: bool,
    /// Reason for the permanent record; required unless you pass `--dry-run`
    #[arg(long, required_unless_present = "dry_run", value_parser = parse_reason)]
    reason: Option<String>,
    /// List what would be requested, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not prompt for confirmation
    #[arg(long, short)]
    yes: bool,
}

/// The results of a request's search and of its targets' inspection.
struct Selection {
    selected: Vec<ErasureCandidate>,
    skipped: Vec<ErasureCandidate>,
    names: Vec<PrincipalId>,
}

fn parse_target(text: &str) -> Result<Target, String> {
    text.parse()
        .map(Target::Execution)
        .or_else(|_| text.parse::<Target>())
        .map_err(|it| it.to_string())
}

pub async fn search(session: &Session, values: Vec<String>) -> Result<(), Failure> {
    let items = containing(&session.api, values).await?;
    session.screen.print_result(&json!({ "items": items }), || {
        let lines = items.iter().map(|it| {
            render(
                if it.is_partial == Some(true) {
                    "partial"
                } else {
                    "match"
                },
                it,
            )
        });
        let total = format!(
            "{} in the workspace `{}`",
            count(items.len() as u64, "result"),
            session.api.workspace
        );
        lines.chain([total]).collect::<Vec<_>>().join("\n")
    });
    Ok(())
}

pub async fn run(session: &Session, args: Args) -> Result<(), Failure> {
    let screen = session.screen;
    let reason = args.reason.clone().unwrap_or_default();
    args.check_permanent_text(&reason)?;
    let Selection {
        selected,
        skipped,
        names,
    } = args.select(&session.api).await?;
    let lines = [("erase", &selected), ("skip", &skipped)]
        .into_iter()
        .flat_map(|(verb, items)| items.iter().map(move |it| render(verb, it)));
    let totals = format!(
        "{} with {}",
        count(selected.len() as u64, "target"),
        count(selected.iter().map(|it| it.executions).sum(), "execution")
    );
    let listing = lines
        .chain([format!("selected {totals}, and skipped {}", skipped.len())])
        .collect::<Vec<_>>()
        .join("\n");
    if args.dry_run {
        screen.print_result(&json!({ "selected": selected, "skipped": skipped }), || {
            format!("{listing}\nnothing was requested")
        });
        return Ok(());
    }
    screen.line(&listing);
    if !args.yes && !selected.is_empty() {
        prompt::confirm(
            screen,
            &format!(
                "by default, an erasure takes effect at once, and it cannot be undone\npermanently erase {totals}"
            ),
            "nothing was requested",
            "request the erasure",
        )?;
    }
    let targets: Vec<Target> = selected
        .iter()
        .filter_map(|it| it.id.parse().ok())
        .collect();
    let remaining = skipped
        .iter()
        .filter(|it| it.is_partial == Some(false) || it.is_eligible == Some(true));
    let remains = Remainder::of_results(remaining.map(|it| it.id.as_str()));
    let mut last: Option<RequestOutput> = None;
    for targets in targets.chunks(TARGETS_MAX) {
        let input = RequestInput {
            name: args.name.clone(),
            targets: targets.to_vec(),
            reason: reason.clone(),
            include_unresolved: Some(args.include_unresolved),
            names: (!names.is_empty()).then(|| names.clone()),
            remains: (!args.containing.is_empty()).then(|| remains.clone()),
        };
        let output = session
            .api
            .call(OperationName::ErasureRequest, &input)
            .await;
        if output.is_err()
            && let Some(earlier) = &last
        {
            eprintln!(
                "warning: the request is incomplete, with {} pending",
                count(earlier.request.pending.len() as u64, "target")
            );
        }
        last = Some(output?);
    }
    let output = last.ok_or_else(|| {
        Failure::Unsuccessful(
            "nothing that can be erased was found, so nothing was requested".to_owned(),
        )
    })?;
    let outlook = outlook(&session.api, args.name, &selected).await;
    screen.print_result(&output, || {
        let mut lines = vec![describe(&output.request)];
        lines.extend(remains.iter().map(|it| format!("a value remains in {it}")));
        lines.push(outlook);
        lines.join("\n")
    });
    let permanent: Vec<_> = skipped
        .iter()
        .filter(|it| !it.is_target && it.is_partial == Some(false))
        .map(|it| it.id.as_str())
        .filter(|id| RemainderKind::of_result(id) != Some(RemainderKind::Access))
        .collect();
    if permanent.is_empty() {
        return Ok(());
    }
    Err(Failure::Unsuccessful(format!(
        "the request was stored, but these matches can never be erased: {}",
        permanent.join(", ")
    )))
}

/// Describes when a stored request takes effect.
async fn outlook(api: &Api, name: ErasureName, selected: &[ErasureCandidate]) -> String {
    const USUAL: &str =
        "becomes unreadable within a minute, and its bytes are deleted within an hour";
    let input = ListInput {
        name: Some(name.clone()),
    };
    let listed: Result<ListOutput, _> = api.call(OperationName::ErasureList, &input).await;
    let timing = match listed.map(|it| it.delay) {
        Ok(Some(delay)) => format!("delayed: {}", sanitize_text(&delay)),
        Ok(None) if selected.iter().any(|it| it.obstacle.is_some()) => {
            format!("once its obstacles are gone, each target {USUAL}")
        }
        Ok(None) => format!("the data {USUAL}"),
        // The requester may lack `retention.read`.
        Err(_) => format!("by default, data without obstacles {USUAL}"),
    };
    format!("{timing}\nfor the progress and the receipt, run `erasure show {name}`")
}

impl Args {
    fn check_permanent_text(&self, reason: &str) -> Result<(), Failure> {
        let search = Search {
            values: self
                .containing
                .iter()
                .filter_map(|it| it.replace('-', " ").parse().ok())
                .collect(),
            includes_partial: false,
        };
        let text = format!("{} {reason}", self.name);
        let has_value = search
            .in_text(&text.replace('-', " "))
            .is_some_and(|it| it.kind == Match::Whole);
        let has_address = reason
            .split_whitespace()
            .filter_map(|it| it.split_once('@'))
            .any(|it| it.1.contains('.'));
        if has_value || has_address {
            return Err(Failure::Usage("the name and `--reason` are kept permanently: remove email addresses and the values that you erase".to_owned()));
        }
        Ok(())
    }

    async fn select(&self, api: &Api) -> Result<Selection, Failure> {
        let input = |containing, targets| PreviewInput {
            containing,
            targets,
            include_unresolved: Some(self.include_unresolved),
            cursor: None,
        };
        let Preview {
            mut candidates,
            names,
        } = if self.containing.is_empty() {
            Preview::default()
        } else {
            preview(api, input(Some(self.containing.clone()), None)).await?
        };
        for targets in self.targets.chunks(TARGETS_MAX) {
            let inspected = preview(api, input(None, Some(targets.to_vec()))).await?;
            candidates.extend(inspected.candidates);
        }
        let except: Vec<_> = self.except.iter().map(ToString::to_string).collect();
        if let Some(id) = except.iter().find(|it| !candidates.contains_key(*it)) {
            return Err(Failure::Usage(format!(
                "`--except {id}` is not among the matches: specify an ID that `erasure search` lists"
            )));
        }
        if !self.dry_run && self.yes {
            // The output of a script is often kept.
            for it in candidates.values_mut() {
                it.found = None;
            }
        }
        let (selected, skipped) = candidates.into_values().partition(|it| {
            it.is_target
                && !except.contains(&it.id)
                && (self.include_partial || it.is_partial != Some(true))
        });
        Ok(Selection {
            selected,
            skipped,
            names: names.into_iter().collect(),
        })
    }
}

fn render(verb: &str, candidate: &ErasureCandidate) -> String {
    let is_task = matches!(candidate.id.parse(), Ok(Target::Task(_))) && candidate.is_target;
    let details = [
        is_task.then(|| format!("includes {}", count(candidate.executions, "execution"))),
        candidate.found.clone(),
        (candidate.is_partial == Some(true)).then(|| {
            let cause = match candidate.is_eligible {
                Some(true) => "the person could vote on this call, but did not",
                Some(false) | None => "the value is only part of a longer word",
            };
            format!("{cause}, so it is erased only with `--include-partial`")
        }),
        candidate.obstacle.as_ref().map(|it| {
            format!(
                "cannot be erased{}: {it}",
                if candidate.is_target { " yet" } else { "" }
            )
        }),
    ];
    let details = details
        .iter()
        .flatten()
        .map(|it| format!("{:9}{}", "", sanitize_text(it)));
    [format!("{verb:<8} {}", sanitize_text(&candidate.id))]
        .into_iter()
        .chain(details)
        .collect::<Vec<_>>()
        .join("\n")
}
