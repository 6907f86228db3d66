//! `init`: creates a project file from an MCP client's configuration, and points that client at the control plane.

use std::{
    collections::BTreeMap,
    env,
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::failure::Failure;
use contracts::canonical::Digest;
use project::{
    PRIVATE_DIRECTORY,
    clients::{Draft, configuration::Configuration},
    source::Source,
};
use serde_json::json;
use terminal::{screen::Screen, session::GlobalArgs};

use crate::arguments::ProjectArgs;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// MCP configuration of Claude Code, Claude Desktop, Cursor or VS Code [default: those in this directory, or else
    /// your own]
    #[arg(value_name = "CONFIGURATION")]
    configuration: Option<PathBuf>,
    #[command(flatten)]
    project: ProjectArgs,
    /// Point the client at the control plane without a prompt; a backup of its file is kept
    #[arg(long, short)]
    yes: bool,
    #[arg(long, hide = true, env = "PATH", hide_env = true)]
    search_path: Option<OsString>,
}

pub fn run(args: &Args, global: &GlobalArgs) -> Result<(), Failure> {
    let screen = global.screen();
    let file = &args.project.file;
    let root = super::root_of(file)?;
    let configurations = match &args.configuration {
        Some(path) => vec![Configuration::read(
            &local::up::project::absolute(path),
            &root,
        )?],
        None => Configuration::find(&root, global.home())?,
    };
    let mut draft = Draft::of(&configurations, &root);
    let is_new = !file.exists();
    if is_new {
        super::write_private_files(&root, &draft.secrets)?;
        super::create(file, &draft.text()?)?;
        let names: Vec<_> = draft.tools.keys().map(ToString::to_string).collect();
        let content = if names.is_empty() {
            "no MCP server was found, so add yours under `tools`".to_owned()
        } else {
            names.join(", ")
        };
        screen.note("created", &format!("{}: {content}", file.display()));
        for note in &draft.notes {
            screen.note("note", note);
        }
    } else {
        draft.keep_only(&Source::read(file)?.parse()?.0);
        if draft.converted.iter().all(Vec::is_empty) {
            let text = format!(
                "{} already exists, and no client bypasses it: run `controlplane up`",
                file.display()
            );
            screen.note("init", &text);
            return Ok(());
        }
        screen.note(
            "init",
            &format!("{} already exists, and stays as it is", file.display()),
        );
    }
    let mut redirected = Vec::new();
    for (configuration, names) in configurations
        .iter()
        .zip(&draft.converted)
        .filter(|it| !it.1.is_empty())
    {
        let shown = configuration
            .path
            .strip_prefix(&root)
            .unwrap_or(&configuration.path);
        if args.yes || has_consent(screen, shown, names) {
            let backup = redirect(configuration, names, &root, args.search_path.as_ref())?;
            screen.note(
                "changed",
                &format!(
                    "{} now uses the control plane (backup: {})",
                    shown.display(),
                    backup.display()
                ),
            );
            redirected.push(&configuration.path);
        } else {
            let text = format!(
                "{} still bypasses the control plane: to change that, run `controlplane init --yes`",
                shown.display()
            );
            screen.note("unchanged", &text);
        }
    }
    screen.print_result(&json!({ "file": file, "redirected": redirected }), || {
        let rules = if is_new {
            format!("write your rules in {}, ", file.display())
        } else {
            String::new()
        };
        format!("\nNext: {rules}run `controlplane up`, and restart your MCP client.")
    });
    Ok(())
}

fn has_consent(screen: Screen, file: &Path, names: &[String]) -> bool {
    let question = format!(
        "In {}, replace {} with the control plane, and keep a backup",
        file.display(),
        names.join(", ")
    );
    terminal::prompt::confirm(screen, &terminal::screen::sanitize_text(&question), "", "").is_ok()
}

/// Returns the path of the backup, relative to the project.
fn redirect(
    configuration: &Configuration,
    names: &[String],
    root: &Path,
    search_path: Option<&OsString>,
) -> Result<PathBuf, Failure> {
    let path = &configuration.path;
    let text = configuration.redirected(names, &program(path.starts_with(root), search_path)?)?;
    let original = fs::read(path).with_context(|| format!("cannot read `{}`", path.display()))?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    // The digest keeps an earlier backup from being replaced.
    let digest = contracts::truncate::chars(&Digest::of(&original).to_string(), 8);
    let backup = Path::new(PRIVATE_DIRECTORY)
        .join(format!("{}.{digest}.backup", name.trim_start_matches('.')));
    super::write_private_files(root, &BTreeMap::from([(backup.clone(), original)]))?;
    // Writing in place keeps the file's permissions and links.
    fs::write(path, text).with_context(|| format!("cannot write `{}`", path.display()))?;
    Ok(backup)
}

/// Returns how the client starts this program. A name also works in a clone, but desktop applications lack the `PATH`
/// of a shell.
fn program(is_in_project: bool, search_path: Option<&OsString>) -> anyhow::Result<String> {
    const NAME: &str = "controlplane";
    let mut directories = search_path.into_iter().flat_map(env::split_paths);
    if is_in_project && directories.any(|it| it.join(NAME).is_file()) {
        return Ok(NAME.to_owned());
    }
    let own = env::current_exe().context("cannot determine the path of this executable")?;
    Ok(own.display().to_string())
}
