//! `skill import`: a manifest and a bridge file for tools that exist already.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use bridge::{
    file::{BridgeFile, McpServer, Process, Remote, SecretFile, Setting},
    http, mcp,
    proposal::{Found, Names, key_of},
};
use contracts::{
    ids::{ActionName, SkillKey, SkillVersion},
    manifest::{DeclaredRisk, SkillManifest},
};
use serde_json::json;
use skills::{review, signature::Validity};

use super::{install, signing};
use crate::{
    ask::input::InputText,
    failure::Failure,
    screen::{Screen, quoted},
    session::Global,
    vote::effect,
};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// The tools of an MCP server
    Mcp {
        #[command(flatten)]
        names: Named,
        /// The server's address, or the command that starts it, with its arguments
        #[arg(
            required = true,
            value_name = "URL|COMMAND",
            trailing_var_arg = true,
            allow_hyphen_values = true
        )]
        server: Vec<String>,
    },
    /// The operations of an OpenAPI 3 document
    Openapi {
        #[command(flatten)]
        names: Named,
        /// The document, in JSON or YAML
        document: PathBuf,
        /// Only this operation, by its id or as `GET /orders`; may be repeated
        #[arg(long, value_name = "OPERATION")]
        only: Vec<String>,
        /// The API's address, if it is not the one in the document
        #[arg(long, value_name = "URL")]
        url: Option<String>,
    },
}

#[derive(Debug, clap::Args)]
pub struct Named {
    /// The skill's key [default: from the name that the tools have]
    #[arg(long, value_name = "KEY")]
    key: Option<SkillKey>,
    /// The skill's version [default: that of the tools, or 1.0.0]
    #[arg(long = "skill-version", value_name = "VERSION", value_parser = super::version)]
    version: Option<SkillVersion>,
    /// Who signs it
    #[arg(long, default_value = signing::DEVELOPMENT)]
    publisher: String,
    /// A file with a token for the server; may stand in another directory
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Allow an address that is not a public one
    #[arg(long)]
    private: bool,
    /// Where both files go [default: here]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Sign the skill with the context's key and install it at once, as it was found
    #[arg(long)]
    install: bool,
}

pub async fn run(command: Command, global: &Global) -> Result<(), Failure> {
    let (names, name, version, found) = match command {
        Command::Mcp { names, server } => {
            // Everything from the first word on belongs to the server, a misspelt option too.
            if let Some(option) = server.first().filter(|word| word.starts_with('-')) {
                let what = "is no option of this command, and no server";
                return Err(Failure::Usage(format!("`{option}` {what}: see `--help`")));
            }
            let server = names.server(server);
            let offered = mcp::import::ask(server, mcp::import::Timeouts::default()).await;
            let offered = offered.map_err(|error| Failure::Unsuccessful(error.to_string()))?;
            (names, offered.name, offered.version, offered.found)
        }
        Command::Openapi {
            names,
            document,
            only,
            url,
        } => {
            let text = InputText::file(&document)?.into_lines();
            let server = url.map(|url| names.remote(url));
            let described = http::import::read(&text, server, &only);
            let mut described = described
                .map_err(|error| Failure::Usage(format!("`{}`: {error}", document.display())))?;
            names.settle(&mut described.found);
            (names, described.title, described.version, described.found)
        }
    };
    let key = match &names.key {
        Some(key) => key.clone(),
        None => key_of(&name).map_err(|error| Failure::Usage(error.to_string()))?,
    };
    let own_version = version.parse::<SkillVersion>().ok();
    let first = "1.0.0".parse().map_err(anyhow::Error::new)?;
    let version = names.version.clone().or(own_version).unwrap_or(first);
    let chosen = Names {
        key,
        version,
        publisher: names.publisher.clone(),
        provenance: signing::DEVELOPMENT.to_owned(),
    };
    let (found, manifest, bridge) = reviewed(found, &chosen)?;
    if found.actions.is_empty() {
        let reasons = found
            .left_out
            .iter()
            .map(|it| format!("{}: {}", it.name, it.reason));
        let reasons: Vec<String> = reasons.collect();
        return Err(Failure::Unsuccessful(format!(
            "no tool can be an action\n{}",
            reasons.join("\n")
        )));
    }
    let files = write(
        names.out.as_deref().unwrap_or(Path::new("")),
        &manifest,
        &bridge,
    )?;
    if names.install {
        let session = global.session("admin")?;
        let key = signing::publisher_key(global, &names.publisher)?;
        let signed = signing::signed(&manifest, &key, Validity::default())?;
        let digest = signed.artifact.digest.clone();
        install(&session.api, signed, digest).await?;
    }
    tell(global, &found, &manifest, &files, names.install);
    Ok(())
}

