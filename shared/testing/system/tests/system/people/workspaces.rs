//! Creating workspaces while the control plane is running.

use std::{fs, path::Path, process::Command};

use journal::jetstream::{BrokerInspector, ConnectOptions};
use serde_json::{Value, json};
use testkit::{nats::server_binary, process::Process, user_client::UserClient};

use crate::{
    cli::{read_json, run},
    people::users::token_of,
    support::agent::{Office, eventually},
    world::{Answer, World, command, data_in, directory, type_in},
};

const GET: &str = r#"{"steps":[{"id":"a","uses":"office/get","with":{}}]}"#;
const SLOW_GET: &str = r#"{"steps":[{"id":"a","uses":"office/get","with":{"slow":true}}]}"#;

async fn connect(url: &str, passwords: &Path, user: &str) -> UserClient {
    let password = fs::read_to_string(passwords.join(format!("{user}.password"))).unwrap();
    UserClient::connect(url, user, &password, &format!("_INBOX_{user}")).await
}

/// Checks that a worker can use the subjects of the skill `crm` in its own workspace, and none in the other.
async fn assert_isolated(mut worker: UserClient, own: &str, other: &str) {
    for (workspace, is_allowed) in [(own, true), (other, false)] {
        let skill = format!("cp.skill.{workspace}.crm");
        assert_eq!(worker.may_subscribe(&skill).await, is_allowed, "{skill}");
        let reply = format!("_INBOX_executor.a.b.reply.to.{skill}");
        for subject in [reply, format!("cp.progress.{workspace}.crm")] {
            assert_eq!(worker.may_publish(&subject).await, is_allowed, "{subject}");
        }
        assert!(!worker.may_publish(&skill).await);
    }
    assert!(!worker.may_subscribe("cp.skill.*.crm").await);
    assert!(!worker.may_publish("_INBOX_executor.a.b").await);
}

async fn assert_workers_are_isolated(world: &World, passwords: &Path) {
    let url = world.context_field("/natsUrl");
    assert_isolated(
        connect(&url, passwords, "worker-sales").await,
        "sales",
        "demo",
    )
    .await;
    assert_isolated(connect(&url, passwords, "worker").await, "demo", "sales").await;
}

fn names(list: &Value) -> Vec<&str> {
    let items = list["items"].as_array().unwrap().iter();
    items.map(|it| it["name"].as_str().unwrap()).collect()
}

/// Imports the office's tools into a workspace, and serves them with a bridge.
async fn serve_office(office: &Office, options: &[&str]) -> Process {
    let world = &office.world;
    let out = world.scratch("sales");
    let import = [
        "skill",
        "import",
        "mcp",
        "--private",
        "--install",
        "--out",
        &out,
        &office.url,
    ];
    world.ask(&[options, &import].concat());
    let file = format!("{out}/office.bridge.json");
    let bridge = world.spawn(
        "sales-bridge",
        &[options, &["bridge", "mcp", &file]].concat(),
    );
    bridge.line("the bridge serves").await;
    bridge
}

async fn add_user_to_misspelled_workspace(world: &World) {
    let typo = [
        "user",
        "add",
        "sue",
        "--role",
        "viewer",
        "--workspace",
        "salse",
    ];
    world
        .type_in(&typo)
        .exits(0)
        .stderr_has("check the spelling");
    // A backup contains the user only once intake has recorded the change to the file.
    let is_recorded = || names(&world.ask(&["workspace", "list"])).contains(&"salse");
    eventually(|| is_recorded().then_some(())).await;
}

