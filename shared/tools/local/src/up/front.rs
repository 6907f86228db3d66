//! Starts the gateway in this process, where it also does the work of an ingress.

use std::sync::Arc;

use axum::Router;
use client::{context::Context, failure::Failure};
use edge::{
    http::{mcp::address::Address, tls::Tls},
    session::codes::Codes,
};
use gateway::{oauth, proxy, session_key::SessionKey, upstreams::Upstreams};
use ops::users::{GATEWAY, Passwords};
use shared_state::{Scope, Store};
use tokio::net::TcpListener;

use super::{child::Children, directory::Directory};
use crate::worker_login::WorkerLogin;

pub(super) struct Front {
    pub listener: TcpListener,
    pub tls: Option<Arc<Tls>>,
    pub address: Address,
    /// The routes in addition to those for agents.
    pub routes: Router,
    pub upstreams: Upstreams,
}

impl Front {
    /// Returns the store of the sign-in links' codes.
    pub async fn start(
        self,
        directory: &Directory,
        context: &Context,
        passwords: Option<&Passwords>,
        children: &mut Children,
    ) -> Result<Codes, Failure> {
        let key = Arc::new(SessionKey::read(&directory.session_key())?);
        let login = WorkerLogin {
            // Like the services, it connects anonymously to a broker without passwords.
            user: passwords.map_or("", |_| GATEWAY).to_owned(),
            password_file: passwords.map(|it| it.file(GATEWAY)),
            ..WorkerLogin::of(context)
        };
        // An external broker that an earlier release has configured lacks this user.
        let store = if login.password_file.as_ref().is_none_or(|it| it.exists()) {
            Store::in_broker(&login.connect().await?, Scope::gateway(), key.clone())
        } else {
            Store::in_directory(directory.gateway_state(), key.clone())
        };
        let api = self.upstreams.token_client()?;
        let oauth = oauth::Server::open(key, &store, api, self.address)?;
        oauth.import_sign_ins(&directory.client_sign_ins()).await?;
        let codes = Codes::default();
        children.start_task(|stop| {
            let own = crate::agent_routes::routes(oauth, stop.clone()).merge(self.routes);
            proxy::serve(
                codes.clone(),
                self.listener,
                self.tls,
                self.upstreams,
                own,
                stop,
            )
        });
        Ok(codes)
    }
}
