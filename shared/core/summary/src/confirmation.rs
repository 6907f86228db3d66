//! The outcome of a call whose approval the end user's confirmation replaces. It always names the host, because the
//! control plane has only the host's word for it.

use contracts::{
    confirmation::{ConfirmationMethod, ReportedConfirmation},
    operations::summary::CallSummary,
    wording::sanitize_text,
};

const BY_END_USER: &str = "by the end user";

/// Describes what the host has reported, in words that can follow an outcome such as `Done`.
pub fn describe(confirmation: &ReportedConfirmation) -> String {
    let host = &confirmation.reported_by;
    let verb = match (confirmation.is_confirmed, confirmation.method) {
        (None, _) => return format!("{host} has not reported whether the end user confirmed"),
        (Some(false), _) => "not confirmed",
        (
            Some(true),
            ConfirmationMethod::Prompt
            | ConfirmationMethod::Command
            | ConfirmationMethod::Host
            | ConfirmationMethod::Elicitation,
        ) => "confirmed",
        (Some(true), ConfirmationMethod::Always) => "confirmed in advance",
    };
    format!("{verb} {BY_END_USER}, as reported by {host}")
}

/// Describes a call that the end user did not confirm.
pub(crate) fn describe_refusal(confirmation: &ReportedConfirmation) -> String {
    match confirmation.method.channel() {
        Some(_) => format!(
            "Declined {BY_END_USER}, as reported by {}",
            confirmation.reported_by
        ),
        None => "Not confirmed".to_owned(),
    }
}

/// Puts the end user's name in the outcome, for a reader who may see personal data.
pub fn name_end_user(call: &mut CallSummary) {
    if let Some(name) = &call.end_user {
        let named = format!("by {} (end user)", sanitize_text(name));
        call.outcome_text = call.outcome_text.replacen(BY_END_USER, &named, 1);
    }
}
