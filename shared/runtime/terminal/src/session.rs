//! The global options and the session that they define: identity, control plane and output format.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::{Args, builder::FalseyValueParser};
use client::{
    api::{Api, ApiTransport},
    context::{
        Context, DEFAULT_FILE, HOOK_FILE, Identity, WorkspaceCredentials,
        enclosing_project_context, has_local_control_plane,
        store::{ContextStore, ENROLLED, is_valid_name},
    },
    failure::Failure,
};
use contracts::ids::WorkspaceId;

use crate::screen::{Screen, shell_quote};

/// The `--help` heading of the global options.
const COMMON_HEADING: &str = "Common options";

/// Options accepted by every command.
#[derive(Debug, Clone, Args)]
pub struct GlobalArgs {
    /// Print output as JSON
    #[arg(long, global = true, help_heading = COMMON_HEADING)]
    json: bool,
    /// Context to use: a file written by `up`, or a name saved by `login` [default: `.control-plane/context.json`
    /// if that directory exists, otherwise the most recently selected context, or that of the enclosing project]
    #[arg(
        long,
        global = true,
        help_heading = COMMON_HEADING,
        value_name = "FILE|NAME",
        env = "CONTROL_PLANE_CONTEXT",
        hide_env_values = true
    )]
    context: Option<PathBuf>,
    /// Use the saved context for this workspace on the same control plane
    #[arg(short = 'w', global = true, help_heading = COMMON_HEADING, value_name = "WORKSPACE")]
    in_workspace: Option<WorkspaceId>,
    #[arg(
        long,
        global = true,
        hide = true,
        env = "XDG_CONFIG_HOME",
        hide_env = true
    )]
    config_home: Option<PathBuf>,
    #[arg(long, global = true, hide = true, env = "HOME", hide_env = true)]
    home: Option<PathBuf>,
    /// Identity to act as: a person or agent of the project, `submitter`, `approver`, `admin`, `desktop-agent` or
    /// `agent-host` [default: the one suited to the command, or the only one]
    #[arg(long = "as", global = true, help_heading = COMMON_HEADING, value_name = "IDENTITY")]
    identity: Option<String>,
    /// Transport for API calls; live feeds always use HTTP
    #[arg(long, global = true, help_heading = COMMON_HEADING, value_enum, default_value_t, hide_possible_values = true, value_name = "http|nats")]
    over: ApiTransport,
    /// Disable colors, which are used only on terminals
    #[arg(long, global = true, help_heading = COMMON_HEADING, env = "NO_COLOR", value_parser = FalseyValueParser::new(), hide_env = true)]
    no_color: bool,
}

/// An API client for one identity, and the output format.
pub struct Session {
    pub api: Api,
    pub screen: Screen,
    /// The command prefix to use in suggested commands.
    pub command_prefix: String,
}

impl GlobalArgs {
    pub fn transport(&self) -> ApiTransport {
        self.over
    }

    /// Returns the workspace that `--workspace` selects.
    pub const fn selected_workspace(&self) -> Option<&WorkspaceId> {
        self.in_workspace.as_ref()
    }

    pub fn screen(&self) -> Screen {
        Screen::new(self.json, self.no_color)
    }

    pub fn context(&self) -> Result<Context, Failure> {
        let context = Context::read(&self.context_file())?;
        match &self.in_workspace {
            Some(wanted) if *wanted != context.workspace => {
                self.context_for_workspace(&context, wanted)
            }
            Some(_) | None => Ok(context),
        }
    }

    /// Returns the workspace of the context file, whichever one `-w` selects.
    pub fn home_workspace(&self) -> Option<WorkspaceId> {
        Some(Context::read(&self.context_file()).ok()?.workspace)
    }

    /// Finds the context for another workspace on the same control plane. A token is valid for only one workspace.
    fn context_for_workspace(
        &self,
        context: &Context,
        wanted: &WorkspaceId,
    ) -> Result<Context, Failure> {
        let file = WorkspaceCredentials::file(&self.context_sibling(""), wanted);
        if let Some(credentials) = WorkspaceCredentials::read(&file)? {
            return Ok(credentials.into_context(context, wanted));
        }
        let mut found = self.context_store()?.all();
        found.retain(|(_, other)| other.url == context.url && other.workspace == *wanted);
        let principals = |it: &Context| {
            it.identities
                .values()
                .map(|it| it.id.clone())
                .collect::<BTreeSet<_>>()
        };
        let mut all = found.iter().map(|(_, other)| principals(other));
        let is_one_principal = all.next().is_some_and(|first| all.all(|it| it == first));
        let same_principal = found
            .iter()
            .find(|(_, other)| principals(other) == principals(context));
        let same_name = found.iter().find(|(name, _)| name == wanted.as_str());
        let mut chosen = same_principal.or(same_name);
        if chosen.is_none() && is_one_principal {
            chosen = found.first();
        }
        if let Some((_, chosen)) = chosen {
            return Ok(chosen.clone());
        }
        let names: Vec<_> = found.iter().map(|(name, _)| name.as_str()).collect();
        Err(Failure::Usage(if names.is_empty() {
            format!(
                "no saved context for workspace `{wanted}` at `{}`: log in with a token for that workspace",
                context.url
            )
        } else {
            format!(
                "several users have a saved context for workspace `{wanted}`: replace `-w` with `--context` and one of {}",
                names.join(", ")
            )
        }))
    }

    /// Returns the API client of a workspace's administrator, if `workspace create` saved one in the data directory.
    pub fn local_admin(&self, workspace: &WorkspaceId) -> Option<Api> {
        let file = WorkspaceCredentials::file(&self.context_sibling(""), workspace);
        let credentials = WorkspaceCredentials::read(&file).ok()??;
        let context = credentials.into_context(&self.context().ok()?, workspace);
        let identity = context.select_identity(None, "admin").ok()?;
        Api::for_identity(&context, identity, self.over).ok()
    }