/// Leaves out the actions that could not be installed, so that the others can.
fn reviewed(
    mut found: Found,
    names: &Names,
) -> Result<(Found, SkillManifest, BridgeFile), Failure> {
    loop {
        let proposal = found.proposal(names).map_err(anyhow::Error::new)?;
        let faults = review::complete(&proposal.manifest).faults;
        let mut unfit: BTreeMap<ActionName, String> = BTreeMap::new();
        for fault in &faults {
            let action = fault.path.strip_prefix("/metadata/actions/");
            let action = action.and_then(|rest| rest.split('/').next()?.parse().ok());
            match action {
                Some(action) => drop(unfit.entry(action).or_insert_with(|| fault.message.clone())),
                None => {
                    return Err(Failure::Unsuccessful(format!(
                        "{}: {}",
                        fault.path, fault.message
                    )));
                }
            }
        }
        if unfit.is_empty() {
            return Ok((found, proposal.manifest, proposal.bridge));
        }
        for (action, reason) in unfit {
            found.leave_out(&action, reason);
        }
    }
}

struct Files {
    manifest: PathBuf,
    bridge: PathBuf,
}

fn write(out: &Path, manifest: &SkillManifest, bridge: &BridgeFile) -> Result<Files, Failure> {
    if !out.as_os_str().is_empty() {
        fs::create_dir_all(out).with_context(|| format!("cannot make `{}`", out.display()))?;
    }
    let name = &manifest.skill.key;
    let files = Files {
        manifest: out.join(format!("{name}.skill.json")),
        bridge: out.join(format!("{name}.bridge.json")),
    };
    let texts = [
        (&files.manifest, serde_json::to_string_pretty(manifest)),
        (&files.bridge, serde_json::to_string_pretty(bridge)),
    ];
    for (file, text) in texts {
        let text = text.map_err(anyhow::Error::new)? + "\n";
        fs::write(file, text).with_context(|| format!("cannot write `{}`", file.display()))?;
    }
    Ok(files)
}

fn tell(global: &Global, found: &Found, manifest: &SkillManifest, files: &Files, installed: bool) {
    let screen = global.screen();
    let report = json!({
        "skillKey": manifest.skill.key,
        "version": manifest.skill.version,
        "actions": found.actions.len(),
        "leftOut": found.left_out,
        "manifest": files.manifest,
        "bridge": files.bridge,
        "installed": installed,
    });
    screen.answer(&report, || {
        let mut lines = vec![actions(screen, found)];
        for left in &found.left_out {
            lines.push(format!("{} {}: {}", screen.alert("left out"), left.name, left.reason));
        }
        let typed = global.typed();
        let [manifest_file, bridge_file] =
            [&files.manifest, &files.bridge].map(|file| quoted(&file.to_string_lossy()));
        let kind = if matches!(found.tools, bridge::file::Tools::Mcp(_)) { "mcp" } else { "http" };
        lines.push(String::new());
        if installed {
            lines.push(format!("{}@{} is installed.", manifest.skill.key, manifest.skill.version));
        } else {
            lines.push(format!(
                "Look through effects and risks in {manifest_file}: they are what the tools say of \
                 themselves. Then:\n  {typed} skill sign {manifest_file} --out {manifest_file}\n  {typed} \
                 skill install {manifest_file}"
            ));
        }
        lines.push(format!("Serve it:\n  {typed} bridge {kind} {bridge_file}"));
        lines.join("\n")
    });
}

fn actions(screen: Screen, found: &Found) -> String {
    let rows: Vec<_> = found
        .actions
        .iter()
        .map(|(name, action)| {
            let risk = match action.risk {
                DeclaredRisk::Low => "low",
                DeclaredRisk::Medium => "medium",
                DeclaredRisk::High => "high",
            };
            let words = action.description.as_deref().unwrap_or_default();
            let words: String = words
                .lines()
                .next()
                .unwrap_or_default()
                .chars()
                .take(60)
                .collect();
            vec![
                name.to_string(),
                effect(action.effect).to_owned(),
                risk.to_owned(),
                words,
            ]
        })
        .collect();
    screen.table(&["ACTION", "EFFECT", "RISK", "DOES"], &rows)
}

impl Named {
    fn remote(&self, url: String) -> Remote {
        Remote {
            url,
            headers: self.headers(),
            private: self.private,
            ..Remote::default()
        }
    }

    fn headers(&self) -> BTreeMap<String, Setting> {
        let token = self.token_file.iter().map(|file| {
            // The bridge file may be somewhere else than this command runs.
            let file = fs::canonicalize(file).unwrap_or_else(|_| file.clone());
            let secret = SecretFile {
                file,
                prefix: "Bearer ".to_owned(),
            };
            ("Authorization".to_owned(), Setting::File(secret))
        });
        token.collect()
    }

    fn server(&self, words: Vec<String>) -> McpServer {
        match words.as_slice() {
            [url] if url.starts_with("https://") || url.starts_with("http://") => {
                McpServer::Http(self.remote(url.clone()))
            }
            _ => McpServer::Process(Process {
                command: words,
                environment: BTreeMap::new(),
            }),
        }
    }

    /// Adds what was typed to the address that a document names.
    fn settle(&self, found: &mut Found) {
        if let bridge::file::Tools::Http(api) = &mut found.tools {
            api.server.headers.extend(self.headers());
            api.server.private |= self.private;
        }
    }
}
