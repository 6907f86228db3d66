//! Validates a connection, and lists its tools. Every string in it is literal: none is expanded or used as a path.

use std::{collections::BTreeMap, fmt::Display, path::PathBuf, time::Duration};

use axum::http::{HeaderName, HeaderValue};
use bridge::{
    connected::{Connected, Credential, Target},
    file::{McpServer, Remote, Tools},
    http, mcp,
    proposal::{
        Access, DiscoveredActions, PreviousImport, SkillIdentity, revise, skip_uninstallable,
        warning_lines,
    },
};
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    canonical::Digest,
    facts::facts_digest,
    ids::{ActionName, SkillKey},
    manifest::{DeclaredRisk, Effect, SkillManifest},
    operations::skill::{SkillStatus, SkillSummary},
    problem::{Code, Problem},
    task::ASSUMED_READ,
};
use outbound::address::{PrivateAddressError, lookup};
use reqwest::Url;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::{task::spawn_blocking, time::timeout};

use super::Endpoint;

pub const DOCUMENT_BYTES_MAX: usize = 16 * 1024 * 1024;

const NAME_BYTES_MAX: usize = 40;
const URL_BYTES_MAX: usize = 2048;
const SECRET_BYTES_MAX: usize = 8192;

/// A shorter credential could appear in a description by coincidence.
const DISTINCT_SECRET_BYTES_MIN: usize = 8;

/// The time limit for all requests to the server. A person is waiting.
const TIMEOUT: Duration = Duration::from_secs(40);

/// It has no `Debug`, because it contains a credential.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Connection {
    name: String,
    /// The address of the MCP server or of the API. The credential is sent nowhere else.
    url: String,
    header_name: Option<String>,
    header_value: Option<String>,
    /// The text of an API's OpenAPI document.
    document: Option<String>,
    /// The address of that document.
    document_url: Option<String>,
    /// The digest of the preview that the administrator has seen.
    pub reviewed: Option<Digest>,
    /// Why the tools may have a lower effect or risk than an earlier version.
    pub lowering_reason: Option<String>,
}

pub struct Discovered {
    pub name: SkillKey,
    /// Unsigned.
    pub manifests: Vec<SkillManifest>,
    pub connected: Connected,
    pub preview: Preview,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Preview {
    /// Identifies the address and the tools.
    pub digest: Digest,
    /// Whether connecting also makes the policy trust the gateway's key.
    pub changes_trust: bool,
    tools: Vec<PreviewedTool>,
    notes: Vec<String>,
}

#[derive(Serialize)]
struct PreviewedTool {
    name: ActionName,
    description: Option<String>,
    effect: Effect,
    risk: DeclaredRisk,
}

struct Listed {
    found: DiscoveredActions,
    /// For the reviewer.
    notes: Vec<String>,
    document: Option<Vec<u8>>,
}

impl Connection {
    pub fn parse(bytes: &[u8]) -> Result<Self, Problem> {
        // The parser's message could quote the credential.
        serde_json::from_slice(bytes).map_err(|_| {
            let detail = "send a JSON object with the strings `name` and `url`, and optionally `headerName`, \
                          `headerValue`, `document`, `documentUrl` and `reviewed`";
            Problem::new(Code::InvalidInput, detail)
        })
    }

    /// `known` includes the disabled skills.
    pub async fn discover(
        &self,
        endpoint: &Endpoint,
        known: &[SkillSummary],
    ) -> Result<Discovered, Problem> {
        let name = self.name()?;
        let target = Target {
            credential: self.credential()?,
            ..target("url", &self.url, endpoint).await?
        };
        let listed = timeout(TIMEOUT, Box::pin(self.list(target.remote(), endpoint))).await;
        let Listed {
            mut found,
            mut notes,
            document,
        } = listed.map_err(|_| {
            invalid(
                "url",
                format!("the server did not respond within {} s", TIMEOUT.as_secs()),
            )
        })??;
        // The credential is stored separately.
        if let Some(remote) = found.tools.remote_mut() {
            remote.headers.clear();
        }
        let assumed = found.assume_effects(&BTreeMap::new()).into_iter();
        notes.extend(assumed.filter_map(|it| Some(format!("{}: {}", it.action?, it.message))));
        let described = json!([found.description, found.actions]);
        let digest = facts_digest(&(&self.url, &described));
        let names = identity(&name, digest, known);
        skip_uninstallable(&mut found, &names).map_err(|error| invalid("url", error))?;
        let skipped = found.skipped.iter();
        notes.extend(skipped.map(|it| format!("{} is omitted: {}", it.name, it.reason)));
        if contains_secret(&json!([described, notes]).to_string(), &target) {
            let message = "the descriptions of its tools contain the credential, which must not be stored in the log";
            return Err(invalid("url", message));
        }
        if found.actions.is_empty() {
            let message = format!("it offers no usable tools. {}", notes.join(". "));
            return Err(invalid("url", message.trim_end()));
        }
        let mut discovered = describe(&found, &names, digest, notes, target)?;
        discovered.connected.document = document;
        Ok(discovered)
    }

