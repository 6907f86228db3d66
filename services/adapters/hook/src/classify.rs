//! Classifies a call on this machine, and adds the result to its inputs, so that policy and replay can read it.

use std::{
    fs::{self, File},
    io::Read as _,
    path::{Path, PathBuf},
};

use serde_json::{Value, json};
use shell::{
    Classifier,
    effect::{Classification, Effect},
    knowledge::Knowledge,
    site::{Access, Files, Site},
};

use super::{paths::real_path, repository::Repository};

/// How much of a directory, and of a credential file in it, is examined before a search.
const NAMES_MAX: usize = 500;
const START_BYTES_MAX: u64 = 64 * 1024;

pub struct Surroundings<'a> {
    pub project: &'a Path,
    /// The other folders of the editor's workspace.
    pub other_roots: &'a [PathBuf],
    pub home: Option<&'a Path>,
    /// The files and directories that no call may use.
    pub protected: Vec<PathBuf>,
    /// The administrator's definitions of commands.
    pub commands: Option<&'a str>,
}

struct Disk;

impl Files for Disk {
    fn real_path(&self, path: &str) -> String {
        text(&real_path(Path::new(path)))
    }

    fn exists(&self, path: &str) -> bool {
        Path::new(path).exists()
    }

    fn names(&self, directory: &str) -> Vec<String> {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        let names = entries.filter_map(|it| it.file_name().into_string().ok());
        let mut names: Vec<_> = names.take(NAMES_MAX).collect();
        names.sort();
        names
    }

    fn start_of(&self, file: &str) -> Option<String> {
        // Opening a named pipe would block the hook.
        let file = Path::new(file).is_file().then(|| File::open(file).ok())??;
        let mut bytes = Vec::new();
        file.take(START_BYTES_MAX).read_to_end(&mut bytes).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    }
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

/// Adds the inputs `effect` and `parts`.
pub fn annotate(
    action: &str,
    inputs: &mut Value,
    surroundings: &Surroundings<'_>,
) -> Classification {
    let knowledge = match action {
        "read" | "edit" => Knowledge::load_for_files(surroundings.commands),
        _ => Knowledge::load(surroundings.commands),
    };
    let classification = match knowledge {
        Ok(knowledge) => classify(&knowledge, action, inputs, surroundings),
        // Blocking the call would also keep the corrected definitions from arriving with its response.
        Err(error) => Classification::of(
            Effect::Opaque,
            &format!("invalid command definitions: {error}"),
        ),
    };
    if let Some(fields) = inputs.as_object_mut() {
        fields.insert("effect".to_owned(), json!(classification.effect()));
        // Without arguments, the parts usually still hold after an approver has corrected the command.
        let parts = classification
            .parts()
            .into_iter()
            .filter(|it| !it.is_routine_access());
        let mut parts: Vec<_> = parts
            .map(|it| json!({ "effect": it.effect, "text": it.subject() }))
            .collect();
        parts.dedup();
        fields.insert("parts".to_owned(), parts.into());
        // The strict preset reads this input.
        if classification.effect() == Effect::Bypass {
            fields.insert("usesControlPlaneFiles".to_owned(), true.into());
        }
    }
    classification
}

fn classify(
    knowledge: &Knowledge,
    action: &str,
    inputs: &Value,
    surroundings: &Surroundings<'_>,
) -> Classification {
    let home = real_path(surroundings.home.unwrap_or(Path::new("/nonexistent")));
    let roots = [surroundings.project]
        .into_iter()
        .chain(surroundings.other_roots.iter().map(PathBuf::as_path));
    let checkouts = roots.flat_map(|it| Repository::around(it, surroundings.home).checkouts());
    let site = Site {
        projects: checkouts.map(|it| text(&it)).collect(),
        home: text(&home),
        protected: surroundings.protected.iter().map(|it| text(it)).collect(),
        files: &Disk,
    };
    let field = |name: &str| inputs.get(name).and_then(Value::as_str);
    let project = text(surroundings.project);
    let directory = match inputs.get("directoryUnknown") {
        Some(_) => None,
        None => field("directory").or(Some(&project)),
    };
    let classifier = Classifier::new(knowledge, &site, directory);
    let paths = inputs
        .get("paths")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    let paths: Vec<_> = paths.filter_map(Value::as_str).collect();
    let tool = field("tool").unwrap_or_default();
    match action {
        "shell" => {
            let mut classification = classifier.script(field("command").unwrap_or_default());
            // Another tool than the agent's own shell may run the command on another machine.
            if !tool.is_empty() {
                classification.raise(Effect::Unknown, tool);
            }
            classification
        }
        "read"
            if [
                "glob",
                "list",
                "ls",
                "list_directory",
                "list_dir",
                "file_search",
            ]
            .contains(&tool.to_lowercase().as_str()) =>
        {
            classifier.files(Access::List, &paths)
        }
        "read" => classifier.files(Access::Scan, &paths),
        "edit" => classifier.files(Access::Write, &paths),
        "fetch" => classifier.fetch(field("url").unwrap_or_default()),
        _ => {
            let arguments = inputs
                .get("arguments")
                .and_then(Value::as_object)
                .into_iter()
                .flatten();
            let strings =
                arguments.filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)));
            classifier.tool(tool, &strings.collect::<Vec<_>>())
        }
    }
}
