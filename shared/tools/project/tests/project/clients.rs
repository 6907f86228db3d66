//! Converts the configurations of MCP clients, and edits them.

#[path = "clients/leaving.rs"]
mod leaving;

use std::fs;

use desktop::{
    configuration::Site, directories::Directories, project_home::ProjectHome, server::Endpoint,
};
use expect_test::expect;
use project::{
    clients::{self, Adoption, Found, Tools, originals},
    source::Source,
};
use serde_json::{Value, json};

use crate::kit::Files;

const KEY: &str = "9f86d081884c7d659a2feaa0c55ad015";

const VS_CODE: &str = r#"{
  // Asked for at the first start.
  "inputs": [{ "type": "promptString", "id": "api-key", "password": true }],
  "servers": {
    "Files": { "type": "stdio", "command": "npx", "args": ["-y", "files", "${workspaceFolder}/my data"], "envFile": "${workspaceFolder}/.env" },
    "search": { "type": "sse", "url": "https://example.com/mcp", "headers": { "Authorization": "Bearer ${input:api-key}" } },
    /* Not in use. */
    "old": { "disabled": true, "url": "https://example.com/sse" },
    "tracker": {
      "command": "tracker", // From the tools image.
      "args": ["--token", "0123456789abcdef"],
      "env": { "REGION": "${env:REGION}", "PORT": 80 },
      "autoApprove": ["list"]
    },
  }
}
"#;

const CODEX: &str = r#"model = "gpt"

# The shop.
[mcp_servers.shop]
command = "shop"
env_vars = ["REGION"]
disabled_tools = ["refund"]

[mcp_servers.shop.env]
MODE = "test"

[mcp_servers.wiki]
url = "https://example.com/mcp"
bearer_token_env_var = "WIKI_TOKEN"

[features]
hooks = true
"#;

struct Machine {
    home: Files,
    project: Files,
    directories: Directories,
}

impl Machine {
    fn new() -> Self {
        let home = Files::new();
        Self {
            directories: Directories::new(home.0.path()),
            home,
            project: Files::new(),
        }
    }

    fn site(&self) -> Site<'_> {
        Site {
            root: self.project.0.path(),
            directories: Some(&self.directories),
        }
    }

    fn backups(&self) -> ProjectHome {
        ProjectHome::find(self.site().root, self.site().directories).unwrap()
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.site().root.join(name)).unwrap()
    }

    /// Returns the new tools, their secrets, and the lines about the other servers.
    fn convert(&self, existing: &Tools) -> (String, Vec<String>, String) {
        let found = Found::at(self.site());
        let adoption = Adoption::of(&found, existing, self.site().root);
        let text = clients::new_file(&adoption.tools).unwrap();
        project::loaded::Project::load(&self.project.write("controlplane.yaml", &text)).unwrap();
        let others = adoption.items.iter().filter(|it| it.tool().is_none());
        let others = clients::describe(others, self.site()).join("\n");
        (
            text.split("\n#").next().unwrap().to_owned(),
            adoption.secrets().into_values().collect(),
            others.replace(self.home.0.path().to_str().unwrap(), "HOME"),
        )
    }

    fn redirect(&self) -> Tools {
        let found = Found::at(self.site());
        let adoption = Adoption::of(&found, &Tools::new(), self.site().root);
        let configuration = &found.configurations[0];
        let mut text = configuration.text().to_owned();
        for item in adoption.items.iter().filter(|it| it.tool().is_some()) {
            let endpoint = Endpoint {
                program: "controlplane".to_owned(),
                context: Some(configuration.context_argument()),
                skill: item.tool().cloned(),
            };
            text = configuration
                .redirected(&text, item.server, &endpoint)
                .unwrap();
        }
        self.backups().back_up(&configuration.path).unwrap();
        desktop::files::replace(&configuration.path, configuration.text(), &text).unwrap();
        adoption.tools
    }

    fn restored(&self) -> String {
        let found = Found::at(self.site());
        let configuration = &found.configurations[0];
        let mut text = configuration.text().to_owned();
        for entry in originals::redirected(configuration, &self.backups(), self.site()) {
            text = entry.restore(configuration, &text, &Tools::new()).unwrap();
        }
        text
    }
}

fn listing(servers: &Value) -> String {
    json!({ "mcpServers": servers }).to_string()
}

