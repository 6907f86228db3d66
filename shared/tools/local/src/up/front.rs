//! Runs a replica of the gateway in this process, together with the proxy that takes the place of an ingress.

use std::{path::PathBuf, sync::Arc};

use bridge::{connected::Connections, file::BridgedSkill, store::Store};
use client::{context::Context, failure::Failure};
use domain::catalogue::Catalogue;
use edge::http::{mcp::address::Address, tls::Tls};
use gateway::{
    connections, proxy, session_key::SessionKey, sign_in_links::SignInLinks, upstreams::Upstreams,
};
use ops::users::{GATEWAY, Passwords};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::{child::Children, connections::restore, directory::Directory};
use crate::{
    gateway_replica::{Handle, ProjectFiles, Replica, Settings, Storage},
    worker_login::WorkerLogin,
};

pub(super) struct Front {
    pub listener: TcpListener,
    pub tls: Option<Arc<Tls>>,
    pub address: Address,
    pub project: PathBuf,
    pub allows_private_tools: bool,
    pub upstreams: Upstreams,
}

pub(super) struct Running {
    pub handle: Handle,
    pub links: SignInLinks,
    /// Absent if the gateway cannot host any.
    pub connections: Option<Connections>,
}

impl Front {
    pub async fn start(
        self,
        directory: &Directory,
        context: &Context,
        catalogue: &Catalogue,
        passwords: Option<&Passwords>,
        children: &mut Children,
    ) -> Result<Running, Failure> {
        let (login, store) = login(directory, context, passwords);
        directory.create_project()?;
        let worker = login.connect().await?;
        let key = match store {
            Storage::Broker => Store::from_environment().key(),
            Storage::Directory(_) => None,
        };
        let mut connections =
            key.map(|key| Connections::writable(&worker, context.workspace.as_str(), key));
        let is_installed = |skill: &BridgedSkill| {
            let mut versions = catalogue.versions(&context.workspace, &skill.key);
            versions.any(|it| it.enabled && it.pin.version == skill.version)
        };
        if let Err(error) = Box::pin(restore(directory, connections.as_ref(), is_installed)).await {
            let text =
                format!("the tools that were connected in the console do not run: {error:#}");
            children.screen().note("warning", &text);
            // A change would overwrite their only copy.
            connections = None;
        }
        let settings = Settings {
            key: Arc::new(SessionKey::read(&directory.session_key())?),
            worker,
            store,
            api: self.upstreams.token_client()?,
            address: self.address,
            url: context.url.clone(),
            context: context.clone(),
            project: Some(ProjectFiles {
                file: self.project,
                is_optional: true,
                state: Some(directory.project_channels()),
                earlier_positions: directory.channel_positions(),
            }),
            connections: connections.clone().map(|store| connections::Settings {
                store,
                workspace: context.workspace.clone(),
                publisher_key: Some(directory.development_key()),
                allows_private: self.allows_private_tools,
            }),
        };
        let mut replica = Box::pin(Replica::open(settings, children.screen())).await?;
        replica.links = replica.links.with_owner(directory.context());
        replica
            .oauth
            .import_sign_ins(&directory.client_sign_ins())
            .await?;
        let running = Running {
            handle: replica.handle.clone(),
            links: replica.links.clone(),
            connections,
        };
        // The channels use the API while they post their last replies.
        let has_stopped = CancellationToken::new();
        let routes = replica.routes(has_stopped.clone());
        let proxy = proxy::serve(
            replica.links.clone(),
            self.listener,
            self.tls,
            self.upstreams,
            routes,
            has_stopped.clone(),
        );
        children.start_task(|stop| async move {
            let following = async {
                let _has_stopped = has_stopped.drop_guard();
                Box::pin(replica.run(stop)).await;
            };
            tokio::join!(Box::pin(proxy), following);
        });
        Ok(running)
    }
}

fn login(
    directory: &Directory,
    context: &Context,
    passwords: Option<&Passwords>,
) -> (WorkerLogin, Storage) {
    let worker = WorkerLogin::of(context);
    let password_file = passwords.map(|it| it.file(GATEWAY));
    if password_file.as_ref().is_some_and(|it| !it.exists()) {
        return (worker, Storage::Directory(directory.gateway_state()));
    }
    let login = WorkerLogin {
        // Like the services, it connects anonymously to a broker without passwords.
        user: passwords.map_or("", |_| GATEWAY).to_owned(),
        password_file,
        ..worker
    };
    (login, Storage::Broker)
}
