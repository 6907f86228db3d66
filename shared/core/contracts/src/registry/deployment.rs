//! The ports and public routes of a deployment. The ingress examples and the ports of the systemd units are generated from
//! this table, and the cluster commands, the Helm chart and the Compose files use those.

use super::{
    Kind, OperationName,
    routing::{
        API_DOCUMENT_PATHS, ASSETS, CONNECTION_PREVIEWS, CONNECTIONS, CONSENT_PAGE, PAGES, PREFIX,
        SESSION, SIGN_IN_LINKS,
    },
};
use crate::subject::ROOT;

pub const INTAKE_PORT: u16 = 8081;
pub const PROJECTOR_PORT: u16 = 8085;
pub const GATEWAY_PORT: u16 = 8087;

/// The port of each service on a host that runs them all.
pub const HOST_PORTS: [(&str, u16); 7] = [
    ("intake", INTAKE_PORT),
    ("planner", 8082),
    ("verifier", 8083),
    ("executor", 8084),
    ("projector", PROJECTOR_PORT),
    ("notifier", 8086),
    ("gateway", GATEWAY_PORT),
];

/// The port of every service in a container.
pub const CONTAINER_PORT: u16 = 8080;

/// The paths of an ingress rule. An exact path takes precedence, and a prefix covers whole segments.
#[derive(Debug, Default)]
pub struct Paths {
    pub exact: Vec<String>,
    pub prefixes: Vec<String>,
}

/// Returns the paths of the queries, which go to the projector with any method. Any other `POST` under [`PREFIX`] goes to
/// intake.
pub fn query_paths() -> Vec<String> {
    let all = OperationName::ALL.into_iter();
    let queries = all.filter(|it| it.entry().kind == Kind::Query);
    let paths = queries.flat_map(|it| {
        let name = it.short_name();
        [format!("{PREFIX}{name}"), format!("{PREFIX}{ROOT}.{name}")]
    });
    paths.collect()
}

/// Returns the projector's paths outside the API: the console and the API's descriptions.
pub fn console_paths() -> Paths {
    let exact = ["/", CONSENT_PAGE];
    let mut prefixes = Vec::new();
    for path in PAGES.into_iter().chain([ASSETS, SESSION]) {
        let first = format!("/{}", path.split('/').nth(1).unwrap_or_default());
        if !exact.contains(&path) && !prefixes.contains(&first) {
            prefixes.push(first);
        }
    }
    let exact = exact.into_iter().chain(API_DOCUMENT_PATHS);
    Paths {
        exact: exact.map(str::to_owned).collect(),
        prefixes,
    }
}

/// Returns the paths of MCP clients, sign-ins, channels, and the console's connections.
pub fn gateway_paths() -> Paths {
    let prefixes = [
        "/mcp",
        "/oauth",
        "/channels",
        CONNECTIONS,
        CONNECTION_PREVIEWS,
        SIGN_IN_LINKS,
        "/.well-known/oauth-protected-resource",
        "/.well-known/oauth-authorization-server",
    ];
    Paths {
        exact: Vec::new(),
        prefixes: prefixes.map(str::to_owned).to_vec(),
    }
}
