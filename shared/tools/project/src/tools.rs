//! An entry under `tools`.
//!
//! * `accounts`: sign-in and personal accounts
//! * `command`: the process of an MCP server, and the directories that it uses
//! * [`discovery`]: lists a server's actions
//! * `env_file`: reads the variables in `envFile`
//! * [`inheritance`]: what a server gets from the client that calls it
//! * `overrides`: applies the file's corrections to an action
//! * [`review`]: targets, assumptions and suspicious descriptions
//! * [`skills`]: the manifests and the bridge file of pinned actions

mod accounts;
mod command;
pub mod discovery;
mod env_file;
pub mod inheritance;
mod overrides;
pub mod review;
pub mod skills;

use std::{collections::BTreeMap, fs, path::Path};

use bridge::file::{McpClient, McpServer, Remote, Route, Setting};
use contracts::{canonical::Digest, facts::facts_digest, ids::SkillKey, pointer};

pub use self::command::{is_filesystem_server, join_words};
use crate::{
    file::{Origin, Text, Tool},
    lock::Pinned,
    source::Problem,
    variables::{self, Scope, Values},
};

/// The file that describes a function project.
pub const FUNCTIONS_MANIFEST: &str = "manifest.json";

/// How long a server may take to start. `npx` and `uvx` download it first.
const START_TIMEOUT_MS: u64 = 120_000;

#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    pub name: &'a SkillKey,
    pub tool: &'a Tool,
    pub root: &'a Path,
    pub pinned: Option<&'a Pinned>,
    pub(crate) values: Values<'a>,
}

