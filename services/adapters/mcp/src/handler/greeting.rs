//! What a client learns when it connects: the server's name, capabilities and instructions.

use std::fmt::Write as _;

use rmcp::{
    ErrorData, RoleServer,
    model::{ServerCapabilities, ServerConfig},
    service::RequestContext,
};
use serde_json::Map;

use super::{AgentServer, Transport};
use crate::{
    call::Request,
    catalogue::{self, Selection},
};

/// The instructions that a model receives before it calls any tool.
const INSTRUCTIONS: &str = "Policy evaluates every tool call before it has an effect. Most calls run at once, \
    some wait for a person's approval, and some are denied with the reason. A pending call returns an \
    execution id and an approval link: get its result with `wait_for_result`, and do not call the tool \
    again. Use `submit_plan` for several steps that belong together, so that approvers see the whole plan.";

const NO_TOOLS_YET: &str = "If this server offers no tools, its control plane is not running: tell the user to run \
    `controlplane up` in the project.";

impl AgentServer {
    /// The view of one skill takes the name of its server.
    pub(super) fn announce(&self, info: &mut ServerConfig) {
        if let Transport::Stdio(connection, view) = &self.transport
            && let Some(name) = connection.announced_name(view.skill.as_ref())
        {
            info.server_info.name = name;
        }
    }

    /// Rejects a mistyped skill in a URL. Over stdio, it only warns, because `up` may still be installing the skill.
    async fn check_skill(&self, request: &Request) -> Result<(), ErrorData> {
        if let Some(skill) = &request.view.skill
            && let Ok(page) = catalogue::page(&request.api, Some(skill.clone()), None).await
            && page.items.is_empty()
        {
            let message =
                format!("unknown skill `{skill}`: use a key from `controlplane skill list`");
            match self.transport {
                Transport::Stdio(..) => {
                    eprintln!("{}", self.diagnosis(Some(skill)).await.unwrap_or(message));
                }
                Transport::Http { .. } => return Err(ErrorData::invalid_params(message, None)),
            }
        }
        Ok(())
    }

    /// Returns this server's instructions, followed by those of the offered MCP servers, as far as they are available. The
    /// view of one skill has only that server's.
    pub(super) async fn instructions(
        &self,
        context: RequestContext<RoleServer>,
    ) -> Result<Option<String>, ErrorData> {
        let mut all = INSTRUCTIONS.to_owned();
        let Ok(request) = self.request(context) else {
            let has_one_skill =
                matches!(&self.transport, Transport::Stdio(_, view) if view.skill.is_some());
            return Ok(Some(if has_one_skill {
                NO_TOOLS_YET.to_owned()
            } else {
                format!("{all}\n\n{NO_TOOLS_YET}")
            }));
        };
        self.check_skill(&request).await?;
        let selection = Selection::offered(request.view.skill.clone()).imported();
        let mut servers = catalogue::fetch(&request.api, &selection)
            .await
            .unwrap_or_default()
            .instructions;
        if let Some(skill) = &request.view.skill {
            let texts = servers
                .remove(skill)
                .into_iter()
                .chain(self.diagnosis(Some(skill)).await);
            return Ok(texts.reduce(|own, note| format!("{own}\n\n{note}")));
        }
        for (skill, instructions) in servers {
            let prefix = catalogue::qualify_name(&skill, "x");
            let prefix = prefix.split_inclusive("__").next().unwrap_or_default();
            let _ = write!(
                all,
                "\n\nInstructions for the tools whose names begin with `{prefix}`:\n\n{instructions}"
            );
        }
        Ok(Some(all))
    }
}

pub(super) fn capabilities() -> ServerCapabilities {
    let mut capabilities = ServerCapabilities::builder()
        .enable_tools()
        .enable_prompts()
        .enable_resources()
        .enable_tasks()
        .enable_tool_list_changed()
        .enable_prompts_list_changed()
        .enable_resources_list_changed()
        .enable_resources_subscribe()
        .build();
    capabilities.completions = Some(Map::new());
    capabilities.logging = Some(Map::new());
    capabilities
}
