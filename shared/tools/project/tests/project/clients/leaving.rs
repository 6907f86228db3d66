//! Entries that are restored without a backup of their own.

use project::clients::{Found, originals};
use serde_json::{Value, json};

use super::{KEY, Machine, listing};

#[test]
fn a_clone_gets_its_servers_back_from_the_project_file() {
    let local = |variable: &str, path: &str| json!({ "command": "shop", "args": [path], "env": { "MODE": variable } });
    let url = "https://example.com/mcp";
    let editor = local("${env:MODE}", "${workspaceFolder}/data");
    let opencode = json!({ "type": "local", "command": ["shop", "./data"], "environment": { "MODE": "{env:MODE}" } });
    for (file, original) in [
        (
            ".mcp.json",
            json!({ "mcpServers": { "a": local("${MODE:-test}", "./data"), "b": { "type": "http", "url": url } } }),
        ),
        (
            ".mcp.json",
            json!({ "mcpServers": { "a": { "type": "sse", "url": "https://example.com/sse" }, "b": local("./*.{a,b}", ".") } }),
        ),
        (
            ".cursor/mcp.json",
            json!({ "mcpServers": { "a": editor, "b": { "url": url } } }),
        ),
        (
            ".gemini/settings.json",
            json!({ "mcpServers": { "a": local("${MODE}", "."), "b": { "httpUrl": url, "trust": true } } }),
        ),
        (
            "opencode.json",
            json!({ "mcp": { "a": opencode, "b": { "type": "remote", "url": url } } }),
        ),
    ] {
        let restored = restore_in_clone(file, &original.to_string()).unwrap();
        assert_eq!(serde_json::from_str::<Value>(&restored).unwrap(), original);
    }
    let codex =
        "[mcp_servers.a]\ncommand = \"shop\"\nargs = [\"./data\"]\nenv_vars = [\"REGION\"]\n";
    assert_eq!(
        restore_in_clone(".codex/config.toml", codex).unwrap(),
        codex
    );
    let with_secret = listing(&json!({ "a": { "command": "shop", "env": { "API_TOKEN": KEY } } }));
    let error = restore_in_clone(".mcp.json", &with_secret).unwrap_err();
    assert!(error.to_string().contains("it has a secret"), "{error}");
}

fn restore_in_clone(file: &str, original: &str) -> anyhow::Result<String> {
    let machine = Machine::new();
    machine.project.write(file, original);
    let tools = machine.redirect();
    let clone = Machine::new();
    clone.project.write(file, machine.read(file));
    let found = Found::at(clone.site());
    let configuration = &found.configurations[0];
    let mut text = configuration.text().to_owned();
    for entry in originals::redirected(configuration, &clone.backups(), clone.site()) {
        text = entry.restore(configuration, &text, &tools)?;
    }
    Ok(text)
}

#[test]
fn an_entry_for_all_tools_becomes_the_servers_in_its_backup() {
    let machine = Machine::new();
    let shop = json!({ "command": "shop", "env": { "API_TOKEN": KEY } });
    let mail = json!({ "url": "https://example.com/mcp" });
    let later = json!({ "command": "notes" });
    let combined = json!({ "command": "controlplane", "args": ["--context", ".control-plane/context.json", "mcp"] });
    let backup = |digest: &str, servers: Value| {
        let name = format!(".control-plane-private/mcp.json.{digest}.backup");
        machine.project.write(&name, listing(&servers));
    };
    machine.project.write(
        ".mcp.json",
        listing(&json!({ "control-plane": combined, "notes": later })),
    );
    backup("0a1b2c3d", json!({ "shop": shop, "mail": mail }));
    assert_eq!(
        machine.restored(),
        listing(&json!({ "shop": shop, "mail": mail, "notes": later }))
    );

    // It may be the backup of `.cursor/mcp.json`.
    backup("4e5f6a7b", json!({ "mail": mail }));
    let found = Found::at(machine.site());
    let entries =
        originals::redirected(&found.configurations[0], &machine.backups(), machine.site());
    assert!(entries[0].backup.is_none());
}
