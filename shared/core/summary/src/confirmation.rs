//! The outcome of a call whose approval the end user's confirmation replaces. It always names the host, because the
//! control plane has only the host's word for it.

use contracts::confirmation::{ConfirmationMethod, ReportedConfirmation};

/// Describes what the host has reported, in words that can follow an outcome such as `Done`.
pub fn describe(confirmation: &ReportedConfirmation) -> String {
    let host = &confirmation.reported_by;
    let verb = match (confirmation.is_confirmed, confirmation.method) {
        (None, _) => return format!("{host} has not reported whether the end user confirmed"),
        (Some(false), _) => "not confirmed",
        (Some(true), ConfirmationMethod::Prompt | ConfirmationMethod::Command) => "confirmed",
        (Some(true), ConfirmationMethod::Always) => "confirmed in advance",
    };
    format!("{verb} by the end user, as reported by {host}")
}