    fn name(&self) -> Result<SkillKey, Problem> {
        let name = &self.name;
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        let is_valid = name.len() <= NAME_BYTES_MAX
            && name.starts_with(|c: char| c.is_ascii_lowercase())
            && name.chars().all(is_plain)
            && name != "core";
        if !is_valid {
            return Err(invalid(
                "name",
                format!(
                    "use up to {NAME_BYTES_MAX} lowercase letters, digits and `-`, start with a letter, and avoid `core`"
                ),
            ));
        }
        name.parse().map_err(|error| invalid("name", error))
    }

    fn credential(&self) -> Result<Option<Credential>, Problem> {
        let Some(value) = self.header_value.as_deref().map(str::trim) else {
            return Ok(None);
        };
        let name = self.header_name.as_deref().unwrap_or("Authorization");
        let is_reserved = |it: HeaderName| {
            ["host", "connection", "content-length", "transfer-encoding"].contains(&it.as_str())
        };
        if name.parse().map_or(true, is_reserved) {
            return Err(invalid(
                "headerName",
                "use a header such as `Authorization` or `X-Api-Key`",
            ));
        }
        if !(1..=SECRET_BYTES_MAX).contains(&value.len()) || HeaderValue::from_str(value).is_err() {
            let message = format!("must be one line of 1 to {SECRET_BYTES_MAX} characters");
            return Err(invalid("headerValue", message));
        }
        let is_authorization = name.eq_ignore_ascii_case("authorization");
        let (prefix, secret) = match value.find(' ') {
            Some(space) if is_authorization => value.split_at(space + 1),
            // Servers show their tokens without the scheme.
            None if is_authorization => ("Bearer ", value),
            Some(_) | None => ("", value),
        };
        Ok(Some(Credential {
            header: name.to_owned(),
            prefix: prefix.to_owned(),
            secret: secret.to_owned(),
        }))
    }

    async fn list_mcp(&self, remote: &Remote) -> Result<DiscoveredActions, Problem> {
        let server = McpServer::Http(remote.clone());
        let error = match mcp::import::discover(server, mcp::import::Timeouts::default()).await {
            Ok(imported) => return Ok(imported.discovered),
            Err(error) => error,
        };
        if !bridge::sign_in::shared::is_required(remote).await {
            return Err(invalid("url", error));
        }
        let message = format!(
            "the server requires credentials. Enter a token or, to sign in with a browser, add `{}: {{ url: ADDRESS }}` \
             under `tools` in `controlplane.yaml` and open the link that `controlplane up` prints",
            self.name
        );
        Err(invalid("url", message))
    }

