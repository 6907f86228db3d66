//! Warns about policies that have too few approvers on a local control plane.

use std::sync::Arc;

use contracts::bundle::Bundle;
use ops::{approvers::warnings_for_file, log};
use terminal::session::GlobalArgs;

/// Returns a warning for each policy with too few approvers. Returns no warnings if the principals file is not on
/// this machine.
pub async fn approver_warnings(bundle: &Bundle, global: &GlobalArgs) -> Vec<String> {
    let file = global.context_sibling("principals.json");
    if !file.exists() || global.is_logged_in() {
        return Vec::new();
    }
    let Ok(context) = global.context() else {
        return Vec::new();
    };
    let catalogue = async { log::catalogue(&log::reader_options(&context)?).await };
    let recorded = catalogue.await.map(|it| Arc::clone(it.principals()));
    let workspace = &context.workspace;
    let prefix = global.command_prefix();
    warnings_for_file(
        bundle,
        &file,
        recorded.unwrap_or_default(),
        workspace,
        &prefix,
    )
}
