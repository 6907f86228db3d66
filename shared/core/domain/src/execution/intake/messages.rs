//! Signals and comments sent to an open execution.

use std::collections::BTreeSet;

use contracts::{
    events::{
        RULES_VERSION,
        intake::{ExecutionCommented, ExecutionSignalled},
    },
    facts::{Actor, facts_digest},
    ids::SignalName,
    time::Timestamp,
};
use serde_json::Value;

use super::rejection::{Decision, Rejection, check_open};
use crate::execution::{effective::EffectiveStep, state::ExecutionState, steps::awaits_signal};

/// Maximum number of signals per execution. All of them are kept in its state.
const SIGNALS_MAX: usize = 100;

/// Records an external signal. The first signal with a given name wins, whether or not a step is already waiting
/// for it.
pub fn signal(
    known: &ExecutionState,
    name: &SignalName,
    data: Option<&Value>,
    by: &Actor,
    now: Timestamp,
) -> Decision {
    if let Some(earlier) = known.signals.get(name) {
        return if facts_digest(&earlier.data) == facts_digest(&data) {
            Ok(Vec::new())
        } else {
            Err(Rejection::AlreadySignalled {
                name: name.clone(),
                by: earlier.by.id.clone(),
                at: earlier.signalled_at,
            })
        };
    }
    check_open(known)?;
    if known.rules.reject_unawaited_signals()
        && let Some(expected) = expected_signals(known)
        && !expected.contains(name)
    {
        return Err(Rejection::SignalNotAwaited {
            name: name.clone(),
            awaited: expected.into_iter().collect(),
        });
    }
    if known.signals.len() >= SIGNALS_MAX {
        return Err(Rejection::TooManySignals(SIGNALS_MAX));
    }
    Ok(vec![
        ExecutionSignalled {
            execution_id: known.id,
            name: name.clone(),
            data: data.cloned(),
            by: by.clone(),
            signalled_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}

/// Returns the signals that steps are waiting for or will wait for. Returns `None` while the plan or any signal
/// name is unknown.
fn expected_signals(known: &ExecutionState) -> Option<BTreeSet<SignalName>> {
    known.compiled()?;
    let steps = known.effective_steps();
    let waiting = steps.filter(|step| awaits_signal(step.planned) && !step.is_skipped());
    waiting.map(EffectiveStep::signal_name).collect()
}

/// Records a comment. An immediate duplicate from the same author is ignored.
pub fn comment(known: &ExecutionState, text: &str, by: &Actor, now: Timestamp) -> Decision {
    let last = known.comments.back();
    if last.is_some_and(|last| last.by.id == by.id && last.text == text) {
        return Ok(Vec::new());
    }
    // Approvers need to discuss compensations, so comments are accepted during a rollback, unlike most requests.
    let is_rolling_back = known.stop.is_some()
        && known
            .run()
            .is_some_and(|run| run.next_compensation().is_some());
    if !is_rolling_back || known.head.version >= known.events_max() {
        check_open(known)?;
    }
    Ok(vec![
        ExecutionCommented {
            execution_id: known.id,
            text: text.to_owned(),
            by: by.clone(),
            commented_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}