#[test]
fn entries_keep_their_names_and_the_clients_settings() {
    let machine = Machine::new();
    machine.project.write(".vscode/mcp.json", VS_CODE);
    let (tools, secrets, others) = machine.convert(&Tools::new());
    expect![[r#"
        tools:
          files:
            command: npx -y files './my data'
            envFile: ./.env
            inherit: true
          search:
            inherit: true
            url: https://example.com/mcp
            headers:
              Authorization: Bearer ${API_KEY}
          tracker:
            command: tracker --token ${file:.control-plane-private/tracker.token}
            env:
              PORT: '80'
              REGION: ${REGION}
            inherit: true
    "#]]
    .assert_eq(&tools);
    assert_eq!(secrets, ["0123456789abcdef"]);
    expect![
        "`old` in .vscode/mcp.json: it is disabled; after enabling it, run `controlplane init`"
    ]
    .assert_eq(&others);
    let tools = machine.redirect();
    expect![[r#"
        {
          // Asked for at the first start.
          "inputs": [{ "type": "promptString", "id": "api-key", "password": true }],
          "servers": {
            "Files": { "type": "stdio", "command": "controlplane", "args": ["--context", "${workspaceFolder}/.control-plane/context.json", "mcp", "--skill", "files"] },
            "search": { "type": "stdio", "command": "controlplane", "args": ["--context", "${workspaceFolder}/.control-plane/context.json", "mcp", "--skill", "search"], "env": {"API_KEY":"${input:api-key}"} },
            /* Not in use. */
            "old": { "disabled": true, "url": "https://example.com/sse" },
            "tracker": {
              "command": "controlplane",
              "args": ["--context", "${workspaceFolder}/.control-plane/context.json", "mcp", "--skill", "tracker"],
              "autoApprove": ["list"]
            },
          }
        }
    "#]].assert_eq(&machine.read(".vscode/mcp.json"));
    assert_eq!(machine.convert(&tools).2, others);
    assert_eq!(machine.restored(), VS_CODE);
}

#[test]
fn codex_keeps_its_layout_and_a_later_restriction() {
    let machine = Machine::new();
    machine.project.write(".codex/config.toml", CODEX);
    expect![[r#"
        tools:
          shop:
            command: shop
            env:
              MODE: test
            inherit:
            - REGION
          wiki:
            inherit: true
            url: https://example.com/mcp
            headers:
              Authorization: Bearer ${WIKI_TOKEN}
    "#]]
    .assert_eq(&machine.convert(&Tools::new()).0);
    machine.redirect();
    let redirected = machine.read(".codex/config.toml");
    expect![[r#"
        model = "gpt"

        # The shop.
        [mcp_servers.shop]
        command = "controlplane"
        env_vars = ["REGION"]
        disabled_tools = ["refund"]
        args = ["--context", ".control-plane/context.json", "mcp", "--skill", "shop"]

        [mcp_servers.wiki]
        command = "controlplane"
        args = ["--context", ".control-plane/context.json", "mcp", "--skill", "wiki"]
        env_vars = ["WIKI_TOKEN"]

        [features]
        hooks = true
    "#]]
    .assert_eq(&redirected);
    assert_eq!(machine.restored(), CODEX);

    let stricter = redirected.replace(r#"["refund"]"#, r#"["refund", "pay"]"#);
    machine.project.write(".codex/config.toml", stricter);
    expect![[r#"
        model = "gpt"

        # The shop.
        [mcp_servers.shop]
        command = "shop"
        env_vars = ["REGION"]
        disabled_tools = ["refund", "pay"]
        env = { MODE = "test" }

        [mcp_servers.wiki]
        url = "https://example.com/mcp"
        bearer_token_env_var = "WIKI_TOKEN"

        [features]
        hooks = true
    "#]]
    .assert_eq(&machine.restored());
}

#[test]
fn one_server_in_several_clients_is_one_tool() {
    let machine = Machine::new();
    let write = |file, content| drop(machine.project.write(file, content));
    let shop = |variable| json!({ "command": "shop", "args": ["-v"], "env": { "MODE": variable } });
    write(".mcp.json", listing(&json!({ "shop": shop("${MODE}") })));
    write(
        ".cursor/mcp.json",
        listing(&json!({ "store": shop("${env:MODE}"), "shop": { "command": "other" } })),
    );
    write(
        ".gemini/settings.json",
        listing(&json!({ "shop": shop("$MODE") })),
    );
    let local = json!({ "type": "local", "command": ["shop", "-v"], "environment": { "MODE": "{env:MODE}" } });
    write(
        "opencode.json",
        json!({ "mcp": { "shop": local } }).to_string(),
    );
    write(
        ".opencode/opencode.json",
        json!({ "mcp": { "servers": { "v2": local } } }).to_string(),
    );
    let found = Found::at(machine.site());
    let adoption = Adoption::of(&found, &Tools::new(), machine.site().root);
    let tools: Vec<_> = adoption
        .items
        .iter()
        .map(|it| it.tool().unwrap().as_str())
        .collect();
    assert_eq!(tools, ["shop", "shop", "shop-2", "shop", "shop", "shop"]);
}

#[test]
fn every_server_that_stays_in_its_client_is_named() {
    let machine = Machine::new();
    let plain = |name: &str| json!({ "command": name });
    let servers = json!({
        "declined": plain("declined"),
        "by-command": { "command": "npx", "args": ["risky"] },
        "by-address": { "url": "https://mcp.example.org/v1" },
        "helper": { "url": "https://example.com/mcp", "headersHelper": "token.sh" },
        "socket": { "type": "ws", "url": "wss://example.com" },
        "shop": { "command": "shop", "env": { "ACCOUNT": "staging" } },
        "fallback": { "command": "db", "env": { "PASSWORD": "${PASSWORD:-hunter22}" } },
        "script": { "command": "bash", "args": ["-c", "API_KEY=hunter22 exec server"] },
        "gone": { "command": "controlplane", "args": ["mcp", "--skill", "gone"] },
        "control-plane": { "command": "controlplane", "args": ["--context", ".control-plane/context.json", "mcp"] },
    });
    machine.project.write(".mcp.json", listing(&servers));
    machine.project.write(
        ".claude/settings.local.json",
        json!({
            "disabledMcpjsonServers": ["declined"],
            "deniedMcpServers": [{ "serverCommand": ["npx", "risky"] }, { "serverUrl": "https://*.example.org/*" }],
        }).to_string(),
    );
    let excluding = json!({ "mcp": { "excluded": ["excluded"] }, "mcpServers": { "excluded": plain("excluded") } });
    machine
        .project
        .write(".gemini/settings.json", excluding.to_string());
    machine
        .project
        .write(".codex/config.toml", "mcp_servers.split.command = 'split'");
    machine
        .home
        .write(".codex/config.toml", "mcp_servers.split.env.MODE = 'test'");
    machine.home.write(
        ".cursor/mcp.json",
        listing(&json!({ "a": plain("a"), "b": plain("b") })),
    );
    let file = machine
        .project
        .write("existing.yaml", "tools: { shop: { command: shop } }");
    let existing = Source::read(&file).unwrap().parse().unwrap().0.tools;
    expect![[r#"
        `declined`, `by-command`, `by-address` in .mcp.json: it is disabled; after enabling it, run `controlplane init`
        `helper` in .mcp.json: its setting `headersHelper` cannot be carried over
        `socket` in .mcp.json: its transport `ws` is not supported
        `shop` in .mcp.json: the tool `shop` in the project file has another `env`: make them equal, or rename the server
        `fallback` in .mcp.json: a variable's default value appears to be a secret: remove that default
        `script` in .mcp.json: its shell script contains a secret: move that to `env`
        `gone` in .mcp.json: it has no tools, because the project file lacks `gone`: add that, or remove the entry
        `split` in .codex/config.toml: the client merges it with the entry in `HOME/.codex/config.toml`: remove one of them
        `excluded` in .gemini/settings.json: it is disabled; after enabling it, run `controlplane init`
        `a`, `b` in ~/.cursor/mcp.json: all your projects use this file; to apply this project's rules in all of them, run `controlplane init HOME/.cursor/mcp.json`
        `split` in ~/.codex/config.toml: all your projects use this file; to apply this project's rules in all of them, run `controlplane init HOME/.codex/config.toml`"#]].assert_eq(&machine.convert(&existing).2);
}

#[test]
fn the_users_servers_are_taken_over_only_by_a_project_without_its_own() {
    let machine = Machine::new();
    let server = |name: &str| json!({ "mcpServers": { name: { "command": name } } });
    let root = machine.site().root.to_str().unwrap();
    let mut user = server("everywhere");
    user["projects"] = json!({ "/other": server("other") });
    machine.home.write(".claude.json", user.to_string());
    machine
        .home
        .write(".gemini/settings.json", server("gemini").to_string());
    machine.project.write(".gemini/settings.json", "{}");
    let names = || {
        let found = Found::at(machine.site());
        let tools = Adoption::of(&found, &Tools::new(), machine.site().root).tools;
        tools.keys().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(names(), ["everywhere", "gemini"]);
    user["projects"][root] = server("own");
    machine.home.write(".claude.json", user.to_string());
    assert_eq!(names(), ["own"]);
    machine
        .project
        .write(".cursor/mcp.json", server("shared").to_string());
    assert_eq!(names(), ["own", "shared"]);
}

#[test]
fn a_user_wide_server_that_depends_on_the_current_project_stays_in_its_client() {
    let machine = Machine::new();
    let servers = json!({
        "git": { "command": "git-server", "args": ["--repository", "."] },
        "index": { "command": "index", "env": { "ROOT": "${workspaceFolder}" } },
        "notes": { "command": "notes", "args": ["./notes"], "cwd": "/srv" },
    });
    machine.home.write(".cursor/mcp.json", listing(&servers));
    let (tools, _, others) = machine.convert(&Tools::new());
    assert!(tools.contains("notes:"), "{tools}");
    assert!(
        others.starts_with("`git`, `index` in ~/.cursor/mcp.json: its folder depends"),
        "{others}"
    );
}

#[test]
fn a_client_is_not_pointed_at_a_tool_that_would_lose_its_variables() {
    let machine = Machine::new();
    machine.project.write(
        ".codex/config.toml",
        "[mcp_servers.shop]\ncommand = \"shop\"\n",
    );
    let existing = machine.redirect();
    machine.project.write(
        ".mcp.json",
        listing(&json!({ "shop": { "command": "shop" } })),
    );
    let (_, _, others) = machine.convert(&existing);
    assert!(others.contains("set its `inherit` to `true`"), "{others}");
}

#[test]
fn the_users_servers_are_restored_after_their_project_was_deleted() {
    let mut machine = Machine::new();
    let original = listing(&json!({ "shop": { "command": "shop" } }));
    machine.home.write(".cursor/mcp.json", &original);
    machine.redirect();
    machine.project = Files::new();
    let found = Found::at(machine.site());
    let configuration = &found.configurations[0];
    let entries = originals::orphaned(configuration, machine.site());
    let restored = entries[0].restore(configuration, configuration.text(), &Tools::new());
    let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap();
    assert_eq!(parse(&restored.unwrap()), parse(&original));
}

#[test]
fn no_key_reaches_the_project_file() {
    let command = |arguments: Value| json!({ "command": "server", "args": arguments });
    let url = |it: &str| json!({ "url": it });
    let variable = |it: &str| json!({ "command": "server", "env": { "SETTING": it } });
    let uuid = "3fa85f64-5717-4562-b3fc-2c963f66afa6";
    let letters = "kQzXwPbNvRtYuLmAsDfGhJ";
    let cases = [
        (KEY, command(json!(["start", KEY]))),
        (uuid, command(json!([uuid]))),
        (letters, command(json!([letters]))),
        (KEY, command(json!([format!("-k{KEY}")]))),
        (KEY, command(json!([format!("--session={KEY}")]))),
        (KEY, command(json!([format!("{KEY}==")]))),
        ("Winter2026!", command(json!(["-u", "admin:Winter2026!"]))),
        ("Winter2026!", command(json!(["-p", "Winter2026!"]))),
        (
            "abc1",
            json!({ "command": "server", "env": { "MYSQL_PWD": "abc1" } }),
        ),
        ("hunter22", command(json!(["--apiKey", "hunter22"]))),
        (
            "hunter22",
            command(json!(["--header", "Authorization: Bearer hunter22"])),
        ),
        (
            "hunter22",
            command(json!(["--header", "X-Api-Key:hunter22"])),
        ),
        (
            "hunter22",
            command(json!([
                "--config",
                r#"{"region":"eu","apiKey":"hunter22"}"#
            ])),
        ),
        ("hunter22", command(json!(["-e", "DB_PASSWORD=hunter22"]))),
        (
            "hunter22",
            command(json!(["postgres://shop:hunter22@db/shop"])),
        ),
        (
            "hunter22",
            variable("Server=db;Password=hunter22;Timeout=5"),
        ),
        (KEY, variable(&format!("${{REGION}}/{KEY}"))),
        (KEY, url(&format!("https://example.com/s/{KEY}/mcp"))),
        (KEY, url(&format!("https://{KEY}.example.com/mcp"))),
        (
            "hunter22",
            url("https://example.com/mcp?searchApiKey=hunter22&v=1"),
        ),
        ("hunter22", url("https://me:hunter22@example.com/mcp")),
        (
            KEY,
            json!({ "url": "https://example.com", "headers": { "X-Tenant": KEY } }),
        ),
    ];
    for (secret, server) in cases {
        let machine = Machine::new();
        machine
            .project
            .write(".mcp.json", listing(&json!({ "it": server })));
        let (tools, secrets, _) = machine.convert(&Tools::new());
        assert!(!tools.contains(secret), "{tools}");
        assert!(secrets.iter().any(|it| it.contains(secret)), "{server}");
    }
}

#[test]
fn what_a_reviewer_must_see_stays_in_the_project_file() {
    let machine = Machine::new();
    let words = [
        "@modelcontextprotocol/server-sequential-thinking@2026.8.31".to_owned(),
        format!("example/server@sha256:{KEY}{KEY}"),
        format!("git+https://example.com/server@{KEY}0123abcd"),
        "--max-output-tokens=4096".to_owned(),
        format!("--project-id={KEY}"),
        "-p".to_owned(),
        "8080:80".to_owned(),
        "-u".to_owned(),
        "1000:1000".to_owned(),
        "arn:aws:iam::123456789012:role/ReadOnlyAccess".to_owned(),
        "Authorization: Bearer ${TOKEN}".to_owned(),
    ];
    let servers = json!({ "a": { "command": "run", "args": words }, "b": { "url": format!("https://example.com/{KEY}") } });
    machine.project.write(".mcp.json", listing(&servers));
    let (tools, secrets, _) = machine.convert(&Tools::new());
    assert_eq!(secrets, [KEY]);
    assert!(
        tools.contains("url: https://example.com/${file:"),
        "{tools}"
    );
}

#[test]
fn a_backup_is_found_after_a_rename_and_restores_a_secret() {
    let mut machine = Machine::new();
    let server = json!({ "shop": { "command": "shop", "env": { "API_TOKEN": KEY } } });
    let original = listing(&server).replace(',', ",\r\n");
    machine.project.write(".mcp.json", &original);
    let mut tools = machine.redirect();
    assert!(!machine.read(".mcp.json").replace("\r\n", "").contains('\n'));

    let renamed = Files::new();
    fs::rename(machine.site().root, renamed.0.path()).unwrap();
    machine.project = renamed;
    assert_eq!(machine.restored(), original.replace('\r', ""));
    let lost = |tools: &Tools| {
        let found = Found::at(machine.site());
        originals::lost_secrets(&found, tools, &machine.backups(), machine.site())
    };
    let stage = project::file::Text::String("production".to_owned());
    tools
        .values_mut()
        .next()
        .unwrap()
        .env
        .insert("STAGE".to_owned(), stage);
    assert_eq!(lost(&tools).into_values().collect::<Vec<_>>(), [KEY]);
    let other = project::file::CommandLine::Line("other".to_owned());
    tools.values_mut().next().unwrap().command = Some(other);
    assert!(lost(&tools).is_empty());
}

#[test]
fn tools_are_added_without_changing_the_rest_of_the_file() {
    let files = Files::new();
    let read = |text: &str| Source::read(&files.write("controlplane.yaml", text)).unwrap();
    let new = read("tools: { b: { command: b } }")
        .parse()
        .unwrap()
        .0
        .tools;
    let add = |text: &str| read(text).with_tools(&new);
    assert_eq!(
        add("tools: # Ours\n    a:\n        command: a\n\n# Rules\nrules: []\n").unwrap(),
        "tools: # Ours\n    a:\n        command: a\n    b:\n      command: b\n\n# Rules\nrules: []\n"
    );
    assert_eq!(
        add("rules: []").unwrap(),
        "rules: []\ntools:\n  b:\n    command: b\n"
    );
    let failure = add("tools: { a: { command: a } }").unwrap_err();
    assert!(failure.to_string().contains("on its own line"), "{failure}");
}
