//! `skill import`: proposes manifests and a bridge file for existing tools.

mod credentials;
mod files;
mod installation;
mod proposal;
mod report;
mod sign_in;

use std::path::{Path, PathBuf};

use bridge::{
    file::{McpClient, McpServer, McpTools, Process, SecretVariable, Sessions, Setting, Tools},
    http::{self, import::ImportedApi},
    mcp,
    proposal::{Note, SkillIdentity, derive_key, keep_names, revise, skip_uninstallable},
    sign_in::{ServerKind, shared},
};
use client::failure::Failure;
use contracts::ids::{SkillKey, SkillVersion};
use ops::keys::DEVELOPMENT;
use skills::review;
use terminal::session::GlobalArgs;

use self::{credentials::parse_assignment, files::Files, report::Report, sign_in::Context};
use crate::output::policy_references;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Import the tools of an MCP server
    Mcp {
        #[command(flatten)]
        common: Box<CommonArgs>,
        #[command(flatten)]
        source: Mcp,
    },
    /// Import the operations of a Swagger 2.0, OpenAPI 3.0 or OpenAPI 3.1 document
    Openapi {
        #[command(flatten)]
        common: Box<CommonArgs>,
        #[command(flatten)]
        source: Box<OpenApi>,
    },
    /// Import the in-process tools that an application has proposed
    Proposal(proposal::Args),
}

#[derive(Debug, clap::Args)]
pub struct CommonArgs {
    /// Skill key [default: from the source's name]
    #[arg(long, value_name = "KEY")]
    key: Option<SkillKey>,
    /// Skill version [default: the source's version or 1.0.0, incremented if it differs from an earlier import]
    #[arg(long = "skill-version", value_name = "VERSION", value_parser = super::parse_version)]
    version: Option<SkillVersion>,
    /// The publisher that signs the skill
    #[arg(long, default_value = DEVELOPMENT)]
    publisher: String,
    /// Output directory; earlier edits are preserved [default: .]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Sign the skill with the context's key and install it
    #[arg(long)]
    install: bool,
    #[command(flatten)]
    credentials: credentials::Args,
}

#[derive(Debug, Clone, clap::Args)]
pub struct Mcp {
    /// Pass this secret variable to the server, and redact it in results; may be repeated
    #[arg(long, value_name = "NAME", value_parser = parse_variable_name)]
    env: Vec<String>,
    /// Store a nonsecret variable for the server; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_assignment)]
    set_env: Vec<(String, String)>,
    /// How long the server may take to start and list its tools [default: 30]
    #[arg(long, value_name = "SECONDS", value_parser = parse_timeout)]
    start_timeout: Option<u64>,
    /// How long a tool call may take, up to 900
    #[arg(long, value_name = "SECONDS", value_parser = parse_timeout)]
    call_timeout: Option<u64>,
    /// Whether callers get `separate` (default) or `shared` sessions
    #[arg(long, value_name = "MODE", value_parser = parse_sessions)]
    sessions: Option<Sessions>,
    /// Let the server prompt the agent's model
    #[arg(long)]
    sampling: bool,
    /// The server's URL or command
    #[arg(
        required = true,
        value_name = "URL|COMMAND",
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    server: Vec<String>,
}

#[derive(Debug, Clone, clap::Args)]
pub struct OpenApi {
    /// The document, in JSON or YAML
    document: PathBuf,
    /// Import only this operation, specified by ID or as `GET /orders`; may be repeated
    #[arg(long, value_name = "OPERATION")]
    only: Vec<String>,
    /// The API's base URL, which replaces every server in the document
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Set a variable in the document's server URL; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_assignment)]
    server_variable: Vec<(String, String)>,
    /// A file with the secret for one of the document's security schemes; may be repeated
    #[arg(long, value_name = "SCHEME=FILE", value_parser = parse_assignment)]
    credential: Vec<(String, String)>,
    /// Omit this parameter, such as a token that a credential already supplies; may be repeated
    #[arg(long, value_name = "NAME")]
    omit_parameter: Vec<String>,
    /// Allow `$ref` only to files in this directory [default: the document's directory]
    #[arg(long, value_name = "DIR")]
    ref_root: Option<PathBuf>,
}

