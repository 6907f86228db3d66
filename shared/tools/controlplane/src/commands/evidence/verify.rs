//! `evidence verify`: checks that exactly these events were signed and that replaying them produces the same
//! decisions.
//!
//! No proof can show that nothing was omitted. The signer asserts completeness in the checkpoint's `shown` line,
//! and anyone with the full log can check that claim, because `replay --checkpoint` also accepts evidence files.

use std::{path::PathBuf, process::ExitCode};

use audit::{
    account::{Activations, AuditReport},
    checkpoint::{Keys, verify_note},
    evidence::{self, EvidenceEntry, belongs_to},
    verification::replay_silently,
};
use client::failure::Failure;
use contracts::{
    event::Event,
    ids::{ExecutionId, WorkspaceId},
    operations::evidence::GetOutput,
    record::RecordedEvent,
    subject::AggregateKind,
    time::Timestamp,
};
use domain::evidence::{
    checkpoint::{Checkpoint, Verifier},
    consistency,
};
use erasure::receipt::Receipt;
use journal::stored::Entry;
use policy::bounds;
use replay::{Proofs, Report, Selection, Source};
use serde::Serialize;
use terminal::{screen::Screen, session::GlobalArgs};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Evidence file, or erasure receipt
    file: PathBuf,
    /// Also verify that the log extends this previously saved checkpoint; without one, a fabricated log cannot be
    /// detected
    #[arg(long, value_name = "FILE")]
    checkpoint: Option<PathBuf>,
    #[command(flatten)]
    keys: Keys,
}

/// The result of a verification.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct VerificationResult {
    workspace_id: WorkspaceId,
    execution_id: ExecutionId,
    /// The version of the last event in the evidence. More events may have followed after `signedAt`.
    last_version: u64,
    last_event: Option<&'static str>,
    signed_at: Timestamp,
    /// The signing time of the checkpoint passed with `--checkpoint`, which the log was verified to extend.
    grown_since: Option<Timestamp>,
    /// The audit report built from the events.
    account: AuditReport,
    /// What the evidence cannot prove.
    not_shown: Vec<&'static str>,
    #[serde(flatten)]
    report: Report,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<ExitCode, Failure> {
    let text = client::input::read_normalized(&args.file)?;
    if Receipt::from_note(&text).is_some() {
        if args.checkpoint.is_some() {
            return Err(Failure::Usage(
                "a receipt has no checkpoint: omit `--checkpoint`".to_owned(),
            ));
        }
        return super::receipt::verify(&text, &args.keys, global).map(|()| ExitCode::SUCCESS);
    }
    let evidence = evidence::parse(&text, &args.file)?;
    let trusted = args.keys.require_trusted(global)?;
    let checkpoint = verify_note(&trusted, &evidence.checkpoint, "the evidence's checkpoint")?;
    check_consistency(&trusted, &checkpoint, &evidence)?;
    let saved = args.checkpoint.map(|file| args.keys.open(global, &file));
    let saved = saved.transpose()?;
    if let Some(saved) = &saved {
        check_extends(saved, &checkpoint, &evidence)?;
    }
    let workspace_id = evidence.workspace_id;
    let execution_id = evidence.execution_id;
    let entries = evidence::events(evidence.entries)?;
    evidence::check_complete(&checkpoint, &workspace_id, execution_id, &entries)?;
    validate_entries(&workspace_id, execution_id, &entries)?;

    let recorded = entries
        .iter()
        .filter_map(|item| item.entry.recorded.as_ref().ok());
    // Exclude incident events: incidents are separate aggregates with their own version numbers.
    let own = recorded.filter(|it| it.event.name().aggregate() == AggregateKind::Execution);
    let own: Vec<RecordedEvent> = own.cloned().collect();
    let last_version = own.last().map_or(0, RecordedEvent::version);
    let last_event = own.last().map(|last| last.event.name().as_str());
    let mut activations = Activations::default();
    for entry in entries.iter().map(|item| &item.entry) {
        if let Ok(recorded) = &entry.recorded {
            activations.apply(entry.position.sequence, recorded);
        }
    }
    let account = AuditReport::build(activations, &own);
    let unproved = entries
        .iter()
        .filter(|item| !item.is_included_in(&checkpoint));
    let proofs = Proofs {
        unproved: unproved.map(|item| item.entry.position).collect(),
        entries: entries.into_iter().map(|item| item.entry).collect(),
        end: checkpoint.positions(),
    };
    let selection = Selection::One {
        workspace: workspace_id.clone(),
        execution: execution_id,
    };
    let verified = VerificationResult {
        report: replay_silently(Source::Proofs(proofs), &selection).await?,
        workspace_id,
        execution_id,
        last_version,
        last_event,
        signed_at: checkpoint.at,
        account,
        not_shown: list_limitations(saved.is_some()),
        grown_since: saved.map(|saved| saved.at),
    };
    let screen = global.screen();
    screen.print_result(&verified, || verified.render(screen));
    Ok(ExitCode::from(verified.report.exit_code()))
}

