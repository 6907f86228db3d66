//! A workspace with a few installed tools, and projects for it.

use std::fs;

use contracts::{facts::ActorType, operations::action::ActionSummary, registry::Role};
use project::{loaded::Project, plan::Plan, workspace::Workspace};
use serde_json::json;
use tempfile::TempDir;

/// The name, effect and risk of each tool. All have the same arguments.
pub const TOOLS: [(&str, &str, &str); 6] = [
    ("files/read", "read", "low"),
    ("files/read_all", "read", "low"),
    ("files/write", "write", "medium"),
    ("files/remove", "irreversible", "high"),
    ("mail/send", "external", "medium"),
    ("bank/pay", "money", "medium"),
];

pub fn workspace() -> Workspace {
    let action = |(uses, effect, risk): (&str, &str, &str)| -> ActionSummary {
        let (skill, action) = uses.split_once('/').unwrap();
        let properties = json!({
            "path": { "type": "string" }, "to": { "type": "string" }, "count": { "type": "integer" },
            "mode": { "type": "string", "enum": ["add", "replace", "keep"] },
        });
        let listed = json!({
            "uses": uses, "skillKey": skill, "version": "1.0.0", "action": action, "effect": effect, "risk": risk,
            "labels": [], "input": { "type": "object", "properties": properties }, "output": {},
        });
        serde_json::from_value(listed).unwrap()
    };
    Workspace {
        actions: TOOLS.map(action).into(),
        ..Workspace::new_local(&[("approver", ActorType::User, &[Role::Approver])])
    }
}

pub struct Files(pub TempDir);

impl Files {
    pub fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub fn write(&self, name: &str, text: impl AsRef<[u8]>) -> std::path::PathBuf {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        path
    }

    /// Returns the plan, or the errors without the directory.
    pub fn plan(&self, text: impl AsRef<[u8]>, workspace: &Workspace) -> Result<Plan, String> {
        let file = self.write("controlplane.yaml", text);
        let planned = Project::load(&file).and_then(|it| Plan::new(&it, workspace));
        planned.map_err(|it| {
            it.chain()
                .replace(&format!("{}/", self.0.path().display()), "")
        })
    }
}