enum Source {
    Mcp(Box<Mcp>),
    OpenApi(Box<OpenApi>),
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let (common, source) = match command {
        Command::Proposal(args) => return proposal::run(args, global).await,
        Command::Mcp { common, source } => (common, Source::Mcp(Box::new(source))),
        Command::Openapi { common, source } => (common, Source::OpenApi(source)),
    };
    let described = Box::pin(describe(&common, &source, global)).await?;
    let names = common.names(&described)?;
    let mut found = described.discovered;
    let mut notes = described.notes;
    skip_uninstallable(&mut found, &names)?;
    let files = Files {
        directory: common.directory(),
        key: &names.key,
    };
    let previous = files.read()?;
    notes.extend(keep_names(&mut found, &previous));
    notes.extend(found.assume_effects(&previous.proposed_actions()));
    let proposal = found.proposal(&names).map_err(anyhow::Error::new)?;
    let revision = revise(&proposal, &previous, common.version.is_some())
        .map_err(|error| Failure::Usage(error.to_string()))?;
    if revision.manifests.is_empty() {
        let skipped = found.skipped.iter();
        let reasons = skipped.map(|it| format!("\n{}: {}", it.name, it.reason));
        return Err(Failure::Unsuccessful(format!(
            "there is nothing to import{}",
            reasons.collect::<String>()
        )));
    }
    if !revision.preserved_edits.is_empty() {
        let errors = revision.manifests.iter();
        let errors = errors.flat_map(|manifest| review::full_review(manifest).errors);
        notes.extend(errors.map(|fault| {
            Note::general(format!(
                "fix your edit at `{}`: {}",
                fault.path, fault.message
            ))
        }));
    }
    // Install before writing the files. A bridge serves what the files describe, so they must stay unchanged if the
    // installation is rejected.
    let unfinished = if common.install {
        installation::sign_and_install(global, &revision.manifests).await?
    } else {
        None
    };
    files.write(&revision, &previous)?;
    let disables = common.install && unfinished.is_none();
    let retired = installation::retire(global, &revision, &previous, disables).await?;
    if let Some(unfinished) = unfinished {
        for note in retired {
            global
                .screen()
                .with_notes_to_stderr()
                .note("note", &note.message);
        }
        return Err(unfinished.report(global, &files.bridge()));
    }
    notes.extend(retired);
    if common.install && !revision.changes.is_empty() {
        let unknown =
            policy_references::active_policy_warnings(&global.session("admin")?.api).await;
        notes.extend(unknown.into_iter().map(Note::general));
    }
    let report = Report {
        found: &found,
        revision: &revision,
        files: &files,
        notes,
        installed: common.install,
    };
    report.print(global);
    Ok(())
}

/// Lists the source's tools, starting from the account and client settings of the previous import.
async fn describe(
    common: &CommonArgs,
    source: &Source,
    global: &GlobalArgs,
) -> Result<ImportedApi, Failure> {
    let context = Context {
        key: common.key.as_ref(),
        previous: None,
        directory: common.directory(),
        is_requested: common.credentials.sign_in,
        screen: global.screen().with_notes_to_stderr(),
    };
    if let Some(key) = &common.key {
        let previous = common.previous_tools(key)?;
        let previous = previous.as_ref();
        return source
            .describe(
                common,
                Context {
                    previous,
                    ..context
                },
            )
            .await;
    }
    // The source's name determines where the previous import is.
    let described = source.describe(common, context).await?;
    let previous = common.previous_tools(&common.names(&described)?.key)?;
    let has_own_settings = |it: &Tools| {
        it.is_personal()
            || it
                .remote()
                .is_some_and(|it| it.sign_in.is_some() || it.stored_credential.is_some())
            || mcp_client(Some(it)) != McpClient::for_new_import()
    };
    let Some(previous) = previous.filter(has_own_settings) else {
        return Ok(described);
    };
    let stored = |it: &Tools| it.remote()?.stored_credential.clone();
    let context = Context {
        previous: Some(&previous),
        is_requested: context.is_requested
            && stored(&previous) != stored(&described.discovered.tools),
        ..context
    };
    source.describe(common, context).await
}

