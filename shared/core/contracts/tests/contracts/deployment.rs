//! Generates the routes of the ingress examples and the ports of the units. `just generate` rewrites them.

use std::{fs, path::Path};

use contracts::registry::deployment::{
    CONTAINER_PORT, HOST_PORTS, Paths, console_paths, gateway_paths, query_paths,
};
use expect_test::expect_file;

/// The Gateway API's limits.
const MATCHES_PER_RULE_MAX: usize = 64;
const MATCHES_MAX: usize = 128;

/// Checks the text between `start` and `end` in a file under `deploy`.
fn expect_between(file: &str, [start, end]: [&str; 2], generated: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../../deploy")
        .join(file);
    let text = fs::read_to_string(&file).unwrap();
    let (before, rest) = text.split_once(start).unwrap();
    let (_, after) = rest.split_once(end).unwrap();
    expect_file![file].assert_eq(&format!("{before}{start}{generated}{end}{after}"));
}

fn locations(paths: &Paths, directives: &[&str]) -> String {
    let exact = paths.exact.iter().map(|it| format!("= {it}"));
    let prefixes = format!("~ ^({})(/|$)", paths.prefixes.join("|").replace('.', "\\."));
    let body = directives.join(";\n        ");
    let blocks = exact
        .chain([prefixes])
        .map(|it| format!("    location {it} {{\n        {body};\n    }}\n\n"));
    blocks.collect::<Vec<_>>().concat()
}

#[test]
fn nginx_has_the_routes_of_the_table() {
    let file = "ingress/nginx.conf";
    let queries = query_paths()
        .into_iter()
        .map(|it| format!("    {it} projector;\n"));
    let queries = queries.collect::<Vec<_>>().concat();
    expect_between(
        file,
        ["# Generated: the queries.\n", "    default "],
        &queries,
    );

    let gateway = "    # Generated: MCP clients, sign-ins, channels and connections.";
    let console = locations(&console_paths(), &["proxy_pass http://projector"]);
    expect_between(
        file,
        [
            "# Generated: the console and the API's descriptions.\n",
            gateway,
        ],
        &console,
    );

    let streaming = [
        "proxy_pass http://agents",
        "proxy_buffering off",
        "proxy_read_timeout 60s",
    ];
    let agents = locations(&gateway_paths(), &streaming);
    expect_between(
        file,
        ["until its outcome is known.\n", "    # Health"],
        &agents,
    );
}

fn matches(paths: &Paths) -> Vec<String> {
    let exact = paths.exact.iter().map(|it| ("Exact", it));
    let all = exact.chain(paths.prefixes.iter().map(|it| ("PathPrefix", it)));
    all.map(|(kind, path)| format!("        - path: {{ type: {kind}, value: {path} }}\n"))
        .collect()
}

fn rule(matches: &[String], backend: &str, timeout: Option<&str>) -> String {
    let timeouts = timeout.map(|it| format!("      timeouts: {{ request: {it} }}\n"));
    format!(
        "    - matches:\n{}{}      backendRefs:\n        - {{ name: {backend}, port: {CONTAINER_PORT} }}\n",
        matches.concat(),
        timeouts.unwrap_or_default()
    )
}

#[test]
fn the_http_route_has_the_routes_of_the_table() {
    let mut projector = console_paths();
    projector.exact.extend(query_paths());
    let projector = matches(&projector);
    let mut rules: Vec<_> = projector
        .chunks(MATCHES_PER_RULE_MAX)
        .map(|it| rule(it, "projector", None))
        .collect();
    rules.push(rule(&matches(&gateway_paths()), "gateway", Some("60s")));
    let rules = rules.concat();
    // The API's two general rules follow.
    assert!(rules.matches("- path").count() + 2 <= MATCHES_MAX);
    expect_between(
        "ingress/http-route.yaml",
        ["    # Generated.\n", "    # The rest of the API."],
        &rules,
    );
}

#[test]
fn each_unit_listens_on_its_port() {
    for (service, port) in HOST_PORTS {
        let file = format!("packages/debian/units/control-plane-{service}.service");
        expect_between(
            &file,
            ["CONTROL_PLANE_LISTEN=127.0.0.1:", "\n"],
            &port.to_string(),
        );
    }
}
