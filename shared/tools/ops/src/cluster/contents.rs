//! Generates each host's files, for the units in `deploy/packages/debian`.

use std::fs;

use anyhow::Context as _;
use auth::identity::document::Document;
use client::{
    context::PROJECT_FILE,
    failure::{Failure, format_findings},
};
use contracts::registry::deployment::{GATEWAY_PORT, INTAKE_PORT, PROJECTOR_PORT};
use contracts::{event::Service, shared_state::CREDENTIALS_KEY_VARIABLE};
use edge::config::{archive, names};
use host::clock::{Ambient as _, System};
use journal::{
    broker::{Durability, ServerConfig, ServerTls},
    generation::Location,
};
use serde_json::json;

use super::{
    authority::Authority,
    bundle::{self, Bundle, Readers, Services},
    directory::{self, Definition, Directory, ETC},
};
use crate::users::{
    GATEWAY, UserInputs, WORKER, callers, hash_passwords, password_file, principal_users, users,
};

const HEADER: &str = "# Written by `controlplane cluster join`, which overwrites changes.";

const BROKER_CA: &str = "/etc/nats/ca.crt";
const BROKER_CERTIFICATE: &str = "/etc/nats/tls.crt";
const BROKER_KEY: &str = "/etc/nats/tls.key";
const CERTIFICATE: &str = "/etc/control-plane/tls/tls.crt";
const KEY: &str = "/etc/control-plane/tls/tls.key";
const SESSION_KEY: &str = "/etc/control-plane/keys/sessions.key";
const PROVIDERS: &str = "/etc/control-plane/identity-providers.json";
const CREDENTIALS_KEY: &str = "/etc/control-plane/keys/credentials.key";

/// The runner's user cannot enter the services' directory `tls`.
const RUNNER_CA: &str = "/etc/control-plane/broker-ca.crt";

/// Each of these files enables a unit. `mcp.env` is the operator's, and selects `controlplane mcp` instead of the gateway.
const GATEWAY_SETTINGS: &str = "/etc/control-plane/gateway.env";
const MCP_SETTINGS: &str = "/etc/control-plane/mcp.env";
const RUNNER_SETTINGS: &str = "/etc/control-plane/project.env";

const NGINX: &str = include_str!("../../../../../deploy/ingress/nginx.conf");
const NGINX_TLS: &str = include_str!("../../../../../deploy/ingress/encrypted.conf");

pub(super) struct Contents<'a> {
    directory: &'a Directory,
    definition: &'a Definition,
    authority: Authority<'a>,
    broker_config: String,
}

impl<'a> Contents<'a> {
    pub fn new(directory: &'a Directory, definition: &'a Definition) -> Result<Self, Failure> {
        Ok(Self {
            directory,
            definition,
            authority: Authority::open(directory)?,
            broker_config: broker_config(directory, definition)?,
        })
    }

    pub fn bundle(&self, host: &str, cluster: &str) -> Result<Bundle, Failure> {
        let mut bundle = Bundle {
            format: bundle::FORMAT,
            cluster: cluster.to_owned(),
            host: host.to_owned(),
            created_at: System.now(),
            services: None,
            files: [].into(),
        };
        self.add_broker(&mut bundle)?;
        if self.definition.service_hosts().any(|it| it == host) {
            bundle.services = Some(Services {
                nats_url: self.definition.nats_url(),
                streams: self.definition.streams,
                storage: self.definition.storage.clone(),
            });
            self.add_operator_files(&mut bundle, "")?;
            check_providers(&bundle)?;
            self.add_secrets(&mut bundle)?;
            self.add_settings(&mut bundle)?;
            self.add_runner(&mut bundle)?;
            self.add_notifier(&mut bundle)?;
            self.add_ingress(&mut bundle)?;
        }
        Ok(bundle)
    }

