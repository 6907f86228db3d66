//! REST-style resource paths, offered as an alternative to `/v1/<operation>`. They use the same handlers.

use std::sync::LazyLock;

use super::operations::OperationName;

/// A resource path for an operation. Commands use `POST` and queries use `GET`.
#[derive(Debug)]
pub struct Resource {
    pub operation: OperationName,
    /// The path. Names in braces are input fields.
    pub path: &'static str,
}

impl Resource {
    /// Returns the input fields that are path parameters.
    pub fn path_parameters(&self) -> &'static [&'static str] {
        if self.path.contains("{stepId}") {
            &["executionId", "stepId"]
        } else if self.path.contains("{executionId}") {
            &["executionId"]
        } else if self.path.contains("{runId}") {
            &["runId"]
        } else if self.path.contains("{incidentId}") {
            &["incidentId"]
        } else if self.path.contains("{hash}") {
            &["hash"]
        } else {
            &[]
        }
    }
}

/// The routes that the operations declare.
pub static RESOURCES: LazyLock<Vec<Resource>> = LazyLock::new(|| {
    let resource = |operation: OperationName| {
        let path = operation.entry().route?;
        Some(Resource { operation, path })
    };
    OperationName::ALL
        .into_iter()
        .filter_map(resource)
        .collect()
});
