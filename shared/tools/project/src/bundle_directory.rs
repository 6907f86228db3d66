//! Reads and writes bundles, either as a directory of policy files or as a single file.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    fs,
    io::Write as _,
    path::{Component, Path, PathBuf},
};

use client::{
    failure::Failure,
    input::{self, InputText},
};
use contracts::{
    bundle::{Bundle, HookSettings, SlackMaxRisk, Trust},
    facts::Eligible,
    limit::{InputType, Limit},
    task::TaskSettings,
    visible::VisibleInput,
    wording::{edit_distance, sanitize_text},
};
use serde::Serialize;
use serde_json::{Map, Value};

/// The file in a bundle directory that holds everything except the Cedar policies.
pub const SETTINGS_FILE: &str = "bundle.json";

/// The names that [`read`] accepts for the settings file.
pub const SETTINGS_FILES: [&str; 3] = [SETTINGS_FILE, "bundle.yaml", "bundle.yml"];

/// The maximum subdirectory depth. It also guards against symbolic link cycles.
const DEPTH_MAX: usize = 8;
const POLICY_EXTENSION: &str = "cedar";

/// Writes a bundle to a directory, such that [`read`] returns the same bundle.
pub fn write(directory: &Path, bundle: &Bundle) -> Result<(), Failure> {
    let mut files = bundle.policies.keys();
    if let Some(name) = files.find(|name| !is_policy_file(Path::new(name))) {
        return Err(Failure::Usage(format!(
            "`{}` cannot be used as a policy file name: use `policy get --json` to get the bundle as a \
             single document",
            sanitize_text(name)
        )));
    }
    if let Some(file) = find_conflicting_file(directory) {
        return Err(Failure::Usage(format!(
            "`{}` already exists and would become part of the bundle: specify another directory",
            file.display()
        )));
    }
    let written = write_to(directory, bundle);
    written.map_err(|error| {
        Failure::Other(anyhow::Error::new(error).context(format!(
            "cannot write the bundle to `{}`",
            directory.display()
        )))
    })
}

/// Finds an existing file in the directory that [`read`] would treat as part of the bundle.
fn find_conflicting_file(directory: &Path) -> Option<PathBuf> {
    let files = fs::read_dir(directory).ok()?.flatten();
    let mut files = files.map(|file| file.path());
    files.find(|file| {
        let name = file.file_name().map(Path::new);
        name.is_some_and(|name| {
            is_policy_file(name) || SETTINGS_FILES.iter().any(|it| name == Path::new(it))
        })
    })
}

/// Validates an untrusted policy file name. The file must stay inside the directory, and [`read`] must be able to
/// find it.
fn is_policy_file(path: &Path) -> bool {
    let mut directories = path.parent().into_iter().flat_map(Path::components);
    let is_inside = directories.all(|it| matches!(it, Component::Normal(name) if !is_hidden(name)));
    is_inside && path.components().count() <= DEPTH_MAX + 1 && is_cedar(path)
}

fn is_cedar(path: &Path) -> bool {
    path.extension()
        .is_some_and(|it| it.eq_ignore_ascii_case(POLICY_EXTENSION))
}

/// Returns true for an extension such as `.ceder` or `.cedra`, but not for a backup such as `.cedar~`.
fn has_misspelled_extension(path: &Path) -> bool {
    let extension = path
        .extension()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    let is_word = extension.len() >= 4 && extension.bytes().all(|it| it.is_ascii_lowercase());
    is_word && matches!(edit_distance(&extension, POLICY_EXTENSION), 1 | 2)
}

/// Returns true for dot-prefixed names. Such directories are skipped, because version control, editors and
/// Kubernetes keep copies of files in them.
fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}

fn write_to(directory: &Path, bundle: &Bundle) -> std::io::Result<()> {
    fs::create_dir_all(directory)?;
    // If two names map to the same file, writing the second one fails.
    let write = |name: &str, text: &str| {
        let file = directory.join(name);
        fs::create_dir_all(file.parent().unwrap_or(directory))?;
        fs::File::create_new(file)?.write_all(text.as_bytes())
    };
    for (name, text) in &bundle.policies {
        write(name, text)?;
    }
    let Bundle {
        schema,
        policies: _,
        thresholds,
        trust,
        inputs,
        visible,
        labels,
        tasks,
        limits,
        concurrency,
        time_zone,
        slack_max_risk,
        trial,
        teams,
        hook,
        project,
        console,
        places,
        pending,
    } = bundle;
    let settings = Settings {
        schema,
        thresholds,
        trust,
        inputs,
        visible,
        labels,
        tasks,
        limits,
        concurrency,
        time_zone: time_zone.as_deref(),
        slack_max_risk: *slack_max_risk,
        trial,
        teams,
        hook: hook.as_ref(),
        project: project.as_ref(),
        console: console.as_ref(),
        places,
        pending: pending.as_deref(),
    };
    let text = serde_json::to_string_pretty(&settings)?;
    write(SETTINGS_FILE, &(text + "\n"))
}