impl Entry<'_> {
    const fn scope(&self) -> Scope<'_> {
        Scope {
            root: self.root,
            values: self.values,
        }
    }

    /// Reports a problem with a field, or with the whole entry if `field` is empty.
    pub fn problem(&self, field: &str, message: impl std::fmt::Display) -> Problem {
        let at = pointer::join("/tools", self.name.as_str());
        let at = if field.is_empty() {
            at
        } else {
            format!("{at}/{field}")
        };
        Problem::new(at, format!("tool `{}`: {message}", self.name))
    }

    pub(crate) fn validate(&self) -> Result<(), Problem> {
        let tool = self.tool;
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "_-.".contains(c);
        if !self.name.as_str().chars().all(is_plain)
            || ::skills::entry_point::is_reserved(self.name.as_str())
        {
            return Err(self.problem(
                "",
                "use lowercase letters, digits, `_` and `-` in the name, and not `core`",
            ));
        }
        let is_remote = tool.url.is_some() || tool.openapi.is_some();
        let kinds = [
            tool.command.is_some(),
            is_remote,
            tool.functions.is_some(),
            tool.imported.is_some(),
            self.is_reply_tool(),
        ];
        if kinds.iter().filter(|it| **it).count() != 1 {
            return Err(self.problem(
                "",
                "set exactly one of `command`, `url`, `openapi`, `functions` and `imported`",
            ));
        }
        let is_mcp = tool.command.is_some() || (is_remote && tool.openapi.is_none());
        let misplaced = [
            ("env", !tool.env.is_empty() && tool.command.is_none()),
            ("envFile", tool.env_file.is_some() && tool.command.is_none()),
            (
                "directory",
                tool.directory.is_some() && tool.command.is_none(),
            ),
            ("headers", !tool.headers.is_empty() && !is_remote),
            ("query", !tool.query.is_empty() && !is_remote),
            ("auth", tool.auth.is_some() && !is_remote),
            ("signIn", tool.sign_in.is_some() && !is_remote),
            ("personal", !(tool.personal.is_off() || is_remote || is_mcp)),
            ("inherit", !tool.inherit.is_off() && !is_mcp),
            ("sessions", tool.sessions.is_some() && !is_mcp),
            ("sessionsMax", tool.sessions_max.is_some() && !is_mcp),
            ("stateless", tool.stateless && !is_mcp),
            ("parallelWrites", tool.parallel_writes && !is_mcp),
            ("sampling", tool.sampling && !is_mcp),
            ("legacy", tool.legacy && !is_mcp),
            ("tls", !tool.tls.is_default() && !is_remote),
            ("only", !tool.only.is_empty() && tool.openapi.is_none()),
        ];
        if let Some((field, _)) = misplaced.iter().find(|it| it.1) {
            return Err(self.problem(
                field,
                format!("`{field}` does not apply to this kind of tool"),
            ));
        }
        for (field, is_set, in_code) in [
            ("overrides", !tool.overrides.is_empty(), "these fields"),
            ("store", tool.store.is_some(), "the label `store:NAME`"),
        ] {
            if is_set && tool.functions.is_some() {
                return Err(self.problem(
                    field,
                    format!("`{field}` does not apply to functions: set {in_code} in their code"),
                ));
            }
        }
        if let Some(store) = &tool.store
            && (store.is_empty() || !store.chars().all(is_plain))
        {
            return Err(self.problem(
                "store",
                format!("invalid store `{store}`: use lowercase letters, digits, `_` and `-`"),
            ));
        }
        if let Some(url) = tool.openapi.as_ref().and_then(|it| it.to_str())
            && url.contains("://")
        {
            return Err(self.problem("openapi", download_advice(url, self.name)));
        }
        self.validate_accounts()?;
        self.validate_inheritance()?;
        self.words().map(drop)
    }

    /// Returns a warning for each value that appears to be a secret, because the file belongs in git.
    pub fn literal_secrets(&self) -> Vec<Problem> {
        let tool = self.tool;
        let mut problems = Vec::new();
        for (field, values) in [
            ("env", &tool.env),
            ("headers", &tool.headers),
            ("query", &tool.query),
        ] {
            for (name, value) in values {
                let value = value.to_string();
                if !variables::has_reference(&value) && variables::is_secret(name, &value) {
                    let message = format!(
                        "`{name}` appears to be a secret: write `${{NAME}}` or `${{file:PATH}}` instead"
                    );
                    problems.push(self.problem(field, message));
                }
            }
        }
        if self.has_literal_client_secret() {
            let message = "`clientSecret` is a secret: write `${NAME}` or `${file:PATH}` instead";
            problems.push(self.problem("signIn", message));
        }
        problems
    }

    /// Identifies the whole entry.
    pub fn digest(&self) -> Digest {
        facts_digest(self.tool)
    }

    /// Identifies the settings that determine which actions the source offers.
    pub fn source_digest(&self) -> Digest {
        let tool = self.tool;
        let document = tool
            .openapi
            .as_ref()
            .and_then(|it| fs::read(self.root.join(it)).ok());
        // Git may change line endings in a clone.
        let document = document.map(|mut bytes| {
            bytes.retain(|it| *it != b'\r');
            Digest::of(&bytes)
        });
        let words = self.words().unwrap_or_default();
        let digest = facts_digest(&(
            words,
            &tool.directory,
            &tool.env,
            &tool.url,
            &tool.only,
            document,
        ));
        let digest = match &tool.env_file {
            Some(file) => facts_digest(&(digest, file)),
            None => digest,
        };
        // A server may offer more tools to a client with sampling, and a user's key replaces a parameter of an API.
        let key_name = tool.openapi.as_ref().and(tool.personal.key_name());
        if tool.sampling || tool.legacy || key_name.is_some() {
            return facts_digest(&(digest, tool.sampling, tool.legacy, key_name));
        }
        digest
    }

    pub fn is_reply_tool(&self) -> bool {
        self.tool.origin == Origin::Channels
    }

    pub fn is_pinned(&self) -> bool {
        match &self.tool.functions {
            Some(directory) => self.root.join(directory).join(FUNCTIONS_MANIFEST).exists(),
            None => {
                self.tool.imported.is_some()
                    || self.is_reply_tool()
                    || self
                        .pinned
                        .is_some_and(|it| it.source == self.source_digest())
            }
        }
    }

    /// Describes everything that the entry runs or connects to, as it is written, but without secrets.
    pub fn summary(&self) -> String {
        if self.is_reply_tool() {
            return "posts results in the threads of channels".to_owned();
        }
        let mut tool = self.tool.clone();
        for (name, value) in tool
            .env
            .iter_mut()
            .chain(&mut tool.headers)
            .chain(&mut tool.query)
        {
            let text = value.to_string();
            // A value with several words could hide something else behind a secret.
            let is_one_word = !text.trim_start_matches("Bearer ").contains(' ');
            if is_one_word && !variables::has_reference(&text) && variables::is_secret(name, &text)
            {
                *value = Text::String("[secret]".to_owned());
            }
        }
        if let Some(settings) = &mut tool.sign_in
            && self.has_literal_client_secret()
        {
            settings.client_secret = Some(Setting::Text("[secret]".to_owned()));
        }
        let command = tool
            .command
            .take()
            .map(|_| join_words(&self.words().unwrap_or_default()));
        let url = tool.url.take().or_else(|| self.pinned?.url.clone());
        let url = url.map(|it| variables::url_without_secrets(&it));
        let others = (tool != Tool::default()).then(|| serde_json::json!(tool).to_string());
        let parts: Vec<_> = [command, url, others].into_iter().flatten().collect();
        parts.join(" ")
    }

    fn settings(
        &self,
        field: &str,
        values: &BTreeMap<String, Text>,
    ) -> Result<BTreeMap<String, Setting>, Problem> {
        let setting = |(name, value): (&String, &Text)| {
            let setting = variables::setting(name, &value.to_string(), self.scope());
            let setting =
                setting.map_err(|error| self.problem(&pointer::join(field, name), error))?;
            Ok((name.clone(), setting))
        };
        values.iter().map(setting).collect()
    }

    fn expanded_url(&self) -> Result<Option<String>, Problem> {
        let url = self
            .tool
            .url
            .as_ref()
            .map(|it| variables::expand(it, self.scope()));
        url.transpose().map_err(|error| self.problem("url", error))
    }

    /// Returns the address and the credentials. `documented` is the address in an API's document.
    fn remote(&self, documented: Option<&str>) -> Result<Remote, Problem> {
        let tool = self.tool;
        let written = self.expanded_url()?;
        let parsed = written.as_deref().and_then(|it| url::Url::parse(it).ok());
        // A private address needs no second permission if the file itself spells it out.
        let host = parsed.as_ref().and_then(url::Url::host_str);
        let is_private =
            host.is_some_and(|it| it == "localhost" || outbound::address::is_private_literal(it));
        let mut remote = Remote {
            url: written
                .or(documented.map(str::to_owned))
                .unwrap_or_default(),
            headers: self.settings("headers", &tool.headers)?,
            query: self.settings("query", &tool.query)?,
            auth: tool.auth.clone(),
            sign_in: self.sign_in_settings()?,
            stored_credential: None,
            personal: tool.personal.clone(),
            tls: tool.tls.clone(),
            // A client reaches any address that its configuration names.
            private: tool.private || is_private || !tool.inherit.is_off(),
            embedded_secrets: tool
                .url
                .iter()
                .flat_map(|it| variables::embedded_secrets(it, self.scope()))
                .collect(),
            roots: Vec::new(),
            route: Route {
                follows_redirects: tool.openapi.is_none(),
                ..Route::default()
            },
        };
        if self.signs_in(&remote) {
            remote.stored_credential = Some(self.name.to_string());
        }
        remote.resolve_paths(self.root);
        Ok(remote)
    }

    fn mcp_client(&self) -> McpClient {
        let default = McpClient::for_new_import();
        McpClient {
            sessions: self.tool.sessions.unwrap_or(default.sessions),
            sampling: self.tool.sampling,
            legacy: self.tool.legacy,
            sessions_max: self.tool.sessions_max,
            stateless: self.tool.stateless,
            parallel_writes: self.tool.parallel_writes,
            ..default
        }
    }

    fn mcp_server(&self) -> Result<McpServer, Problem> {
        if self.tool.command.is_some() {
            self.process().map(McpServer::Process)
        } else {
            self.remote(None).map(McpServer::Http)
        }
    }
}

/// Returns whether a digest is that of the tool that posts replies, which is the only entry without a field.
pub fn is_reply_entry(entry: Digest) -> bool {
    entry == facts_digest(&Tool::default())
}

/// A document on a server could change at any time, so it is saved and reviewed like the project file.
fn download_advice(url: &str, name: &SkillKey) -> String {
    // Credentials and queries may contain secrets, and quotes would break the command.
    let url = if url.contains(['@', '?', '\'']) {
        "URL"
    } else {
        url
    };
    format!(
        "`openapi` is a URL, but must be a file: save the document with `curl -fsSL -o {name}.openapi.json '{url}'`, \
         and write `openapi: {name}.openapi.json`"
    )
}