impl Source {
    async fn describe(
        &self,
        common: &CommonArgs,
        context: Context<'_>,
    ) -> Result<ImportedApi, Failure> {
        match self {
            Self::Mcp(source) => Box::pin(describe_mcp(common, Mcp::clone(source), context)).await,
            Self::OpenApi(source) => {
                let mut described =
                    describe_openapi(common, OpenApi::clone(source), context.previous)?;
                if let Tools::Http(api) = &mut described.discovered.tools {
                    context
                        .prepare(&mut api.server, ServerKind::HttpApi)
                        .await?;
                }
                Ok(described)
            }
        }
    }
}

fn mcp_client(previous: Option<&Tools>) -> McpClient {
    match previous {
        Some(Tools::Mcp(tools)) => tools.client,
        Some(Tools::Http(_)) | None => McpClient::for_new_import(),
    }
}

async fn describe_mcp(
    common: &CommonArgs,
    source: Mcp,
    context: Context<'_>,
) -> Result<ImportedApi, Failure> {
    let words = source.server;
    let mut notes: Vec<Note> = source
        .env
        .iter()
        .map(|name| describe_secret(name))
        .collect();
    let settings = source.set_env.into_iter();
    let settings = settings.map(|(name, value)| (name, Setting::Text(value)));
    let variable = |name: String| {
        let secret = SecretVariable {
            variable: name.clone(),
            prefix: String::new(),
        };
        (name, Setting::Variable(secret))
    };
    // Clap treats an unknown option as the start of the server's command, so detect a misspelled option here.
    if let Some(option) = words.first().filter(|word| word.starts_with('-')) {
        let problem = "is neither a valid option nor a server";
        return Err(Failure::Usage(format!(
            "`{option}` {problem}: see `--help`"
        )));
    }
    let access = common.credentials.access(&[], context.previous);
    let mut server = match words.as_slice() {
        [url] if url.starts_with("https://") || url.starts_with("http://") => {
            notes.clear();
            let mut remote = access
                .configure(url.clone(), &[])
                .map_err(Failure::Usage)?
                .server;
            context.prepare(&mut remote, ServerKind::Mcp).await?;
            McpServer::Http(remote)
        }
        _ if context.is_requested => {
            return Err(Failure::Usage(
                "`--sign-in` applies only to a URL: pass a command's secret with `--env`"
                    .to_owned(),
            ));
        }
        _ => {
            let valid = access.personal.validate(true, None);
            valid.map_err(|it| Failure::Usage(it.to_string()))?;
            McpServer::Process(Process {
                project: None,
                command: words,
                directory: None,
                environment: settings
                    .chain(source.env.into_iter().map(variable))
                    .collect(),
                personal: access.personal,
                embedded_secrets: Vec::new(),
                roots: Vec::new(),
            })
        }
    };
    let mut client = mcp_client(context.previous);
    client.sessions = source.sessions.unwrap_or(client.sessions);
    client.sampling |= source.sampling;
    let timeouts = mcp::import::Timeouts {
        start_ms: source.start_timeout.map(|seconds| seconds * 1000),
        call_ms: source.call_timeout.map(|seconds| seconds * 1000),
    };
    let mut offered = mcp::import::discover_as(server.clone(), timeouts, client).await;
    if let McpServer::Http(remote) = &mut server
        && offered.is_err()
        && remote.stored_credential.is_none()
        && shared::is_required(remote).await
    {
        context.sign_in(remote, ServerKind::Mcp).await?;
        offered = mcp::import::discover_as(server, timeouts, client).await;
    }
    let mut offered = offered.map_err(|error| Failure::Unsuccessful(error.to_string()))?;
    notes.extend(set_working_directory(&mut offered.discovered.tools));
    Ok(ImportedApi {
        title: offered.name,
        version: offered.version,
        discovered: offered.discovered,
        notes,
    })
}