/// Checks the file's unsigned fields against its signed checkpoint.
fn check_consistency(
    trusted: &[Verifier],
    checkpoint: &Checkpoint,
    evidence: &GetOutput,
) -> Result<(), Failure> {
    let names_another_key = !trusted
        .iter()
        .any(|trusted| trusted.to_string() == evidence.verifier);
    if names_another_key {
        return Err(Failure::Unsuccessful(
            "the evidence's `verifier` was modified: it does not match the trusted key that signed the evidence"
                .to_owned(),
        ));
    }
    let position = evidence.position.as_ref();
    if position.is_some_and(|position| position.iter().ne(checkpoint.positions().iter())) {
        return Err(Failure::Unsuccessful(
            "the evidence's `position` was modified: the checkpoint is signed for a different position".to_owned(),
        ));
    }
    Ok(())
}

/// Lists what the evidence cannot prove.
fn list_limitations(has_checkpoint: bool) -> Vec<&'static str> {
    let mut not_shown = vec![
        "whether external input is true: votes, request texts and worker responses appear as recorded, \
         attributed to the principals whose credentials were used",
        "whether any event was omitted: the signer asserts completeness, which anyone with the full log can \
         check with `replay --checkpoint` and this file",
        "whether the clocks were accurate: timestamps come from the services, and `storedAt` comes from the broker",
        "what happened after the evidence was signed",
    ];
    if !has_checkpoint {
        not_shown.push(
            "whether this is the only version of the log: to check that, pass a previously saved checkpoint \
             with `--checkpoint`",
        );
    }
    not_shown
}

fn check_extends(
    saved: &Checkpoint,
    now: &Checkpoint,
    evidence: &GetOutput,
) -> Result<(), Failure> {
    let proofs = evidence.consistency.clone().unwrap_or_default();
    let is_older = now.trees.iter().all(|(stream, tree)| {
        let saved = saved.trees.get(stream);
        saved.is_some_and(|saved| saved.size >= tree.size)
    });
    if is_older && now.positions() != saved.positions() {
        return Err(Failure::Usage(
            "the evidence is older than the saved checkpoint: specify an earlier checkpoint, or export the \
             evidence again"
                .to_owned(),
        ));
    }
    let inconsistencies = consistency::find_inconsistencies(saved, now, &proofs);
    if inconsistencies.is_empty() {
        return Ok(());
    }
    let lines = inconsistencies.iter().map(ToString::to_string);
    let advice =
        "export the evidence again with `evidence get --checkpoint` and the saved checkpoint file";
    let lines: Vec<_> = lines.chain([advice.to_owned()]).collect();
    Err(Failure::Unsuccessful(lines.join("\n")))
}

/// Checks that every event belongs to the execution and is within limits, because all of them will be replayed.
fn validate_entries(
    workspace: &WorkspaceId,
    execution: ExecutionId,
    entries: &[EvidenceEntry],
) -> Result<(), Failure> {
    let mut entries = entries.iter().map(|item| &item.entry);
    if entries.all(|it| belongs_to(workspace, execution, it) && is_within_bounds(it)) {
        return Ok(());
    }
    Err(Failure::Unsuccessful(
        "the evidence contains an event that is unrelated to this execution or too large"
            .to_owned(),
    ))
}

/// Returns false if the entry contains a policy bundle that exceeds the limits. The bundle comes from the party
/// being audited, so it is checked before it is loaded.
fn is_within_bounds(entry: &Entry) -> bool {
    match entry.recorded.as_ref().map(|recorded| &recorded.event) {
        Ok(Event::PolicyActivationRequested(it)) => bounds::findings(&it.bundle).is_empty(),
        Ok(_) | Err(_) => true,
    }
}

impl VerificationResult {
    fn render(&self, screen: Screen) -> String {
        let workspace = &self.workspace_id;
        let execution = self.execution_id;
        let mut lines = vec![format!(
            "{} {execution} in workspace `{workspace}`",
            screen.bold("execution  ")
        )];
        if let Some(event) = self.last_event {
            lines.push(format!(
                "{} `{event}`, version {}; events after {} are not included",
                screen.bold("up to      "),
                self.last_version,
                self.signed_at
            ));
        }
        let log = match self.grown_since {
            Some(at) => format!("extends the checkpoint saved at {at}"),
            None => "attested only by the signer: pass a previously saved checkpoint with `--checkpoint`"
                .to_owned(),
        };
        lines.push(format!("{} {log}", screen.bold("log        ")));
        lines.push(String::new());
        lines.extend(self.account.lines(screen));
        lines.push(String::new());
        let render_line = |(index, line): (usize, &&str)| {
            let topic = if index == 0 { "not proven" } else { "" };
            screen.labeled(topic, line)
        };
        lines.extend(self.not_shown.iter().enumerate().map(render_line));
        lines.push(String::new());
        lines.push(self.report.to_string());
        lines.join("\n")
    }
}
