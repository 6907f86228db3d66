//! Preserves which tools require a task, while `rmcp` reads their list.

use rmcp::model::Tool;
use serde_json::Value;

/// The `_meta` field that replaces a tool's `execution.taskSupport`, which `rmcp` discards.
const REQUIRES_TASK: &str = "control-plane/requiresTask";

/// Marks the tools that require a task, before `rmcp` reads their list. Returns `None` if the message has no such tool.
pub fn mark_tools(message: &[u8]) -> Option<Vec<u8>> {
    let text = str::from_utf8(message)
        .ok()
        .filter(|it| it.contains("\"taskSupport\""))?;
    let mut message: Value = serde_json::from_str(text).ok()?;
    let mut has_marked = false;
    for tool in message.pointer_mut("/result/tools")?.as_array_mut()? {
        if tool
            .pointer("/execution/taskSupport")
            .is_some_and(|it| it == "required")
        {
            let mut meta = tool
                .get("_meta")
                .and_then(Value::as_object)
                .cloned()
                .unwrap_or_default();
            meta.insert(REQUIRES_TASK.to_owned(), true.into());
            tool.as_object_mut()?
                .insert("_meta".to_owned(), meta.into());
            has_marked = true;
        }
    }
    has_marked.then(|| format!("{message}\n").into_bytes())
}

/// Removes the mark of [`mark_tools`], and returns whether the tool had it.
pub fn take_mark(tool: &mut Tool) -> bool {
    let mark = tool
        .meta
        .as_mut()
        .and_then(|it| it.0.shift_remove(REQUIRES_TASK));
    if mark.is_some() {
        tool.meta.take_if(|it| it.0.is_empty());
    }
    mark.is_some()
}