    fn add_broker(&self, bundle: &mut Bundle) -> Result<(), Failure> {
        let mut lines = vec![
            format!("server_name: {}", json!(bundle.host)),
            "http: \"127.0.0.1:8222\"".to_owned(),
        ];
        if self.definition.hosts.len() > 1 {
            let routes: Vec<_> = self
                .definition
                .hosts
                .iter()
                .map(|it| format!("nats-route://{it}:6222"))
                .collect();
            // By default, servers advertise IP addresses to peers and clients, which their certificates do not cover.
            lines.push(format!(
                r#"cluster {{
  name: control-plane
  listen: "0.0.0.0:6222"
  advertise: "{}:6222"
  no_advertise: true
  routes: {}
  tls {{ cert_file: "{BROKER_CERTIFICATE}", key_file: "{BROKER_KEY}", ca_file: "{BROKER_CA}", verify: true }}
}}"#,
                bundle.host,
                json!(routes)
            ));
        }
        lines.push(self.broker_config.clone());
        let issued = self.authority.for_broker(&bundle.host)?;
        bundle.add(bundle::BROKER_CONFIG, Readers::Broker, generated(&lines));
        bundle.add(
            BROKER_CA,
            Readers::Everyone,
            self.directory.read(directory::CA_CERTIFICATE)?,
        );
        bundle.add(BROKER_CERTIFICATE, Readers::Everyone, issued.certificate);
        bundle.add(BROKER_KEY, Readers::Broker, issued.key);
        Ok(())
    }

    fn add_operator_files(&self, bundle: &mut Bundle, folder: &str) -> Result<(), Failure> {
        let path = self.directory.path(&format!("{ETC}{folder}"));
        let unreadable = || format!("cannot read `{}`", path.display());
        for entry in fs::read_dir(&path).with_context(unreadable)? {
            let entry = entry.with_context(unreadable)?;
            let name = format!("{folder}/{}", entry.file_name().display());
            if entry.path().is_dir() {
                self.add_operator_files(bundle, &name)?;
            } else {
                bundle.add(
                    &format!("/etc/control-plane{name}"),
                    Readers::Services,
                    directory::read_text(&entry.path())?,
                );
            }
        }
        Ok(())
    }

    fn add_secrets(&self, bundle: &mut Bundle) -> Result<(), Failure> {
        for user in Service::ALL
            .map(Service::as_str)
            .into_iter()
            .chain([archive::USER, GATEWAY])
            .chain(self.definition.project.as_ref().map(|_| WORKER))
        {
            let path = format!("{}/{}", bundle::PASSWORDS, password_file(user));
            bundle.add(
                &path,
                Readers::Root,
                self.directory.passwords().read_or_generate(user)?,
            );
        }
        let issued = self.authority.for_services(&bundle.host)?;
        bundle.add(CERTIFICATE, Readers::Everyone, issued.certificate);
        bundle.add(KEY, Readers::Services, issued.key);
        let mut copies = vec![
            (
                directory::CA_CERTIFICATE,
                bundle::CA_CERTIFICATE,
                Readers::Everyone,
            ),
            (
                directory::CHECKPOINT_KEY,
                bundle::CHECKPOINT_KEY,
                Readers::Root,
            ),
            (directory::SESSION_KEY, SESSION_KEY, Readers::Root),
        ];
        if let Some(storage) = self.directory.storage(self.definition) {
            copies.push((
                directory::STORAGE_KEY,
                bundle::STORAGE_KEY,
                Readers::Services,
            ));
            if storage.credentials_file.is_some() {
                copies.push((
                    directory::STORAGE_CREDENTIALS,
                    bundle::STORAGE_CREDENTIALS,
                    Readers::Services,
                ));
            }
        }
        for (name, path, readers) in copies {
            bundle.add(path, readers, self.directory.read(name)?);
        }
        Ok(())
    }

    fn add_settings(&self, bundle: &mut Bundle) -> Result<(), Failure> {
        let definition = self.definition;
        let mut common = vec![
            format!("{}={}", names::NATS_URL, definition.nats_url()),
            format!("{}={}", names::NATS_CA_FILE, bundle::CA_CERTIFICATE),
            format!("{}={}", names::STREAMS, definition.streams),
            format!("{}=disk", names::DURABILITY),
        ];
        if let Some(url) = definition.public_url()? {
            common.push(format!(
                "{}={}",
                names::CONSOLE_URL,
                url.origin().ascii_serialization()
            ));
        }
        // The broker records the paths on the operator's machine.
        for (name, path) in [
            (names::STORAGE_KEY_FILE, bundle::STORAGE_KEY),
            (names::STORAGE_CREDENTIALS_FILE, bundle::STORAGE_CREDENTIALS),
        ] {
            if bundle.files.contains_key(path) {
                common.push(format!("{name}={path}"));
            }
        }
        bundle.add(
            "/etc/control-plane/cluster.env",
            Readers::Everyone,
            generated(&common),
        );

        let mut intake = self.listener(bundle, INTAKE_PORT);
        let mut projector = self.listener(bundle, PROJECTOR_PORT);
        for lines in [&mut intake, &mut projector] {
            lines.push(format!("Environment={}=on", names::NATS_API));
        }
        if let Some(Location::Directory(path)) = &definition.storage {
            let optional = format!("-{}", path.display()).replace('%', "%%");
            projector.push(format!("ReadWritePaths={}", json!(optional)));
        }
        add_drop_in(bundle, Service::Intake.as_str(), &intake);
        add_drop_in(bundle, Service::Projector.as_str(), &projector);
        Ok(())
    }

    /// Returns the unit settings of a service that the ingresses of all hosts use.
    fn listener(&self, bundle: &Bundle, port: u16) -> Vec<String> {
        let address = self.definition.listen_address(port);
        let mut lines = vec![
            "[Service]".to_owned(),
            format!("Environment={}={address}", names::LISTEN),
            format!("Environment={}={CERTIFICATE}", names::TLS_CERT_FILE),
            format!("Environment={}={KEY}", names::TLS_KEY_FILE),
            format!("Environment={}=%d/sessions", names::SESSION_KEY_FILE),
            format!("LoadCredential=sessions:{SESSION_KEY}"),
        ];
        if bundle.files.contains_key(PROVIDERS) {
            lines.push(format!(
                "Environment={}={PROVIDERS}",
                names::IDENTITY_PROVIDERS_FILE
            ));
        }
        lines
    }

    /// Returns the variables with which the runner, the gateway and the notifier find the project.
    fn project_variables(&self) -> Result<Vec<String>, Failure> {
        let Some(directory) = self.definition.project.as_deref() else {
            return Ok(Vec::new());
        };
        let file = directory.join(PROJECT_FILE);
        let workspace = self.definition.first_workspace()?;
        Ok(vec![
            format!("{}={}", names::PROJECT, file.display()),
            format!("{}={workspace}", names::WORKSPACE),
        ])
    }

    fn add_runner(&self, bundle: &mut Bundle) -> Result<(), Failure> {
        let mut lines = self.project_variables()?;
        if lines.is_empty() {
            return Ok(());
        }
        lines.extend([
            format!("{}={}", names::NATS_URL, self.definition.nats_url()),
            format!("{}={RUNNER_CA}", names::NATS_CA_FILE),
        ]);
        bundle.add(RUNNER_SETTINGS, Readers::Everyone, generated(&lines));
        for (name, path, readers) in [
            (directory::CA_CERTIFICATE, RUNNER_CA, Readers::Everyone),
            (directory::CREDENTIALS_KEY, CREDENTIALS_KEY, Readers::Root),
        ] {
            bundle.add(path, readers, self.directory.read(name)?);
        }
        Ok(())
    }

    /// With a project, the notifier runs without a destinations file.
    fn add_notifier(&self, bundle: &mut Bundle) -> Result<(), Failure> {
        let variables = self.project_variables()?;
        if variables.is_empty() {
            return Ok(());
        }
        let mut lines = ["[Unit]", "ConditionPathExists=", "[Service]"]
            .map(str::to_owned)
            .to_vec();
        // It posts the approvals of a Slack channel with that channel's token.
        lines.push(format!("EnvironmentFile=-{GATEWAY_SETTINGS}"));
        lines.extend(variables.iter().map(|it| format!("Environment={it}")));
        add_drop_in(bundle, Service::Notifier.as_str(), &lines);
        Ok(())
    }

    fn add_gateway(&self, bundle: &mut Bundle) -> Result<(), Failure> {
        let mut lines = self.listener(bundle, GATEWAY_PORT);
        let variables = self.project_variables()?.into_iter();
        lines.extend(variables.map(|it| format!("Environment={it}")));
        // The console's connections need runners.
        if self.definition.project.is_some() {
            lines.extend([
                format!("Environment={CREDENTIALS_KEY_VARIABLE}=%d/credentials"),
                format!("LoadCredential=credentials:{CREDENTIALS_KEY}"),
            ]);
        }
        add_drop_in(bundle, GATEWAY, &lines);
        if !bundle.files.contains_key(GATEWAY_SETTINGS) {
            bundle.add(GATEWAY_SETTINGS, Readers::Everyone, generated(&[]));
        }
        Ok(())
    }

    fn add_ingress(&self, bundle: &mut Bundle) -> Result<(), Failure> {
        let Some(url) = self.definition.public_url()? else {
            return Ok(());
        };
        let mut nginx = NGINX
            .replace("control-plane.example.com", url.authority())
            .replace("proxy_pass http:", "proxy_pass https:");
        let mut upstreams = vec![
            ("intake:8080", INTAKE_PORT),
            ("projector:8080", PROJECTOR_PORT),
        ];
        if bundle.files.contains_key(MCP_SETTINGS) {
            // The MCP server listens only on loopback, without TLS.
            nginx = nginx.replace("https://agents;", "http://agents;");
        } else {
            self.add_gateway(bundle)?;
            upstreams.push(("127.0.0.1:8090", GATEWAY_PORT));
        }
        for (example, port) in upstreams {
            let servers: Vec<_> = self
                .definition
                .service_hosts()
                .map(|host| format!("server {host}:{port} max_fails=0;"))
                .collect();
            nginx = nginx.replace(
                &format!("server {example} max_fails=0;"),
                &servers.join("\n    "),
            );
        }
        bundle.add(
            bundle::INGRESS,
            Readers::Everyone,
            generated(&[NGINX_TLS.to_owned(), nginx]),
        );
        Ok(())
    }
}

