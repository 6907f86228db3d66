//! The result of an import, as text or JSON.

use std::collections::BTreeMap;

use bridge::{
    file::Tools,
    proposal::{Change, DiscoveredActions, Note, Revision, may_handle_secrets, warning_lines},
};
use contracts::{
    ids::ActionName,
    manifest::{ActionDefinition, AmountPointer, DeclaredRisk, Effect, OPEN_WORLD},
    task::TaskSettings,
    truncate,
    wording::NO_CURRENCY,
};
use project::tools::review::Protection;
use serde_json::{Value, json};
use terminal::{
    screen::{Screen, sanitize_text, shell_quote},
    session::GlobalArgs,
};

use super::files::Files;
use crate::output::{execution::effect_label, protection};

/// Limits on text output. JSON output is not truncated.
const CHANGES_MAX: usize = 100;
const VALUE_CHARS_MAX: usize = 100;
const DESCRIPTION_CHARS_MAX: usize = 60;
const NAMES_MAX: usize = 3;

pub struct Report<'a> {
    pub found: &'a DiscoveredActions,
    pub revision: &'a Revision,
    pub files: &'a Files<'a>,
    pub notes: Vec<Note>,
    pub installed: bool,
}

/// An action with the key of its skill.
type ActionEntry<'a> = (&'a str, ActionName, ActionDefinition);

impl Report<'_> {
    pub fn print(mut self, global: &GlobalArgs) {
        let manifests = &self.revision.manifests;
        let mut actions: Vec<ActionEntry> = Vec::new();
        let mut skills = Vec::new();
        for manifest in manifests {
            let key = manifest.skill.key.as_str();
            let own = manifest.skill_metadata().unwrap_or_default().actions;
            let file = self.files.manifest(key);
            skills.push(json!({ "skillKey": key, "manifest": file, "actions": own.len() }));
            actions.extend(own.into_iter().map(|(name, action)| (key, name, action)));
        }
        for (_, name, action) in &actions {
            let notes = review_warnings(name, action)
                .into_iter()
                .map(|message| Note::for_action(name, message));
            self.notes.extend(notes);
        }
        let protected: Vec<_> = manifests
            .iter()
            .map(|it| Protection::of(it, &TaskSettings::default()))
            .collect();
        let warnings: Vec<_> = manifests.iter().flat_map(warning_lines).collect();
        let first = manifests.first().map(|manifest| &manifest.skill);
        let report = json!({
            "skillKey": first.map(|skill| &skill.key),
            "version": first.map(|skill| &skill.version),
            "manifest": first.map(|skill| self.files.manifest(&skill.key)),
            "skills": skills,
            "actions": actions.len(),
            "leftOut": self.found.skipped,
            "notes": self.notes,
            "protection": protected,
            "warnings": warnings,
            "changes": self.revision.changes,
            "keptEdits": self.revision.preserved_edits,
            "bridge": self.files.bridge(),
            "installed": self.installed,
        });
        let screen = global.screen();
        screen.print_result(&report, || {
            let mut lines = vec![table(screen, &actions, manifests.len() > 1)];
            for skipped in &self.found.skipped {
                let text = sanitize_text(&format!("{}: {}", skipped.name, skipped.reason));
                lines.push(format!("{} {text}", screen.alert("skipped")));
            }
            lines.extend(render_notes(&self.notes));
            lines.extend(protection::render(screen, &protected));
            lines.extend(protection::render_warnings(screen, &warnings));
            lines.extend(diff(
                "Changes since the last import:",
                &self.revision.changes,
            ));
            lines.extend(diff(
                "Edits kept (proposed -> yours):",
                &self.revision.preserved_edits,
            ));
            lines.push(String::new());
            lines.extend(self.next_steps(&global.command_prefix()));
            lines.join("\n")
        });
    }

    fn next_steps(&self, command: &str) -> Vec<String> {
        let manifests = self.revision.manifests.iter();
        let files = manifests
            .clone()
            .map(|it| self.files.manifest(&it.skill.key));
        let files: Vec<String> = files
            .map(|file| shell_quote(&file.to_string_lossy()))
            .collect();
        let mut lines = Vec::new();
        if self.installed {
            let skills = manifests.map(|manifest| &manifest.skill);
            lines.extend(skills.map(|it| format!("{}@{} is installed.", it.key, it.version)));
        } else if let [file] = files.as_slice() {
            lines.push(format!(
                "Review the proposed effects and risks in {file}. Then:\n  \
                 {command} skill sign {file} --out {file}\n  {command} skill install {file}"
            ));
        } else {
            lines.push(format!(
                "The actions are split across {} skills. Review the proposed effects and risks in:\n  \
                 {}\nThen repeat this command with `--install`, which keeps your edits. To import fewer \
                 operations, use `--only`.",
                files.len(),
                files.join("\n  ")
            ));
        }
        let kind = match self.found.tools {
            Tools::Mcp(_) => "mcp",
            Tools::Http(_) => "http",
        };
        let bridge = shell_quote(&self.files.bridge().to_string_lossy());
        let heading = if self.revision.changes.is_empty() {
            "Start the bridge"
        } else {
            "Restart the bridge to serve this version"
        };
        lines.push(format!("{heading}:\n  {command} bridge {kind} {bridge}"));
        lines
    }
}

