//! Converts the configurations of MCP clients.

use expect_test::expect;
use project::clients::{Draft, configuration::Configuration};

use crate::kit::Files;

const VS_CODE: &str = r#"{
  // Asked for at the first start.
  "inputs": [{ "type": "promptString", "id": "api-key", "password": true }],
  "servers": {
    "Files": { "type": "stdio", "command": "npx", "args": ["-y", "files", "${workspaceFolder}/my data"] },
    "search": { "type": "sse", "url": "https://example.com/mcp", "headers": { "Authorization": "Bearer ${input:api-key}" } },
    /* Not in use. */
    "old": { "disabled": true, "url": "https://example.com/sse" },
    "tracker": { "command": "tracker", "args": ["--token", "0123456789abcdef"], "env": { "REGION": "${env:REGION}", "PORT": 80 } },
  }
}
"#;

#[test]
fn comments_variables_and_secrets_are_converted() {
    let files = Files::new();
    files.write(".vscode/mcp.json", VS_CODE);
    let root = files.0.path();
    let found = Configuration::find(root, None).unwrap();
    let draft = Draft::of(&found, root);
    let text = draft.text().unwrap();
    expect![[r#"
        tools:
          files:
            command: npx -y files './my data'
          search:
            url: https://example.com/mcp
            headers:
              Authorization: Bearer ${API_KEY}
          tracker:
            command: tracker --token ${file:.control-plane-private/tracker.token}
            env:
              PORT: '80'
              REGION: ${REGION}
    "#]]
    .assert_eq(text.split("\n#").next().unwrap());
    assert_eq!(
        draft.secrets.values().collect::<Vec<_>>(),
        ["0123456789abcdef"]
    );
    assert!(
        draft
            .notes
            .iter()
            .any(|it| it.contains("`old` stays in the client"))
    );
    project::loaded::Project::load(&files.write("controlplane.yaml", text)).unwrap();
    expect![[r#"
        {
          // Asked for at the first start.
          "inputs": [{ "type": "promptString", "id": "api-key", "password": true }],
          "servers": {
            /* Not in use. */
            "old": { "disabled": true, "url": "https://example.com/sse" },
            "control-plane": {
              "command": "controlplane",
              "args": ["--context", "${workspaceFolder}/.control-plane/context.json", "mcp"],
            },
          }
        }
    "#]]
    .assert_eq(
        &found[0]
            .redirected(&draft.converted[0], "controlplane")
            .unwrap(),
    );
}

#[test]
fn the_users_own_file_is_used_only_without_one_in_the_project() {
    let home = Files::new();
    let files = Files::new();
    let root = files.0.path();
    let server = |name: &str| serde_json::json!({ "mcpServers": { name: { "command": name } } });
    let user = serde_json::json!({ "projects": { root.to_str().unwrap(): server("own"), "/other": server("other") } });
    home.write(".claude.json", user.to_string());
    let names = || {
        Draft::of(
            &Configuration::find(root, Some(home.0.path())).unwrap(),
            root,
        )
        .converted
        .concat()
    };
    assert_eq!(names(), ["own"]);
    files.write(".cursor/mcp.json", server("shared").to_string());
    assert_eq!(names(), ["shared"]);
}