fn add_drop_in(bundle: &mut Bundle, service: &str, lines: &[String]) {
    let path = format!("/etc/systemd/system/control-plane-{service}.service.d/cluster.conf");
    bundle.add(&path, Readers::Everyone, generated(lines));
}

/// Returns the output of `broker-config` with hashed passwords, so that no host has the installer's.
fn broker_config(directory: &Directory, definition: &Definition) -> Result<String, Failure> {
    let principals = directory.principals()?;
    let passwords = directory.passwords();
    let mut workers = principals.workspaces();
    workers.extend(definition.workspaces.iter().cloned());
    let inputs = UserInputs {
        streams: definition.stream_count()?,
        inboxes: principals.workspaces(),
        workspace: definition.first_workspace()?,
        entry_points: definition.serves.as_deref(),
        workers,
        events_reader: None,
    };
    let mut config = ServerConfig {
        listen: definition.listen_address(4222),
        data_directory: "/var/lib/nats".to_owned(),
        durability: Durability::Disk,
        encrypts_store: definition.encrypt_store,
        tls: Some(ServerTls {
            cert_file: BROKER_CERTIFICATE.to_owned(),
            key_file: BROKER_KEY.to_owned(),
            client_ca_file: None,
        }),
        users: users(&passwords, &inputs)?,
        callers: principal_users(&passwords, &callers(&principals))?,
    };
    hash_passwords(&mut config.users, &mut config.callers)?;
    Ok(config.render())
}

/// Rejects a providers file that would keep the services from starting.
fn check_providers(bundle: &Bundle) -> Result<(), Failure> {
    let Some(file) = bundle.files.get(PROVIDERS) else {
        return Ok(());
    };
    Document::parse(file.content.as_bytes()).map_err(|findings| {
        let findings: Vec<_> = format_findings(findings.iter()).collect();
        Failure::Usage(format!(
            "invalid `{ETC}/identity-providers.json`: {}",
            findings.join("; ")
        ))
    })?;
    Ok(())
}

fn generated(lines: &[String]) -> String {
    format!("{HEADER}\n{}\n", lines.join("\n"))
}