/// Returns the assumptions about an action that a reviewer should confirm.
fn review_warnings(name: &ActionName, action: &ActionDefinition) -> Vec<String> {
    let mut warnings = Vec::new();
    if action.effect.moves_money(&action.labels) {
        warnings.extend(payment_warnings(action.amount.as_ref()));
    }
    let is_open = action.labels.contains(OPEN_WORLD);
    if is_open && action.effect == Effect::Read {
        warnings.push(format!(
            "labeled `{OPEN_WORLD}` because a read can send data to an external party"
        ));
    }
    if is_open && action.effect == Effect::Irreversible {
        warnings.push("may delete data: check that the effect `irreversible` is right".to_owned());
    }
    if may_handle_secrets(name.as_str(), action) {
        let secret = "may take or return a secret, which the log would store: delete the action from the manifest \
                      unless agents need it";
        warnings.push(secret.to_owned());
    }
    warnings
}

fn payment_warnings(amount: Option<&AmountPointer>) -> Vec<String> {
    let Some(amount) = amount else {
        return vec![
            "may move money, but policies see no amount until you add `amount`".to_owned(),
        ];
    };
    let minor = amount.minor.iter().map(|at| (at, "minor units (cents)"));
    let decimal = amount.decimal.iter().map(|at| (at, "major units (12.50)"));
    let check_unit = |(at, unit)| format!("may move money: check that `{at}` is in {unit}");
    let mut warnings: Vec<String> = minor.chain(decimal).map(check_unit).collect();
    let added = amount.plus.iter().flat_map(|it| [&it.minor, &it.decimal]);
    warnings.extend(
        added
            .flatten()
            .map(|at| format!("`{at}` is added to the amount")),
    );
    if amount.default_currency.as_deref() == Some(NO_CURRENCY) {
        warnings.push(format!(
            "the inputs have no currency: replace `{NO_CURRENCY}` in `amount.defaultCurrency` with the account's currency"
        ));
    }
    if !amount.unknown_if.is_empty() {
        let names = amount.unknown_if.iter().take(NAMES_MAX);
        let mut names: Vec<String> = names.map(|it| format!("`{it}`")).collect();
        let others = amount.unknown_if.len() - names.len();
        names.extend((others > 0).then(|| format!("{others} more")));
        warnings.push(format!(
            "a call that sets another money field ({}) has an unknown amount: remove those that never add to the \
             total from `amount.unknownIf`",
            names.join(", ")
        ));
    }
    warnings
}

fn table(screen: Screen, actions: &[ActionEntry<'_>], is_split: bool) -> String {
    let row = |(skill, name, action): &ActionEntry| {
        let risk = match action.risk {
            DeclaredRisk::Low => "low",
            DeclaredRisk::Medium => "medium",
            DeclaredRisk::High => "high",
        };
        let description = action.description.as_deref().unwrap_or_default();
        let first_line = description.lines().next().unwrap_or_default();
        vec![
            if is_split {
                format!("{skill}/{name}")
            } else {
                name.to_string()
            },
            effect_label(action.effect).to_owned(),
            risk.to_owned(),
            truncate::chars(first_line, DESCRIPTION_CHARS_MAX),
        ]
    };
    let rows: Vec<_> = actions.iter().map(row).collect();
    screen.table(&["ACTION", "EFFECT", "RISK", "DESCRIPTION"], &rows)
}

/// Formats one line per distinct message, listing the actions that it applies to.
fn render_notes(notes: &[Note]) -> Vec<String> {
    let mut grouped: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for note in notes {
        let names = grouped.entry(&note.message).or_default();
        names.extend(note.action.as_ref().map(ActionName::as_str));
    }
    let line = |(message, names): (&str, Vec<&str>)| {
        let subject = match names.split_at_checked(NAMES_MAX) {
            Some((named, rest @ [_, ..])) => {
                format!(
                    " {} and {} more (see `--json`)",
                    named.join(", "),
                    rest.len()
                )
            }
            _ if names.is_empty() => String::new(),
            _ => format!(" {}", names.join(", ")),
        };
        sanitize_text(&format!("note{subject}: {message}"))
    };
    grouped.into_iter().map(line).collect()
}

fn diff(heading: &str, changes: &[Change]) -> Vec<String> {
    if changes.is_empty() {
        return Vec::new();
    }
    let short = |value: &Value| truncate::chars(&value.to_string(), VALUE_CHARS_MAX);
    let line = |Change { path, from, to }: &Change| {
        let path = path
            .trim_start_matches('/')
            .replacen("/definition/", "/", 1);
        sanitize_text(&match (from.as_ref().map(short), to.as_ref().map(short)) {
            (Some(from), Some(to)) => format!("  ~ {path}: {from} -> {to}"),
            (None, to) => format!("  + {path}: {}", to.unwrap_or_default()),
            (Some(from), None) => format!("  - {path}: {from}"),
        })
    };
    let mut lines = vec![String::new(), heading.to_owned()];
    lines.extend(changes.iter().take(CHANGES_MAX).map(line));
    if let Some(rest @ 1..) = changes.len().checked_sub(CHANGES_MAX) {
        lines.push(format!("  and {rest} more; `--json` lists all"));
    }
    lines
}
