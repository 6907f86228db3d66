//! `cluster`: the generated files, and a real broker that uses them. `deploy/production/follow.py` covers systemd.

use std::{
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use contracts::time::Timestamp;
use journal::generation::{Generation, Location};
use ops::cluster::{directory::Directory, install::create_log};
use serde_json::json;

use crate::{
    cli::{assert_contains, edit_json, read_json, run},
    deployment::installing::start_broker,
    world::{Answer, command, directory},
};

fn type_at(folder: &Path, line: &str) -> Answer {
    let words: Vec<_> = line.split(' ').collect();
    run(command(&words).current_dir(folder))
}

/// Creates the file system of a host that has the packages.
fn host(folder: &Path) -> PathBuf {
    let root = folder.join("host");
    fs::create_dir_all(root.join("etc/nginx/tls")).unwrap();
    fs::write(root.join("etc/nginx/tls/tls.crt"), "").unwrap();
    let group = root.metadata().unwrap().gid();
    fs::write(
        root.join("etc/group"),
        format!("nats:x:{group}:\ncontrol-plane:x:{group}:\n"),
    )
    .unwrap();
    root
}

#[test]
fn invalid_clusters_are_rejected_before_anything_is_written() {
    let folder = directory();
    for (options, error) in [
        ("n1 n2 n3", "`--no-storage`"),
        ("n1 n2 --no-storage", "1, 3 or 5"),
        ("n1 n2 N1 --no-storage", "repeated"),
        ("../n1 --no-storage", "invalid host"),
        ("n1 n2 n3 --storage /srv/backup", "is a directory"),
        ("n1 --storage /home/backup", "cannot access"),
        ("n1 --no-storage --url http://example.com", "invalid URL"),
        ("n1 --no-storage --project .", "absolute path"),
        ("n1 --no-storage --project /home/shop", "cannot access"),
    ] {
        type_at(folder.path(), &format!("cluster init {options}"))
            .exits(2)
            .stderr_has(error);
    }
    assert!(!folder.path().join("cluster").exists());
}

fn assert_routes(nginx: &str) {
    for part in [
        "server n2:8081",
        "server n2:8085",
        "server_name example.com;",
        "https://projector",
        "server n2:8087",
        "https://agents",
    ] {
        assert_contains(nginx, part);
    }
}

#[test]
fn a_host_gets_only_its_own_secrets_and_keeps_its_keys() {
    let folder = directory();
    let at = folder.path();
    let root = host(at);
    let read = |name: &str| fs::read_to_string(at.join(name)).unwrap();
    let join = |bundle: &str| type_at(at, &format!("cluster join {bundle} --root host"));
    fs::create_dir_all(at.join("cluster/etc")).unwrap();
    fs::write(at.join("cluster/etc/intake.env"), "").unwrap();
    type_at(
        at,
        "cluster init n1 n2 n3 --storage s3://backup/log --url https://example.com",
    )
    .exits(0);
    let has = |host: &str, secret: &str| {
        let encoded = json!(read(&format!("cluster/{secret}"))).to_string();
        read(&format!("cluster/{host}.bundle")).contains(encoded.trim_matches('"'))
    };
    for secret in [
        "passwords/installer.password",
        "passwords/worker.password",
        "credentials.key",
        "tls/ca.key",
        "tls/n2.broker.key",
    ] {
        assert!(!has("n1", secret), "{secret}");
    }
    let shared = [
        "checkpoints.pem",
        "sessions.key",
        "storage.key",
        "passwords/executor.password",
    ];
    for secret in shared {
        assert!(
            has("n1", secret) && has("n2", secret) && !has("n3", secret),
            "{secret}"
        );
    }
    join("cluster/n1.bundle").exits(0);
    let etc = root.join("etc/control-plane");
    for (file, mode) in [
        ("keys/checkpoints.pem", 0o600),
        ("storage/key", 0o640),
        ("intake.env", 0o640),
        ("tls/ca.crt", 0o644),
    ] {
        assert_eq!(
            etc.join(file).metadata().unwrap().mode() & 0o777,
            mode,
            "{file}"
        );
    }
    assert_routes(&read("host/etc/nginx/conf.d/control-plane.conf"));

    let kept = || {
        (
            shared.map(|it| read(&format!("cluster/{it}"))),
            read("cluster/context.json"),
            read("host/etc/nats/tls.key"),
        )
    };
    let before = kept();
    let certificate = read("host/etc/nats/tls.crt");
    fs::rename(at.join("cluster/n1.bundle"), at.join("old.bundle")).unwrap();
    fs::remove_file(at.join("cluster/etc/intake.env")).unwrap();
    type_at(at, "cluster init --workspace sales").exits(0);
    join("cluster/n1.bundle").exits(0);
    assert_eq!(kept(), before);
    assert_ne!(read("host/etc/nats/tls.crt"), certificate);
    assert_contains(&read("host/etc/nats-server.conf"), "worker-sales");
    assert!(!etc.join("intake.env").exists());

    join("old.bundle").exits(1).stderr_has("newer bundle");
    join("cluster/n2.bundle")
        .exits(1)
        .stderr_has("use `n1.bundle`");
    type_at(at, "cluster init n1 --no-storage --dir other").exits(0);
    join("other/n1.bundle")
        .exits(1)
        .stderr_has("another cluster");
    edit_json(at.join("old.bundle"), |it| {
        it["files"]["/etc/nats/../motd"] = json!({ "readers": "root", "content": "" });
    });
    join("old.bundle").exits(2).stderr_has("does not belong");
    fs::write(etc.join("storage/key"), "another").unwrap();
    join("cluster/n1.bundle")
        .exits(1)
        .stderr_has("never overwritten");
    type_at(at, "cluster init --storage-key other/storage.key")
        .exits(2)
        .stderr_has("never overwritten");
    fs::remove_file(at.join("cluster/storage.key")).unwrap();
    type_at(at, "cluster init")
        .exits(2)
        .stderr_has("restore it from your copy");
}

#[test]
fn the_hosts_of_the_services_run_the_project() {
    let folder = directory();
    let at = folder.path();
    let etc = host(at).join("etc");
    let read = |name: &str| fs::read_to_string(etc.join(name)).unwrap();
    let options = "n1 n2 n3 --no-storage --url https://example.com --project /srv/shop";
    type_at(at, &format!("cluster init {options}")).exits(0);
    type_at(at, "cluster join cluster/n1.bundle --root host").exits(0);
    let gateway = "systemd/system/control-plane-gateway.service.d/cluster.conf";
    for file in [gateway, "control-plane/project.env"] {
        assert_contains(&read(file), "PROJECT=/srv/shop/controlplane.yaml\n");
    }
    assert_contains(&read(gateway), "LoadCredential=credentials:");
    for secret in ["keys/credentials.key", "passwords/worker.password"] {
        let file = etc.join("control-plane").join(secret);
        assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
        let bundle = fs::read_to_string(at.join("cluster/n3.bundle")).unwrap();
        assert!(!bundle.contains(&fs::read_to_string(file).unwrap()));
    }

    fs::write(at.join("cluster/etc/mcp.env"), "MCP_OPTIONS=--wait 5").unwrap();
    type_at(at, "cluster init").exits(0);
    type_at(at, "cluster join cluster/n1.bundle --root host").exits(0);
    assert_contains(&read("nginx/conf.d/control-plane.conf"), "http://agents");
    assert!(!etc.join("control-plane/gateway.env").exists());
}

#[tokio::test]
async fn a_broker_accepts_renewed_files_and_a_backup_is_never_replaced_by_an_empty_log() {
    let folder = directory();
    let at = folder.path();
    let root = host(at);
    for line in [
        "init 127.0.0.1 --no-storage",
        "init",
        "join cluster/127.0.0.1.bundle --root host",
    ] {
        type_at(at, &format!("cluster {line}")).exits(0);
    }
    let config = fs::read_to_string(root.join("etc/nats-server.conf"))
        .unwrap()
        .replace("listen: \"127.0.0.1:4222\"\n", "")
        .replace("http: \"127.0.0.1:8222\"\n", "")
        .replace("/var/lib/nats", "@DATA@")
        .replace("/etc/nats", root.join("etc/nats").to_str().unwrap());
    let server = start_broker(config.clone()).await;
    let cluster = Directory {
        root: at.join("cluster"),
    };
    let mut definition = cluster.definition().unwrap();
    definition.storage = Some(Location::Directory(at.join("storage")));
    let mut broker = cluster.broker(&definition).unwrap();
    broker.url = server.url().replace("nats:", "tls:").into();
    for is_new in [true, false] {
        let report = Box::pin(create_log(&cluster, &definition, &broker))
            .await
            .unwrap();
        assert_eq!(report.created.is_empty(), !is_new);
    }
    assert!(read_json(at.join("storage/generations/1/generation.json"))["keyCheck"].is_string());
    let mut moved = definition.clone();
    moved.storage = Some(Location::Directory(at.join("moved")));
    let rejected = Box::pin(create_log(&cluster, &moved, &broker))
        .await
        .unwrap_err();
    assert_contains(&rejected.to_string(), "stop the services");

    let admin = ops::storage::admin(&broker).await.unwrap();
    admin.ship().await.unwrap();
    let binding = admin.binding().await.unwrap().unwrap();
    let time = Timestamp::from_millis(0);
    Generation::open(binding.clone())
        .await
        .unwrap()
        .activate(time)
        .await
        .unwrap();
    let doctor = format!(
        "--context /nowhere doctor --nats-url {} --nats-ca cluster/tls/ca.crt --nats-passwords cluster/passwords",
        broker.url
    );
    type_at(at, &doctor)
        .exits(0)
        .stdout_has_all(&["364 days", "0 s behind"]);

    type_at(at, &doctor.replace("doctor", "backup full")).exits(0);
    type_at(at, "cluster restore full -- --drill --data drill")
        .exits(0)
        .stdout_has("the original is unaffected");

    let empty = start_broker(config).await;
    broker.url = empty.url().replace("nats:", "tls:").into();
    let rejected = Box::pin(create_log(&cluster, &definition, &broker))
        .await
        .unwrap_err();
    assert_contains(&rejected.to_string(), "cluster restore");

    fs::write(at.join("cluster/storage.key"), "x".repeat(32)).unwrap();
    type_at(at, &doctor).exits(1).stdout_has("is unusable");
    binding.fence_all(time).await.unwrap();
    type_at(at, &doctor)
        .exits(1)
        .stdout_has("a restore replaced");
}