/// The contents of `bundle.json`: everything except the policies.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Settings<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    schema: &'a str,
    thresholds: &'a BTreeMap<String, i64>,
    trust: &'a Trust,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    inputs: &'a BTreeMap<String, InputType>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    visible: &'a BTreeMap<String, VisibleInput>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    labels: &'a BTreeMap<String, BTreeSet<String>>,
    #[serde(skip_serializing_if = "TaskSettings::is_empty")]
    tasks: &'a TaskSettings,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    limits: &'a BTreeMap<String, Limit>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    concurrency: &'a BTreeMap<String, u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    time_zone: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    slack_max_risk: Option<SlackMaxRisk>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    trial: &'a BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    teams: &'a BTreeMap<String, BTreeSet<Eligible>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hook: Option<&'a HookSettings>,
    #[serde(skip_serializing_if = "Option::is_none")]
    project: Option<&'a Map<String, Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    console: Option<&'a Map<String, Value>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    places: &'a paths::folders::Places,
    #[serde(skip_serializing_if = "Option::is_none")]
    pending: Option<&'a contracts::bundle::PendingEdit>,
}

pub fn read(path: &Path) -> Result<Bundle, Failure> {
    if !path.is_dir() {
        return InputText::read_file(path)?.document(&Bundle::schema());
    }
    let found = SETTINGS_FILES.iter().map(|name| path.join(name));
    let (settings_file, mut bundle) = match found
        .filter(|it| it.exists())
        .collect::<Vec<_>>()
        .as_slice()
    {
        [] => (path.join(SETTINGS_FILE), Bundle::default()),
        [file] => (
            file.clone(),
            InputText::read_file(file)?.document(&Bundle::schema())?,
        ),
        [one, other, ..] => {
            let one = one.display();
            let other = other.display();
            return Err(Failure::Usage(format!(
                "both `{one}` and `{other}` exist: remove one of them"
            )));
        }
    };
    if !bundle.policies.is_empty() {
        return Err(Failure::Usage(format!(
            "`{}` contains `policies`, but a bundle directory stores policies as separate files: move each \
             one to a `.{POLICY_EXTENSION}` file",
            settings_file.display()
        )));
    }
    read_policies(path, &[], &mut bundle.policies)?;
    Ok(bundle)
}

/// Reads the policies in a directory and its subdirectories. Each is named by its path within the bundle.
fn read_policies(
    directory: &Path,
    parents: &[String],
    policies: &mut BTreeMap<String, String>,
) -> Result<(), Failure> {
    let shown = directory.display();
    let unreadable =
        |error| Failure::Usage(format!("cannot read the directory `{shown}`: {error}"));
    if parents.len() > DEPTH_MAX {
        return Err(Failure::Usage(format!(
            "`{shown}` is more than {DEPTH_MAX} directories deep: move its policies up, or remove the \
             symbolic link cycle"
        )));
    }
    for entry in fs::read_dir(directory).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        let file = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_settings = SETTINGS_FILES
            .iter()
            .any(|it| it.eq_ignore_ascii_case(&name));
        let is_read =
            parents.is_empty() && SETTINGS_FILES.iter().any(|it| directory.join(it).exists());
        let parts = [parents, &[name]].concat();
        if file.is_dir() {
            if !is_hidden(&entry.file_name()) {
                read_policies(&file, &parts, policies)?;
            }
        } else if is_cedar(&file) {
            policies.insert(parts.join("/"), input::read_normalized(&file)?);
        } else if has_misspelled_extension(&file) {
            return Err(Failure::Usage(format!(
                "`{}` would be ignored: change its extension to `.{POLICY_EXTENSION}`, or remove it",
                file.display()
            )));
        } else if is_settings && !is_read {
            return Err(Failure::Usage(format!(
                "`{}` would be ignored: a bundle has a single `{SETTINGS_FILE}`, in its top-level directory",
                file.display()
            )));
        }
    }
    Ok(())
}