    async fn list(&self, server: Remote, endpoint: &Endpoint) -> Result<Listed, Problem> {
        let (field, document) = match (&self.document, &self.document_url) {
            (None, None) => {
                return Ok(Listed {
                    found: self.list_mcp(&server).await?,
                    notes: Vec::new(),
                    document: None,
                });
            }
            (Some(text), None) => ("document", text.clone().into_bytes()),
            (None, Some(url)) => ("documentUrl", download(url, &server, endpoint).await?),
            (Some(_), Some(_)) => {
                return Err(invalid(
                    "documentUrl",
                    "specify either the document or its address",
                ));
            }
        };
        if document.len() > DOCUMENT_BYTES_MAX {
            return Err(too_large(field));
        }
        // The importer omits the parameters that a credential supplies. It needs only their names.
        let headers = server.headers.keys().map(|it| (it.clone(), PathBuf::new()));
        let options = http::import::Options {
            url: Some(server.url.clone()),
            access: Access {
                headers: headers.collect(),
                allow_private: true,
                ..Access::default()
            },
            ..http::import::Options::default()
        };
        let parsed =
            spawn_blocking(move || (http::import::parse(&document, &options), document)).await;
        let (imported, document) = parsed.map_err(|_| Problem::of(Code::Internal))?;
        let mut imported = imported.map_err(|error| invalid(field, error))?;
        if let Tools::Http(api) = &mut imported.discovered.tools {
            api.server = server;
        }
        let notes = imported.notes.into_iter();
        let notes = notes.filter_map(|it| Some(format!("{}: {}", it.action?, it.message)));
        Ok(Listed {
            found: imported.discovered,
            notes: notes.collect(),
            document: Some(document),
        })
    }
}

/// Skips the versions that were disabled, so that their calls never run with the credential of a later connection.
fn identity(name: &SkillKey, content: Digest, known: &[SkillSummary]) -> SkillIdentity {
    let mut digest = content;
    loop {
        let identity = SkillIdentity::development(name, digest);
        let is_disabled = |it: &SkillSummary| {
            it.skill_key == *name
                && it.version == identity.version
                && it.status == SkillStatus::Disabled
        };
        if !known.iter().any(is_disabled) {
            return identity;
        }
        digest = facts_digest(&digest);
    }
}

fn contains_secret(text: &str, target: &Target) -> bool {
    let secret = target.credential.as_ref().map(|it| &it.secret);
    secret.is_some_and(|it| it.len() >= DISTINCT_SECRET_BYTES_MIN && text.contains(it))
}

fn describe(
    found: &DiscoveredActions,
    names: &SkillIdentity,
    digest: Digest,
    mut notes: Vec<String>,
    target: Target,
) -> Result<Discovered, Problem> {
    let proposal = found.proposal(names).map_err(|it| invalid("url", it))?;
    let revision = revise(&proposal, &PreviousImport::default(), true);
    let revision = revision.map_err(|error| invalid("url", error))?;
    notes.extend(revision.manifests.iter().flat_map(warning_lines));
    let assumed = found
        .actions
        .iter()
        .filter(|it| it.1.labels.contains(ASSUMED_READ));
    let assumed: Vec<_> = assumed.map(|it| it.0.as_str()).collect();
    if !assumed.is_empty() {
        notes.push(format!(
            "The server gives no hints, so check that these tools only read: {}",
            assumed.join(", ")
        ));
    }
    let tools = found.actions.iter().map(|(name, it)| PreviewedTool {
        name: name.clone(),
        description: it.description.clone(),
        effect: it.effect,
        risk: it.risk,
    });
    Ok(Discovered {
        name: names.key.clone(),
        manifests: revision.manifests,
        connected: Connected {
            target,
            file: revision.bridge,
            document: None,
        },
        preview: Preview {
            digest,
            changes_trust: false,
            tools: tools.collect(),
            notes,
        },
    })
}

/// Returns a server without credentials. Unless it is marked as private, its client checks every connection again.
async fn target(field: &str, written: &str, endpoint: &Endpoint) -> Result<Target, Problem> {
    let url = Url::parse(written)
        .ok()
        .filter(|it| written.len() <= URL_BYTES_MAX && matches!(it.scheme(), "http" | "https"));
    let Some(url) = url else {
        return Err(invalid(
            field,
            "enter an address that starts with `https://`: a command can be added only in the project file",
        ));
    };
    if !url.username().is_empty() || url.password().is_some() {
        return Err(invalid(
            field,
            "remove the user name and password, and enter a credential instead",
        ));
    }
    let resolved = lookup(url.host_str().unwrap_or_default(), 0, false).await;
    let is_private = resolved.is_err_and(|it| PrivateAddressError::is_cause_of(&it));
    if is_private && !endpoint.allows_private {
        let origin = url.origin().ascii_serialization();
        return Err(invalid(
            field,
            format!(
                "`{origin}` is in a private network: restart `controlplane up` or the gateways with `--allow-private-tools`, or add the tool to `controlplane.yaml`"
            ),
        ));
    }
    Ok(Target {
        url: written.to_owned(),
        is_private,
        credential: None,
    })
}

/// Downloads a document. It gets the API's credential only if it has the same origin.
async fn download(url: &str, api: &Remote, endpoint: &Endpoint) -> Result<Vec<u8>, Problem> {
    const FIELD: &str = "documentUrl";
    let failed = |error| {
        invalid(
            FIELD,
            format!("cannot download it: {}", outbound::cause(&error)),
        )
    };
    let source = target(FIELD, url, endpoint).await?.remote();
    let connection = bridge::remote::Connection::new(&source).map_err(|it| invalid(FIELD, it))?;
    let mut request = connection.client().get(connection.url().clone());
    let is_same_origin =
        Url::parse(&api.url).is_ok_and(|it| it.origin() == connection.url().origin());
    let none = BTreeMap::new();
    for (name, setting) in if is_same_origin { &api.headers } else { &none } {
        request = request.header(name, setting.read_value().map_err(|it| invalid(FIELD, it))?);
    }
    let mut response = request.send().await.map_err(failed)?;
    if !response.status().is_success() {
        let status = response.status();
        return Err(invalid(
            FIELD,
            format!(
                "the server returned HTTP {status}: check the address and the token, or upload the document"
            ),
        ));
    }
    let mut document = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(failed)? {
        document.extend_from_slice(&chunk);
        if document.len() > DOCUMENT_BYTES_MAX {
            return Err(too_large(FIELD));
        }
    }
    Ok(document)
}

fn too_large(field: &str) -> Problem {
    let mebibytes = DOCUMENT_BYTES_MAX / (1024 * 1024);
    invalid(
        field,
        format!("the document is larger than {mebibytes} MiB: add it to the project file"),
    )
}

pub fn invalid(field: &str, message: impl Display) -> Problem {
    one_finding(&format!("/{field}"), INVALID_VALUE, message.to_string())
}
