//! What a stdio server can do because it runs on the machine of the control plane's owner.

use std::{pin::Pin, time::Duration};

use bridge::file::Root;
use client::failure::Failure;
use contracts::ids::{Fingerprint, SkillKey};
use rmcp::{
    RoleServer,
    model::{CallToolRequestParams, InputRequiredResult, ProtocolVersion},
    service::RequestContext,
};
use serde_json::{Value, json};
use tokio::{sync::Mutex, time::timeout};

/// How long a call waits for the client's roots.
const ROOTS_TIMEOUT: Duration = Duration::from_secs(5);

/// Identifies the request for roots among a call's questions.
const QUESTION: &str = "control-plane/roots";

pub type Task<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// What a call says about the client that makes it.
pub struct Shared {
    /// The secret that selects the client's environment and roots.
    pub key: Fingerprint,
    /// Equal for clients that give a server the same variables and folders.
    pub environment: Fingerprint,
}

pub trait LocalPlane: Send + Sync {
    /// Starts a stopped control plane, if that is allowed.
    fn start(&self) -> Task<'_, ()>;

    /// Returns whether a tool takes its environment and roots from its client.
    fn inherits(&self) -> bool;

    /// Makes this process's environment and these roots available to such tools.
    fn share(&self, roots: Vec<Root>) -> Result<Shared, Failure>;

    /// Returns the name that a tool's own server reports to its clients.
    fn announced_name(&self, skill: &SkillKey) -> Option<String>;

    /// Describes why a tool's server does not work, and what the user can do.
    fn diagnose<'a>(&'a self, skill: &'a SkillKey) -> Task<'a, Option<String>>;
}

/// The client's roots, which are requested at the first call and after each change.
#[derive(Default)]
pub(crate) struct ClientRoots(Mutex<Option<Vec<Root>>>);

impl ClientRoots {
    pub async fn get(&self, context: &RequestContext<RoleServer>) -> Vec<Root> {
        let mut known = self.0.lock().await;
        if known.is_none() && offers_roots(context) && has_handshake(context) {
            *known = Some(request_roots(context).await.unwrap_or_default());
        }
        known.clone().unwrap_or_default()
    }

    /// From protocol version 2026-07-28, a server asks in its response to a call, and the client repeats that call with the
    /// answer. Returns that question, or takes the answer out of the call.
    pub async fn exchange(
        &self,
        context: &RequestContext<RoleServer>,
        call: &mut CallToolRequestParams,
    ) -> Option<InputRequiredResult> {
        let mut known = self.0.lock().await;
        if call.request_state.take_if(|it| it == QUESTION).is_some() {
            let answer = call
                .input_responses
                .take()
                .and_then(|mut it| it.remove(QUESTION));
            *known = Some(answer.and_then(|it| parse(&it)).unwrap_or_default());
        }
        if known.is_some()
            || call.request_state.is_some()
            || !offers_roots(context)
            || has_handshake(context)
        {
            return None;
        }
        let questions =
            serde_json::from_value(json!({ QUESTION: { "method": "roots/list" } })).ok()?;
        Some(InputRequiredResult::new(
            Some(questions),
            Some(QUESTION.to_owned()),
        ))
    }

    pub async fn forget(&self) {
        *self.0.lock().await = None;
    }
}

#[expect(
    deprecated,
    reason = "clients before protocol version 2026-07-28 use it"
)]
async fn request_roots(context: &RequestContext<RoleServer>) -> Option<Vec<Root>> {
    let listed = timeout(ROOTS_TIMEOUT, context.peer.list_roots())
        .await
        .ok()?
        .ok()?;
    parse(&json!(listed))
}

fn parse(result: &Value) -> Option<Vec<Root>> {
    serde_json::from_value(result.get("roots")?.clone()).ok()
}

fn offers_roots(context: &RequestContext<RoleServer>) -> bool {
    json!(context.client_capabilities()).get("roots").is_some()
}

fn has_handshake(context: &RequestContext<RoleServer>) -> bool {
    context
        .protocol_version()
        .is_none_or(|it| it < ProtocolVersion::V_2026_07_28)
}