#[tokio::test]
async fn a_new_workspace_has_its_own_workers_without_a_restart() {
    let mut office = Office::open().await;
    let world = &office.world;
    let broker = world.pid_of("nats-server");
    let running = world.submit(&["Read", "--draft", SLOW_GET]);
    office.slow_call.wait();

    let created = world.ask(&["workspace", "create", "sales"]);
    assert_eq!(created["worker"]["user"], "worker-sales");
    assert_eq!(world.pid_of("nats-server"), broker);
    assert!(
        world
            .file("broker/nats-server.conf")
            .contains("max_file_store")
    );
    assert!(
        world
            .path("broker/data/jetstream/CONTROL_PLANE/streams/CONTROL_PLANE_INBOX_sales")
            .exists()
    );
    assert_workers_are_isolated(world, &world.path("secrets")).await;

    // The reload must not lose the result of a call that was running.
    office.slow_call.wait();
    world.watch(&running).exits(0);
    assert_eq!(office.calls().len(), 1);

    let _bridge = serve_office(&office, &["-w", "sales"]).await;
    let token = token_of(&world.ask(&["-w", "sales", "user", "add", "sam", "--role", "submitter"]));
    let mut sam = world.context();
    sam["workspace"] = json!("sales");
    sam["identities"] = json!({ "sam": { "id": "sam", "token": token } });
    let sam = world.write("sam.json", &sam);
    let submit = [
        "--context",
        &sam,
        "intent",
        "submit",
        "Read",
        "--draft",
        GET,
        "--watch",
    ];
    type_in(&submit).exits(0);
    assert_eq!(office.calls().len(), 2);
    world
        .type_in(&["-w", "sales", "doctor"])
        .stdout_has("all have the required permissions");
    world
        .type_in(&["doctor"])
        .stdout_has("`sales` was not checked");
    // `--workspace` also reaches a user that is not in the principals file.
    let preview = [
        "user",
        "revoke",
        "admin",
        "--workspace",
        "sales",
        "--dry-run",
    ];
    world.type_in(&preview).exits(0);
    add_user_to_misspelled_workspace(world).await;
    world.replays_without_differences();

    let place = directory();
    let (backup, data) = (place.path().join("backup"), data_in(place.path()));
    let [backup, data] = [&backup, &data].map(|path| path.to_str().unwrap());
    world.ask(&["backup", backup]);
    world.stop().await;
    office.world.again().await;
    type_in(&submit).exits(0);
    assert_eq!(
        office.world.ask(&["workspace", "create", "sales"])["changed"],
        false
    );
    let admin =
        read_json(office.world.path("workspaces/sales.json"))["identities"]["admin"].clone();
    drop(office);

    run(&mut command(&["restore", backup, "--data", data])).exits(0);
    let restored = World::up_in(place).await;
    assert_eq!(
        names(&restored.ask(&["workspace", "list"])),
        ["demo", "global", "sales", "salse"]
    );
    assert_workers_are_isolated(&restored, &restored.path("secrets")).await;
    let mut context = restored.context();
    context["workspace"] = json!("sales");
    context["identities"] = json!({ "admin": admin });
    let context = restored.write("admin.json", &context);
    type_in(&["--context", &context, "skill", "list"]).stdout_has("office");
    restored
        .type_in(&["workspace", "create", "sales"])
        .exits(1)
        .stderr_has("WORKSPACE_EXISTS");
}

/// Runs a command as a remote user, whose contexts are saved in the temporary directory.
fn remotely(world: &World, words: &[&str]) -> Answer {
    let mut command = command(words);
    command.current_dir(world.directory.path());
    run(command.env("XDG_CONFIG_HOME", world.scratch("config")))
}

fn log_in(world: &World, name: &str, workspace: &str, role: &str) -> String {
    let token = token_of(&world.ask(&[
        "user",
        "add",
        name,
        "--workspace",
        workspace,
        "--role",
        role,
    ]));
    let (file, url) = (world.scratch("token"), world.context_field("/url"));
    fs::write(&file, &token).unwrap();
    remotely(
        world,
        &["login", name, "--url", &url, "--token-file", &file],
    )
    .exits(0);
    token
}

#[tokio::test]
async fn only_a_global_administrator_creates_workspaces_and_never_an_existing_one() {
    let world = World::up().await;
    let create = |name| remotely(&world, &["workspace", "create", name]);
    for (name, workspace, role) in [
        ("ada", "finance", "workspace-admin"),
        ("bob", "global", "admin"),
    ] {
        log_in(&world, name, workspace, role);
        create("sales").exits(1).stderr_has("FORBIDDEN");
        remotely(&world, &["workspace", "list"])
            .exits(1)
            .stderr_has("FORBIDDEN");
    }
    world
        .type_in(&["--as", "admin", "workspace", "create", "sales"])
        .exits(1)
        .stderr_has("FORBIDDEN");

    let own_token = log_in(&world, "root", "global", "workspace-admin");
    for existing in ["demo", "finance"] {
        create(existing).exits(1).stderr_has("WORKSPACE_EXISTS");
        remotely(&world, &["-w", existing, "--as", "admin", "user", "list"]).exits(2);
    }
    create("global").exits(1).stderr_has("reserved");
    create("Sales.*").exits(2).stderr_has("a-z");
    create("ada").exits(2).stderr_has("--save-as");
    for (token, problem) in [("secret", "adminToken"), (&own_token, "another principal")] {
        let input = json!({ "name": "sales", "adminId": "admin", "adminToken": token });
        remotely(&world, &["ask", "workspace.create", &input.to_string()])
            .exits(1)
            .stderr_has(problem);
    }

    create("sales").exits(0).stdout_has("--workspace sales");
    let users = remotely(&world, &["-w", "sales", "user", "list"]);
    users.stdout_has("admin, user-admin");
    remotely(
        &world,
        &["workspace", "create", "sales", "--save-as", "again"],
    )
    .exits(1)
    .stderr_has("WORKSPACE_EXISTS");
    let list = remotely(&world, &["--json", "workspace", "list"]).json();
    assert_eq!(names(&list), ["demo", "finance", "global", "sales"]);
    assert_eq!(list["items"][3]["createdBy"], "root");
    assert_eq!(list["items"][3]["hasPolicy"], true);

    // Repeating the request does not restore a revoked administrator.
    world.ask(&[
        "user",
        "add",
        "eve",
        "--workspace",
        "sales",
        "--role",
        "user-admin",
    ]);
    remotely(
        &world,
        &[
            "-w",
            "sales",
            "ask",
            "principal.revoke",
            r#"{"principalId":"admin"}"#,
        ],
    )
    .exits(0);
    create("sales").exits(0).stdout_has("already created");
    eventually(|| (remotely(&world, &["-w", "sales", "user", "list"]).code == 1).then_some(()))
        .await;
}

