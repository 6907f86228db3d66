//! Decides whether a `user` command edits the principals file or calls the API.

use std::path::PathBuf;

use client::{api::Api, calls, failure::Failure};
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    operations::principal::{GetInput, GetOutput, PrincipalSummary},
    principal::PrincipalSource,
    registry::{Grant, OperationName},
};
use ops::principals_file::Location;
use terminal::session::GlobalArgs;

/// Options that select the principals file and a workspace in it.
#[derive(Debug, clap::Args)]
pub struct TargetArgs {
    /// Edit this principals file instead of using the context
    #[arg(long, value_name = "FILE")]
    principals: Option<PathBuf>,
    /// Workspace; defaults to the context's workspace
    #[arg(long)]
    workspace: Option<WorkspaceId>,
}

/// Where the users are managed.
pub enum Target {
    /// A control plane that is reachable only through its API.
    Remote(Api),
    /// A principals file, and the API of the control plane that reads it, if that is running and the context has an
    /// administrator for the workspace.
    File(Location, Option<Api>),
}

impl TargetArgs {
    /// `grant` is what the API requires for the command.
    pub async fn resolve(self, global: &GlobalArgs, grant: Grant) -> Result<Target, Failure> {
        let target = self.select(global)?;
        // The file can be edited without any identity, but `--as` must not appear to have been allowed.
        if let Target::File(_, Some(api)) = &target
            && global.has_named_identity()
            && let Ok(caller) = api.current_principal().await
            && !caller.has(grant)
        {
            return Err(Failure::Unsuccessful(format!(
                "`{}` lacks the grant `{grant}`: use the identity of a user administrator",
                caller.id
            )));
        }
        Ok(target)
    }

    fn select(self, global: &GlobalArgs) -> Result<Target, Failure> {
        let workspace = match self.workspace {
            Some(workspace) => workspace,
            None => global.context()?.workspace,
        };
        if let Some(file) = self.principals {
            return Ok(Target::File(Location { file, workspace }, None));
        }
        let file = global.context_sibling("principals.json");
        let is_context_workspace = global.context().is_ok_and(|it| it.workspace == workspace);
        if is_context_workspace && (global.is_logged_in() || !file.exists()) {
            return Ok(Target::Remote(global.session("admin")?.api));
        }
        if global.is_logged_in() {
            return Err(Failure::Usage(format!(
                "a token manages only the users of its own workspace: log in as a user administrator of \
                 `{workspace}`, or specify its principals file with `--principals`"
            )));
        }
        let api = if is_context_workspace {
            global.session("admin").ok().map(|it| it.api)
        } else {
            global.local_admin(&workspace)
        };
        Ok(Target::File(Location { file, workspace }, api))
    }
}

impl Target {
    /// Returns the target for changing an existing user, which is the API if the user was not added to the file.
    pub async fn of_user(self, id: &PrincipalId) -> Result<Self, Failure> {
        let Self::File(location, api) = self else {
            return Ok(self);
        };
        let found = match &api {
            Some(api) => Some(get(api, id).await),
            None => None,
        };
        // Intake can still change a user while the read model is unavailable.
        let is_undetermined = matches!(&found, Some(Err(failure)) if failure.status() != Some(404));
        let recorded = found.and_then(Result::ok).map(|it| it.principal);
        let is_elsewhere = recorded
            .as_ref()
            .is_some_and(|it| it.source != PrincipalSource::File && it.revoked_at.is_none());
        match api {
            Some(api) if is_elsewhere => Ok(Self::Remote(api)),
            api if location.contains(id)? => Ok(Self::File(location, api)),
            Some(api)
                if is_undetermined
                    || recorded.is_some_and(|it| it.source != PrincipalSource::File) =>
            {
                Ok(Self::Remote(api))
            }
            Some(api) => {
                let others = calls::principals(&api, false).await.unwrap_or_default();
                Err(location.not_found(id, &others))
            }
            None => Err(Failure::Unsuccessful(format!(
                "{}: only the principals file was searched, so to manage a user that was added through the API, log in to that workspace",
                location.not_found(id, &[])
            ))),
        }
    }
}

pub async fn get(api: &Api, id: &PrincipalId) -> Result<GetOutput, Failure> {
    let input = GetInput {
        principal_id: id.clone(),
        at_least: None,
    };
    api.call(OperationName::PrincipalGet, &input).await
}

/// Returns all users that the log records, or `None` if they cannot be determined.
pub async fn recorded(api: Option<&Api>) -> Option<Vec<PrincipalSummary>> {
    calls::principals(api?, true).await.ok()
}

/// Returns what the log records about a user, or `None` if that cannot be determined. Editing the file must work
/// while the control plane is down.
pub async fn try_get(api: Option<&Api>, id: &PrincipalId) -> Option<GetOutput> {
    get(api?, id).await.ok()
}
