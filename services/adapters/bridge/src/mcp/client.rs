//! The client side of the protocol: its capabilities, and its responses to a server's requests.

use std::sync::atomic::{AtomicBool, Ordering};

use contracts::question::QuestionKind;
use rmcp::{
    ErrorData, RoleClient, Service,
    model::{
        ClientConfig, ClientResult, CustomResult, ErrorCode, Implementation, ProtocolVersion,
        ServerNotification, ServerRequest,
    },
    service::{NotificationContext, RequestContext},
};
use serde_json::{Map, Value, json};
use tokio::sync::oneshot;

use super::{
    roots::Roots,
    routing::{CallMessage, Listener, question_kind},
    subscribers::Subscriptions,
};
use crate::file::McpClient;

pub struct Client {
    pub settings: McpClient,
    pub roots: Roots,
    /// Set when the server announces a new tool list.
    pub has_changed: AtomicBool,
    pub subscriptions: Subscriptions,
}

impl Service<RoleClient> for Client {
    fn get_info(&self) -> ClientConfig {
        let name = Implementation::new("control-plane-bridge", env!("CARGO_PKG_VERSION"));
        let Ok(capabilities) =
            serde_json::from_value(capabilities(self.settings, &self.roots, Map::new()).into())
        else {
            unreachable!("the capabilities are those of the specification");
        };
        let mut config = ClientConfig::new(capabilities, name);
        // The newest version that uses a handshake. Later versions are selected per request.
        config.protocol_version = ProtocolVersion::V_2025_11_25;
        config
    }

    async fn handle_request(
        &self,
        request: ServerRequest,
        context: RequestContext<RoleClient>,
    ) -> Result<ClientResult, ErrorData> {
        let result = match (request.method(), question_kind(request.method())) {
            ("ping", _) => json!({}),
            ("roots/list", _) => self.roots.list(),
            (_, Some(kind)) if allows(self.settings, kind) => {
                let params = json!(request).get("params").cloned().unwrap_or_default();
                relay(kind, params, &context).await?
            }
            (_, Some(QuestionKind::Elicitation)) => {
                return Err(ErrorData::invalid_params(
                    "the bridge file does not allow elicitation",
                    None,
                ));
            }
            (method, Some(QuestionKind::Sampling) | None) => {
                return Err(ErrorData::new(
                    ErrorCode::METHOD_NOT_FOUND,
                    method.to_owned(),
                    None,
                ));
            }
        };
        Ok(ClientResult::CustomResult(CustomResult::new(result)))
    }

    async fn handle_notification(
        &self,
        notification: ServerNotification,
        _: NotificationContext<RoleClient>,
    ) -> Result<(), ErrorData> {
        if let ServerNotification::ToolListChangedNotification(_) = notification {
            self.has_changed.store(true, Ordering::Relaxed);
        } else if let ServerNotification::ResourceUpdatedNotification(update) = notification {
            self.subscriptions.notify(&update.params.uri);
        }
        Ok(())
    }
}

/// Returns the client's capabilities, including the given extensions.
pub fn capabilities(
    settings: McpClient,
    roots: &Roots,
    mut extensions: Map<String, Value>,
) -> Map<String, Value> {
    let mut capabilities = Map::new();
    if roots.are_offered() {
        capabilities.insert("roots".to_owned(), json!({ "listChanged": true }));
    }
    if settings.elicitation {
        capabilities.insert("elicitation".to_owned(), json!({ "form": {}, "url": {} }));
    }
    if settings.sampling {
        capabilities.insert("sampling".to_owned(), json!({}));
    }
    if settings.apps {
        extensions.insert(
            "io.modelcontextprotocol/ui".to_owned(),
            json!({ "mimeTypes": ["text/html;profile=mcp-app"] }),
        );
    }
    if !extensions.is_empty() {
        capabilities.insert("extensions".to_owned(), extensions.into());
    }
    capabilities
}

pub const fn allows(settings: McpClient, kind: QuestionKind) -> bool {
    match kind {
        QuestionKind::Elicitation => settings.elicitation,
        QuestionKind::Sampling => settings.sampling,
    }
}

/// Returns the response to a question that nobody has answered. Sampling has none.
pub fn cancellation(kind: QuestionKind) -> Option<Value> {
    (kind == QuestionKind::Elicitation).then(|| json!({ "action": "cancel" }))
}

/// Passes a question to its call, and waits for the answer.
async fn relay(
    kind: QuestionKind,
    request: Value,
    context: &RequestContext<RoleClient>,
) -> Result<Value, ErrorData> {
    let Some(listener) = context.extensions.get::<Listener>() else {
        let message = "the bridge cannot determine which call this question belongs to: call the tool while no other \
                       call is running, in a session that is not shared";
        tracing::warn!("{message}");
        return Err(ErrorData::invalid_request(message, None));
    };
    let answering = async {
        let (answer, answered) = oneshot::channel();
        let question = CallMessage::Question {
            kind,
            request,
            answer,
        };
        listener.messages.send(question).await.ok()?;
        answered.await.ok()?
    };
    let response = context.ct.run_until_cancelled(answering).await.flatten();
    response
        .or_else(|| cancellation(kind))
        .ok_or_else(|| ErrorData::invalid_request("the requester did not answer", None))
}