#[cfg(feature = "failpoints")]
#[tokio::test]
async fn an_interrupted_creation_is_completed_only_with_its_token() {
    let place = directory();
    let mark = place.path().join("reached");
    let world = World::up_told(&[
        ("CONTROL_PLANE_FAILPOINT", "intake.workspace.created"),
        ("CONTROL_PLANE_FAILPOINT_FILE", mark.to_str().unwrap()),
    ])
    .await;
    assert_ne!(world.type_in(&["workspace", "create", "sales"]).code, 0);
    world.process().line("`intake` is ready again").await;
    assert_eq!(
        world.ask(&["workspace", "list"])["items"][2]["principalCount"],
        0
    );

    log_in(&world, "root", "global", "workspace-admin");
    remotely(&world, &["workspace", "create", "sales"])
        .exits(1)
        .stderr_has("WORKSPACE_EXISTS");
    assert_eq!(
        world.ask(&["workspace", "create", "sales"])["changed"],
        true
    );
    world.ask(&["-w", "sales", "policy", "get"]);
}

#[tokio::test]
async fn the_brokers_users_follow_the_principals_file() {
    let world = World::up().await;
    world.ask(&["user", "add", "maria", "--role", "viewer"]);
    let file = world.path("secrets/demo.maria.password");
    let mut context = world.context();
    let broker = json!({ "user": "demo.maria", "passwordFile": file });
    context["identities"] =
        json!({ "maria": { "id": "maria", "token": "unused", "broker": broker } });
    let context = world.write("maria.json", &context);
    let list = || type_in(&["--context", &context, "--over", "nats", "execution", "list"]);
    eventually(|| (list().code == 0).then_some(())).await;

    let (url, password) = (
        world.context_field("/natsUrl"),
        fs::read_to_string(&file).unwrap(),
    );
    let connection = UserClient::connect(&url, "demo.maria", &password, "_INBOX").await;
    world.ask(&["user", "revoke", "maria"]);
    eventually(|| (connection.client.connection_state().to_string() != "connected").then_some(()))
        .await;
    let options = ConnectOptions::new(&url, "maria").credentials("demo.maria", password);
    assert!(BrokerInspector::open(&options).await.is_err());
    assert!(
        !file.exists(),
        "a later user with this name must get a new password"
    );
}

#[tokio::test]
async fn an_external_broker_gets_the_worker_user_through_a_reload() {
    let place = directory();
    let [passwords, store, file] =
        ["passwords", "store", "nats.conf"].map(|name| place.path().join(name));
    let [secrets, store] = [&passwords, &store].map(|path| path.to_str().unwrap());
    let write_config = |more: &[&str]| {
        let words = [
            "broker-config",
            "--passwords",
            secrets,
            "--store",
            store,
            "--listen",
            "127.0.0.1:-1",
        ];
        let released = [
            "--durability",
            "process",
            "--workspace",
            "demo",
            "--serves",
            "crm",
        ];
        fs::write(
            &file,
            &type_in(&[&words[..], &released, more].concat())
                .exits(0)
                .out,
        )
        .unwrap();
    };
    write_config(&[]);
    let mut server = Command::new(server_binary());
    server.arg("-c").arg(&file);
    let server = Process::spawn("nats", server, &place.path().join("nats.log"));
    let listening = server.line("Listening for client connections on").await;
    let url = format!("nats://{}", listening.split_whitespace().last().unwrap());
    let world = World::up_with(&["--nats-url", &url, "--nats-passwords", secrets]).await;
    let processes = world.processes();

    world
        .type_in(&["workspace", "create", "sales"])
        .exits(0)
        .stdout_has("--workspace sales");
    write_config(&["--workspace", "sales"]);
    run(Command::new("kill").args(["-HUP", &server.pid().to_string()])).exits(0);
    server.line("Reloaded server configuration").await;

    assert_workers_are_isolated(&world, &passwords).await;
    assert!(
        !connect(&url, &passwords, "worker")
            .await
            .may_subscribe("cp.skill.demo.other")
            .await
    );
    world.run_hello();
    assert_eq!(world.processes(), processes);
}
