//! The folders that rules name for the current call.

use async_nats::Message;
use contracts::path_bounds::{HEADER, PathBounds};

use crate::wire::header;

tokio::task_local! {
    pub(crate) static PATH_BOUNDS: Option<String>;
}

/// Returns what policy assumed about the paths in the current handler's call, if any rule names a folder.
pub fn path_bounds() -> serde_json::Result<Option<PathBounds>> {
    let parse = |text: &Option<String>| text.as_deref().map(serde_json::from_str);
    PATH_BOUNDS.try_with(parse).ok().flatten().transpose()
}

pub(crate) fn read(call: &Message) -> Option<String> {
    header(call, HEADER).map(str::to_owned)
}