/// Warns that a variable's value will be redacted, which corrupts results if the value is an ordinary word.
fn describe_secret(name: &str) -> Note {
    Note::general(format!(
        "`{name}` is treated as a secret, so its value is replaced with `[REDACTED]` wherever it appears in a result: \
         if it is not a secret, import again with `--set-env {name}=VALUE`"
    ))
}

/// Makes the bridge start the server in the current directory if its command contains a relative path. Only paths
/// that exist are detected. That includes files that the server creates, because discovery has already run the
/// server.
fn set_working_directory(tools: &mut Tools) -> Option<Note> {
    let Tools::Mcp(McpTools {
        server: McpServer::Process(process),
        ..
    }) = tools
    else {
        return None;
    };
    let values = process
        .command
        .iter()
        .filter_map(|word| word.rsplit('=').next());
    let path = values
        .map(Path::new)
        .find(|it| it.is_relative() && it.exists())?;
    let directory = std::env::current_dir().ok()?;
    let note = format!(
        "`{}` is a relative path, so the bridge starts the server in `{}`",
        path.display(),
        directory.display()
    );
    process.directory = Some(directory);
    Some(Note::general(note))
}

fn parse_timeout(text: &str) -> Result<u64, contracts::duration::InvalidDuration> {
    contracts::duration::parse_seconds(text, 1..=compiler::draft::TIMEOUT_MS_MAX / 1000)
}

fn parse_sessions(text: &str) -> Result<Sessions, serde_json::Error> {
    serde_json::from_value(text.into())
}

fn parse_variable_name(text: &str) -> Result<String, String> {
    if text.is_empty() || text.contains('=') {
        return Err(
            "pass only the name of a secret variable, or use `--set-env` for a nonsecret value"
                .to_owned(),
        );
    }
    Ok(text.to_owned())
}

fn describe_openapi(
    common: &CommonArgs,
    source: OpenApi,
    previous: Option<&Tools>,
) -> Result<ImportedApi, Failure> {
    let options = http::import::Options {
        only: source.only,
        url: source.url,
        server_variables: source.server_variable.into_iter().collect(),
        omitted_parameters: source.omit_parameter,
        reference_root: source.ref_root,
        access: common.credentials.access(&source.credential, previous),
    };
    let document = source.document;
    http::import::read(&document, &options).map_err(|error| {
        if let http::import::ImportError::Unreadable(reason) = error {
            return Failure::Usage(reason);
        }
        Failure::Usage(format!("`{}`: {error}", document.display()))
    })
}

impl CommonArgs {
    fn directory(&self) -> &Path {
        self.out.as_deref().unwrap_or(Path::new(""))
    }

    fn previous_tools(&self, key: &SkillKey) -> Result<Option<Tools>, Failure> {
        let directory = self.directory();
        let bridge = Files { directory, key }.read_bridge()?;
        let mut skills = bridge.into_iter().flat_map(|it| it.skills);
        Ok(skills.find(|it| it.key == *key).map(|it| it.tools))
    }

    fn names(&self, described: &ImportedApi) -> Result<SkillIdentity, Failure> {
        let key = match &self.key {
            Some(key) => key.clone(),
            None => {
                derive_key(&described.title).map_err(|error| Failure::Usage(error.to_string()))?
            }
        };
        let own_version = described.version.parse::<SkillVersion>().ok();
        let first = "1.0.0".parse().map_err(anyhow::Error::new)?;
        Ok(SkillIdentity {
            key,
            version: self.version.clone().or(own_version).unwrap_or(first),
            publisher: self.publisher.clone(),
            provenance: DEVELOPMENT.to_owned(),
        })
    }
}
