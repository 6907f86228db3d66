//! Runs a replica of the gateway in this process, together with the proxy that takes the place of an ingress.

use std::{path::PathBuf, sync::Arc};

use axum::Router;
use client::{context::Context, failure::Failure};
use edge::{
    http::{mcp::address::Address, tls::Tls},
    session::codes::Codes,
};
use gateway::{proxy, session_key::SessionKey, upstreams::Upstreams};
use ops::users::{GATEWAY, Passwords};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::{child::Children, directory::Directory};
use crate::{
    gateway_replica::{Handle, ProjectFiles, Replica, Settings, Storage},
    worker_login::WorkerLogin,
};

pub(super) struct Front {
    pub listener: TcpListener,
    pub tls: Option<Arc<Tls>>,
    pub address: Address,
    pub project: PathBuf,
    /// The routes in addition to the replica's.
    pub routes: Router,
    pub upstreams: Upstreams,
}

impl Front {
    /// Also returns the store of the sign-in links' codes.
    pub async fn start(
        self,
        directory: &Directory,
        context: &Context,
        passwords: Option<&Passwords>,
        children: &mut Children,
    ) -> Result<(Handle, Codes), Failure> {
        let (login, store) = login(directory, context, passwords);
        directory.create_project()?;
        let settings = Settings {
            key: Arc::new(SessionKey::read(&directory.session_key())?),
            worker: login.connect().await?,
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
        };
        let replica = Box::pin(Replica::open(settings, children.screen())).await?;
        replica
            .oauth
            .import_sign_ins(&directory.client_sign_ins())
            .await?;
        let handle = replica.handle.clone();
        let codes = Codes::default();
        // The channels use the API while they post their last replies.
        let has_stopped = CancellationToken::new();
        let routes = replica.routes(has_stopped.clone()).merge(self.routes);
        let proxy = proxy::serve(
            codes.clone(),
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
        Ok((handle, codes))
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
