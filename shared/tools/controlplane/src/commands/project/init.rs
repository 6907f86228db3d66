//! `init`: adds the servers of MCP clients to the project file, and points the clients at the control plane.
//!
//! * `undo`: gives the clients their own servers back

mod undo;

use std::{collections::BTreeSet, env, ffi::OsString, path::PathBuf};

use anyhow::Context as _;
use bridge::mcp::import::CALL_TIMEOUT_MS_DEFAULT;
use client::failure::Failure;
use desktop::{
    clients::Client,
    configuration::{Configuration, Site},
    directories::Directories,
    project_home::ProjectHome,
    server::{Endpoint, PROGRAM},
};
use project::{
    clients::{self, Adoption, Found, Item, Tools, originals, shown},
    loaded::Project,
    source::Source,
    tools::inheritance::{LocalClient, Withheld},
};
use serde_json::json;
use terminal::{
    screen::{Screen, sanitize_text},
    session::GlobalArgs,
};

use crate::arguments::ProjectArgs;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// MCP configuration of a client [default: those in this directory, or else your own]
    #[arg(value_name = "CONFIGURATION")]
    configuration: Option<PathBuf>,
    #[command(flatten)]
    project: ProjectArgs,
    /// Change the clients' files without a prompt; backups are kept
    #[arg(long, short)]
    yes: bool,
    /// Let the clients use their servers directly again, without any rules
    #[arg(long)]
    undo: bool,
    #[arg(long, hide = true, env = "PATH", hide_env = true)]
    search_path: Option<OsString>,
}

struct Init<'a> {
    args: &'a Args,
    screen: Screen,
    site: Site<'a>,
    home: ProjectHome,
    /// Whether `up` is applying the project file.
    is_running: bool,
    has_hook: bool,
}

pub fn run(args: &Args, global: &GlobalArgs) -> Result<(), Failure> {
    let root = super::root_of(&args.project.file)?;
    let directories = global.home().map(Directories::from_environment);
    let site = Site {
        root: &root,
        directories: directories.as_ref(),
    };
    let mut found = match &args.configuration {
        Some(path) => Found::only(site.read(&local::up::project::absolute(path))?),
        None => Found::at(site),
    };
    if let Some(own) = found.unreadable.iter().position(|it| it.is_in_project) {
        return Err(found.unreadable.swap_remove(own).failure);
    }
    if let Some(project) = client::context::enclosing_project()
        && args.project.file.as_os_str() == project::FILE_NAME
        && !found.has_project_list()
    {
        let mut message = format!(
            "this directory belongs to the project in `{}`: run this command there",
            project.display()
        );
        if !args.undo {
            message = format!(
                "{message}, or pass `--project ./{}` to create another",
                project::FILE_NAME
            );
        }
        return Err(Failure::Usage(message));
    }
    let init = Init {
        is_running: super::is_supervised(global, &args.project.file),
        has_hook: global
            .context_store()
            .is_ok_and(|it| it.enrollment().is_symlink()),
        args,
        screen: global.screen(),
        site,
        home: ProjectHome::claim(&root, site.directories)?,
    };
    if args.undo {
        init.undo(&found)
    } else {
        init.merge(&found)
    }
}