    /// Returns the directory where `login` saves contexts.
    pub fn context_store(&self) -> Result<ContextStore, Failure> {
        let home = || self.home.as_ref().map(|home| home.join(".config"));
        let directory = self.config_home.clone().or_else(home);
        let directory = directory.ok_or_else(|| {
            Failure::Usage("cannot determine the home directory: set `XDG_CONFIG_HOME`".to_owned())
        })?;
        Ok(ContextStore::new(directory.join("controlplane")))
    }

    /// Returns the context file to use: the one specified, the one in the current directory, or the most recently
    /// selected one.
    pub fn context_file(&self) -> PathBuf {
        let default_file = PathBuf::from(DEFAULT_FILE);
        match &self.context {
            // A file of this name in an agent's project must not redirect its hook.
            Some(named) if named == Path::new(ENROLLED) => {
                let file = self.context_store().map(|it| it.enrollment());
                let file = file.unwrap_or_default();
                file.read_link().unwrap_or(file)
            }
            Some(named) if named.exists() && !named.is_dir() => named.clone(),
            // A client may start the entry that `init` wrote in any folder of the project.
            Some(named) if *named == default_file && !has_local_control_plane() => {
                enclosing_project_context().unwrap_or(default_file)
            }
            Some(named) => {
                let name = named.to_str().filter(|name| is_valid_name(name));
                let store = self.context_store().ok();
                let file = name.zip(store).map(|(name, store)| store.file(name));
                file.unwrap_or_else(|| named.clone())
            }
            None if has_local_control_plane() => default_file,
            None => self.implied_file().unwrap_or(default_file),
        }
    }

    /// Returns the context for a directory that has no control plane of its own.
    fn implied_file(&self) -> Option<PathBuf> {
        let has_started = |file: &PathBuf| file.with_file_name("").is_dir();
        let store = self.context_store().ok();
        let login = store.as_ref().and_then(|it| Some(it.file(&it.selected()?)));
        login
            .or_else(|| enclosing_project_context().filter(has_started))
            .or_else(|| Self::enrolled_file(&store?))
    }

    /// A developer who has enrolled needs no login. Under `up`, the enrollment is a link into the data directory.
    fn enrolled_file(store: &ContextStore) -> Option<PathBuf> {
        let enrollment = store.enrollment();
        match enrollment.read_link() {
            Ok(file) => file
                .ends_with(HOOK_FILE)
                .then(|| file.with_file_name("context.json")),
            Err(_) => enrollment.is_file().then_some(enrollment),
        }
    }

    pub fn write_context(&self, context: &Context) -> anyhow::Result<()> {
        let file = self.context_file();
        if file.with_file_name(HOOK_FILE).exists() {
            context.write_for_hook(&file)?;
        }
        context
            .write(&file)
            .with_context(|| format!("cannot write `{}`", file.display()))
    }

    /// Returns true if the context was created by `login`, which means that the control plane is remote.
    pub fn is_logged_in(&self) -> bool {
        let store = self.context_store().ok();
        store.is_some_and(|store| store.contains(&self.context_file()))
    }

    /// Returns the path of a file next to the context file.
    pub fn context_sibling(&self, name: &str) -> PathBuf {
        self.context_file().with_file_name(name)
    }

    /// Returns true if `--context` was specified.
    pub const fn has_explicit_context(&self) -> bool {
        self.context.is_some()
    }

    /// Returns these options with the user's enrollment as the context.
    #[must_use]
    pub fn enrolled(&self) -> Self {
        self.with_context(ENROLLED.into())
    }

    #[must_use]
    pub fn with_context(&self, context: PathBuf) -> Self {
        Self {
            context: Some(context),
            ..self.clone()
        }
    }

    /// Returns true if `--as` was specified.
    pub fn has_explicit_identity(&self) -> bool {
        self.identity.is_some()
    }

    /// Returns the specified identity, or the command's default one.
    pub fn identity<'a>(
        &self,
        context: &'a Context,
        default_identity: &str,
    ) -> Result<&'a Identity, Failure> {
        context.select_identity(self.identity.as_deref(), default_identity)
    }

    pub const fn has_named_identity(&self) -> bool {
        self.identity.is_some()
    }

    pub fn home(&self) -> Option<&Path> {
        self.home.as_deref()
    }

    /// Opens a session as the specified identity, or as the command's default identity.
    pub fn session(&self, default_identity: &str) -> Result<Session, Failure> {
        let context = self.context()?;
        let identity = self.identity(&context, default_identity)?;
        Ok(Session {
            api: Api::for_identity(&context, identity, self.over)?,
            screen: self.screen(),
            command_prefix: self.command_prefix(),
        })
    }

    /// Returns the command prefix that addresses the same control plane, for use in suggestions.
    pub fn command_prefix(&self) -> String {
        let prefix = self.command_prefix_for(&self.context_file());
        match &self.in_workspace {
            Some(workspace) => format!("{prefix} -w {workspace}"),
            None => prefix,
        }
    }

    pub fn command_prefix_for(&self, context: &Path) -> String {
        let program = std::env::args().next();
        let program = shell_quote(program.as_deref().unwrap_or("controlplane"));
        let default_file = Path::new(DEFAULT_FILE);
        let is_default = context == default_file
            || default_file.canonicalize().is_ok_and(|it| it == context)
            || (!has_local_control_plane() && self.implied_file().is_some_and(|it| it == context));
        if is_default {
            return program;
        }
        let context = shell_quote(&context.to_string_lossy());
        format!("{program} --context {context}")
    }
}
