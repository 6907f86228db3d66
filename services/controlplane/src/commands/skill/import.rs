//! `skill import`: proposes manifests and a bridge file for existing tools.

mod credentials;
mod files;
mod installation;
mod proposal;
mod report;

use std::path::{Path, PathBuf};

use bridge::{
    file::{McpServer, McpTools, Process, SecretVariable, Setting, Tools},
    http::{self, import::ImportedApi},
    mcp,
    proposal::{Note, SkillIdentity, derive_key, keep_names, revise},
};
use client::failure::Failure;
use contracts::ids::{SkillKey, SkillVersion};
use ops::keys::DEVELOPMENT;
use project::tools::discovery::skip_uninstallable;
use skills::review;
use terminal::session::GlobalArgs;

use self::{credentials::parse_assignment, files::Files, report::Report};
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
    /// Skill key [default: derived from the name of the server or document]
    #[arg(long, value_name = "KEY")]
    key: Option<SkillKey>,
    /// Skill version [default: the source's version or 1.0.0, incremented if it differs from an earlier import]
    #[arg(long = "skill-version", value_name = "VERSION", value_parser = super::parse_version)]
    version: Option<SkillVersion>,
    /// The publisher that signs the skill
    #[arg(long, default_value = DEVELOPMENT)]
    publisher: String,
    /// Output directory; edits to the files of an earlier import are preserved [default: .]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Sign the skill with the context's key and install it
    #[arg(long)]
    install: bool,
    #[command(flatten)]
    credentials: credentials::Args,
}

#[derive(Debug, clap::Args)]
pub struct Mcp {
    /// Pass a secret from the bridge's environment to the server's process, and redact its value in results; may be
    /// repeated
    #[arg(long, value_name = "NAME", value_parser = parse_variable_name)]
    env: Vec<String>,
    /// Set a nonsecret environment variable for the server's process, stored in the bridge file; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_assignment)]
    set_env: Vec<(String, String)>,
    /// How long the server may take to start and list its tools [default: 30]
    #[arg(long, value_name = "SECONDS", value_parser = parse_timeout)]
    start_timeout: Option<u64>,
    /// How long a tool call may take, up to 900
    #[arg(long, value_name = "SECONDS", value_parser = parse_timeout)]
    call_timeout: Option<u64>,
    /// The server's URL, or the command that starts it, with its arguments
    #[arg(
        required = true,
        value_name = "URL|COMMAND",
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    server: Vec<String>,
}

#[derive(Debug, clap::Args)]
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

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let (common, described) = match command {
        Command::Proposal(args) => return proposal::run(args, global).await,
        Command::Mcp { common, source } => {
            let described = describe_mcp(&common, source).await?;
            (common, described)
        }
        Command::Openapi { common, source } => {
            let described = describe_openapi(&common, *source)?;
            (common, described)
        }
    };
    let names = common.names(&described)?;
    let mut found = described.discovered;
    let mut notes = described.notes;
    skip_uninstallable(&mut found, &names)?;
    let files = Files {
        directory: common.out.as_deref().unwrap_or(Path::new("")),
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

async fn describe_mcp(common: &CommonArgs, source: Mcp) -> Result<ImportedApi, Failure> {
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
    let server = match words.as_slice() {
        [url] if url.starts_with("https://") || url.starts_with("http://") => {
            notes.clear();
            let configured = common.credentials.access(&[]).configure(url.clone(), &[]);
            McpServer::Http(configured.map_err(Failure::Usage)?.server)
        }
        _ => McpServer::Process(Process {
            command: words,
            directory: None,
            environment: settings
                .chain(source.env.into_iter().map(variable))
                .collect(),
        }),
    };
    let timeouts = mcp::import::Timeouts {
        start_ms: source.start_timeout.map(|seconds| seconds * 1000),
        call_ms: source.call_timeout.map(|seconds| seconds * 1000),
    };
    let offered = mcp::import::discover(server, timeouts).await;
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

fn parse_variable_name(text: &str) -> Result<String, String> {
    if text.is_empty() || text.contains('=') {
        return Err(
            "pass only the name of a secret variable, or use `--set-env` for a nonsecret value"
                .to_owned(),
        );
    }
    Ok(text.to_owned())
}

fn describe_openapi(common: &CommonArgs, source: OpenApi) -> Result<ImportedApi, Failure> {
    let options = http::import::Options {
        only: source.only,
        url: source.url,
        server_variables: source.server_variable.into_iter().collect(),
        omitted_parameters: source.omit_parameter,
        reference_root: source.ref_root,
        access: common.credentials.access(&source.credential),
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