impl Init<'_> {
    fn merge(&self, found: &Found) -> Result<(), Failure> {
        let file = &self.args.project.file;
        let root = self.site.root;
        self.restore_file(found)?;
        let source = file.exists().then(|| Source::read(file)).transpose()?;
        let existing = match &source {
            Some(source) => source.parse()?.0.tools,
            None => Tools::new(),
        };
        let has_run = root.join(client::context::DATA_DIRECTORY).exists();
        if file.ends_with(project::FILE_NAME) && !has_run {
            self.home.keep_files()?;
        }
        self.restore_secrets(found, &existing)?;
        let mut adoption = Adoption::of(found, &existing, root);
        adoption.reclaim(&self.home, self.site);
        let mut accepted = Vec::new();
        for configuration in &found.configurations {
            let entries = adopted(&adoption, configuration);
            if !entries.is_empty() && self.has_consent(configuration, &entries) {
                accepted.push((configuration, entries));
            }
        }
        let is_accepted = |item: &Item<'_>| {
            let mut entries = accepted.iter().flat_map(|it| &it.1);
            entries.any(|it| std::ptr::eq(it.server, item.server))
        };
        match &source {
            None => self.create(&adoption)?,
            Some(source) => self.extend(source, &adoption.limited_to(is_accepted))?,
        }
        for (configuration, entries) in &accepted {
            self.redirect(configuration, entries)?;
        }
        self.note_environment(&adoption.limited_to(is_accepted), &existing);
        let remaining = adoption.items.iter().filter(|it| !is_accepted(it));
        let mut ungoverned = clients::describe(remaining, self.site);
        ungoverned.extend(found.unreadable.iter().map(|it| it.failure.chain()));
        for line in &ungoverned {
            self.screen.note("ungoverned", line);
        }
        let redirected: Vec<_> = accepted.iter().map(|it| &it.0.path).collect();
        let report = json!({ "file": file, "redirected": redirected, "ungoverned": ungoverned });
        self.screen.print_result(&report, || {
            let file = file.display();
            match (source.is_some(), redirected.is_empty()) {
                (false, _) => format!("\nNext: write your rules in {file}, run `controlplane up`, and restart your MCP client."),
                (true, false) if self.is_running => "\nNext: confirm any new tools with `controlplane approve`, and restart your MCP client.".to_owned(),
                (true, false) => "\nNext: run `controlplane up`, and restart your MCP client.".to_owned(),
                (true, true) if ungoverned.is_empty() => format!("{file} has every server that was found."),
                (true, true) => "\nNo client's file was changed.".to_owned(),
            }
        });
        Ok(())
    }

    /// A new file would lack the tools that the clients already use, and their rules.
    fn restore_file(&self, found: &Found) -> Result<(), Failure> {
        let file = &self.args.project.file;
        let is_used = found.configurations.iter().any(|configuration| {
            let entries = originals::redirected(configuration, &self.home, self.site);
            entries
                .iter()
                .any(|it| it.tool.is_some() && it.backup.is_some())
        });
        if file.exists() || !is_used {
            return Ok(());
        }
        let data = self.site.root.join(client::context::DATA_DIRECTORY);
        let Some(text) = local::up::project::status::last_text(&data) else {
            return Err(Failure::Unsuccessful(format!(
                "`{}` is missing, but your clients use its tools: restore it, or run `controlplane init --undo` first",
                file.display()
            )));
        };
        super::create(file, text)?;
        self.screen.note(
            "restored",
            &format!("{}, as it was last applied", file.display()),
        );
        Ok(())
    }

    fn restore_secrets(&self, found: &Found, existing: &Tools) -> Result<(), Failure> {
        let lost = originals::lost_secrets(found, existing, &self.home, self.site);
        super::write_private_files(self.site.root, &lost)?;
        for file in lost.keys() {
            let text = format!(
                "{}, with the value that the client's file had before `init`",
                file.display()
            );
            self.screen.note("restored", &text);
        }
        let Ok(project) = Project::load(&self.args.project.file) else {
            return Ok(());
        };
        project.protect_secrets();
        let mut missing = project.tool_secret_files();
        missing.retain(|it| !it.exists());
        for file in missing {
            let text = format!(
                "{} is missing, and a tool cannot start without it: create it",
                shown(&file, self.site)
            );
            self.screen.note("warning", &text);
        }
        Ok(())
    }

    fn create(&self, adoption: &Adoption<'_>) -> Result<(), Failure> {
        let file = &self.args.project.file;
        super::write_private_files(self.site.root, &adoption.secrets())?;
        super::create(file, clients::new_file(&adoption.tools)?)?;
        let content = if adoption.tools.is_empty() {
            "no MCP server was added, so list yours under `tools`".to_owned()
        } else {
            names(&adoption.tools)
        };
        self.screen
            .note("created", &format!("{}: {content}", file.display()));
        self.print_notes(adoption);
        Ok(())
    }

    fn extend(&self, source: &Source, adoption: &Adoption<'_>) -> Result<(), Failure> {
        let text = (!adoption.tools.is_empty()).then(|| source.with_tools(&adoption.tools));
        let text = text.transpose()?;
        super::write_private_files(self.site.root, &adoption.secrets())?;
        if let Some(text) = text {
            desktop::files::replace(&source.path, source.text(), &text)?;
            let added = format!("{} to {}", names(&adoption.tools), source.path.display());
            self.screen.note("added", &added);
            self.print_notes(adoption);
        }
        Ok(())
    }

    fn print_notes(&self, adoption: &Adoption<'_>) {
        for note in adoption.notes.values().flatten() {
            self.screen.note("note", note);
        }
        if !adoption.tools.is_empty() {
            let text = "not every password can be recognized, so read the project file before you commit it";
            self.screen.note("note", text);
        }
    }

    /// Without its variables, a server can silently use its default account.
    fn note_environment(&self, adoption: &Adoption<'_>, existing: &Tools) {
        let items = adoption.items.iter();
        let inheriting = items.filter(|it| {
            !it.server.is_control_plane() && !clients::inheritance(it.server).is_off()
        });
        let names: BTreeSet<_> = inheriting.filter_map(Item::tool).collect();
        for name in names {
            if existing.get(name).is_some_and(|it| it.inherit.is_off()) {
                let text = format!(
                    "`{name}` does not receive the client's variables, such as AWS_PROFILE, or its folders: to keep them, add `inherit: true` to its entry"
                );
                self.screen.note("note", &text);
            }
        }
        let tools = existing.values().chain(adoption.tools.values());
        if tools
            .filter(|it| it.command.is_some() && !it.inherit.is_off())
            .count()
            > 1
        {
            for name in Withheld::of(&adoption.tools).secrets(&LocalClient::of_process()) {
                let text = format!(
                    "only the tools that refer to `{name}` now receive it: if another needs it, add `{name}: ${{{name}}}` to its `env`"
                );
                self.screen.note("note", &text);
            }
        }
    }

    fn has_consent(&self, configuration: &Configuration, entries: &[&Item<'_>]) -> bool {
        let names: Vec<_> = entries.iter().map(|it| it.server.name.as_str()).collect();
        let is_user_wide = entries.iter().any(|it| it.server.is_user_wide);
        let scope = if is_user_wide {
            " in all your projects"
        } else {
            ""
        };
        self.confirm(&format!(
            "In {}, apply this project's rules to {}{scope}, and keep a backup",
            shown(&configuration.path, self.site),
            names.join(", ")
        ))
    }

    fn confirm(&self, question: &str) -> bool {
        self.args.yes
            || terminal::prompt::confirm(self.screen, &sanitize_text(question), "", "").is_ok()
    }

    fn redirect(
        &self,
        configuration: &Configuration,
        entries: &[&Item<'_>],
    ) -> Result<(), Failure> {
        let path = &configuration.path;
        let program = program(configuration.is_in_project, self.args.search_path.as_ref())?;
        let mut text = configuration.text().to_owned();
        for item in entries {
            let endpoint = Endpoint {
                program: program.clone(),
                context: Some(configuration.context_argument()),
                skill: item.tool().cloned(),
            };
            text = configuration.redirected(&text, item.server, &endpoint)?;
        }
        let backup = self.home.back_up(path)?;
        desktop::files::replace(path, configuration.text(), &text)?;
        let names: Vec<_> = entries.iter().map(|it| it.server.name.as_str()).collect();
        let file = shown(path, self.site);
        let changed = format!(
            "{file} now reaches {} through the control plane",
            names.join(", ")
        );
        self.screen.note("changed", &changed);
        self.screen.note("backup", &shown(&backup, self.site));
        if entries.iter().any(|it| it.server.is_user_wide) {
            let text =
                format!("all your projects use {file}, so this project's rules apply in them too");
            self.screen.note("note", &text);
        }
        if configuration.client == Client::VsCode {
            let text = "a server can no longer use the editor's model: to allow that, add `sampling: true` to its tool";
            self.screen.note("note", text);
        }
        for item in entries {
            if let Some(tool) = item.tool().filter(|it| it.as_str() != item.server.name) {
                let text = format!("in rules, `{}` is named `{tool}`", item.server.name);
                self.screen.note("note", &text);
            }
            if let Some(ms) = item
                .server
                .call_timeout_ms()
                .filter(|it| *it > CALL_TIMEOUT_MS_DEFAULT)
            {
                let text = format!(
                    "calls to `{}` now end after {} seconds: for a slower tool, set `timeoutMs: {ms}` in its `overrides`",
                    item.server.name,
                    CALL_TIMEOUT_MS_DEFAULT / 1000
                );
                self.screen.note("note", &text);
            }
            for field in item.server.unknown_fields() {
                let text = format!(
                    "`{}` keeps the unknown setting `{field}` in {file}, but it no longer affects the server itself",
                    item.server.name
                );
                self.screen.note("note", &text);
            }
        }
        Ok(())
    }
}

fn adopted<'a>(adoption: &'a Adoption<'a>, configuration: &Configuration) -> Vec<&'a Item<'a>> {
    let is_adopted =
        |it: &&Item<'_>| it.configuration.path == configuration.path && it.tool().is_some();
    adoption.items.iter().filter(is_adopted).collect()
}

fn names(tools: &Tools) -> String {
    let names: Vec<_> = tools.keys().map(ToString::to_string).collect();
    names.join(", ")
}

/// Returns how the client starts this program. A name also works in a clone, but desktop applications lack the `PATH`
/// of a shell.
fn program(is_in_project: bool, search_path: Option<&OsString>) -> anyhow::Result<String> {
    let mut directories = search_path.into_iter().flat_map(env::split_paths);
    if is_in_project && directories.any(|it| it.join(PROGRAM).is_file()) {
        return Ok(PROGRAM.to_owned());
    }
    let own = env::current_exe().context("cannot determine the path of this executable")?;
    Ok(own.display().to_string())
}
