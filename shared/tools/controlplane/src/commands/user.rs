//! `user add|list|change|rotate|revoke|reinstate`: manages the principals that may use the API.
//!
//! * [`target`]: whether a command edits the principals file or calls the API
//! * [`file`]: the tokens that `up` stores; [`confirmation`]: waits until an edit of the file is recorded
//! * [`change`], [`list`], [`revoke`]: those commands

mod change;
mod confirmation;
mod file;
mod list;
mod revoke;
mod target;

use std::collections::BTreeSet;

use auth::principals::{Credential, assignable::AssignableGrant, token_hash};
use client::{calls::wait_for_principals, failure::Failure, secrets::random_secret};
use contracts::{
    facts::ActorType,
    ids::{PrincipalId, WorkspaceId},
    operations::principal::{AddInput, ChangeOutput, ReinstateInput, RotateInput, TokenOutput},
    principal::{OVERLAP_MINUTES_DEFAULT, PrincipalSource},
    registry::{Grant, OperationName, Role},
    time::Timestamp,
};
use host::clock::{Ambient as _, System};
use journal::permissions::caller_name;
use ops::users;
use serde_json::json;
use terminal::{screen::Screen, session::GlobalArgs};

use self::target::{Target, TargetArgs};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Add a user and print its token, which is shown only once
    Add(AddArgs),
    /// List users and their permissions
    List {
        #[command(flatten)]
        target: TargetArgs,
        /// Include revoked users
        #[arg(long)]
        revoked: bool,
    },
    /// Replace a user's roles or grants; its tokens remain valid
    Change(change::Args),
    /// Issue a new token; earlier tokens expire after an overlap period
    Rotate(RotateArgs),
    /// Revoke a user's tokens and unused votes, and hold its unfinished executions
    Revoke(revoke::Args),
    /// Let a revoked user of an identity provider sign in again
    Reinstate {
        /// User ID, as `<provider>:<subject>`
        id: PrincipalId,
    },
}

#[derive(Debug, clap::Args)]
pub struct AddArgs {
    /// User ID, such as a login name
    id: PrincipalId,
    #[command(flatten)]
    target: TargetArgs,
    /// Type of principal; an agent can never vote, regardless of its roles
    #[arg(long = "type", value_enum, default_value_t, value_name = "TYPE")]
    kind: Kind,
    /// Role to assign, which is a predefined set of grants; may be repeated [default for an agent: `agent`, which
    /// also replaces `submitter`]
    #[arg(long = "role", value_name = "ROLE")]
    roles: Vec<Role>,
    /// Individual grant, such as `act-as`, or a custom one used only by policies, such as `team.finance`; may be
    /// repeated
    #[arg(long = "grant", value_name = "GRANT")]
    grants: Vec<AssignableGrant>,
    /// Time after which the token is rejected
    #[arg(long, value_name = "WHEN", value_parser = crate::arguments::parse_future_time)]
    expires: Option<Timestamp>,
    /// Print an invitation instead, which the person exchanges for their token, once and within seven days
    #[arg(long)]
    invite: bool,
}

#[derive(Debug, clap::Args)]
pub struct RotateArgs {
    /// User ID, such as a login name
    id: PrincipalId,
    #[command(flatten)]
    target: TargetArgs,
    /// How long both the old and new tokens are valid: a duration, or a number of minutes
    #[arg(long, default_value_t = OVERLAP_MINUTES_DEFAULT, value_name = "DURATION", value_parser = contracts::duration::parse_minutes)]
    overlap: u32,
    /// Time after which the new token is rejected [default: the expiry of the current token]
    #[arg(long, value_name = "WHEN", value_parser = crate::arguments::parse_future_time)]
    expires: Option<Timestamp>,
    /// Print an invitation instead, which the person exchanges for their token, once and within seven days
    #[arg(long)]
    invite: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum Kind {
    #[default]
    User,
    Service,
    Agent,
}

impl From<Kind> for ActorType {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::User => Self::User,
            Kind::Service => Self::Service,
            Kind::Agent => Self::Agent,
        }
    }
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    match command {
        Command::Add(args) => add(args, global).await,
        Command::List { target, revoked } => {
            list::run(
                target.resolve(global, Grant::PrincipalRead).await?,
                revoked,
                global,
            )
            .await
        }
        Command::Change(args) => change::run(args, global).await,
        Command::Rotate(args) => rotate(args, global).await,
        Command::Revoke(args) => revoke::run(args, global).await,
        Command::Reinstate { id } => {
            let session = global.session("admin")?;
            let input = ReinstateInput { principal_id: id };
            let output: ChangeOutput = session
                .api
                .call(OperationName::PrincipalReinstate, &input)
                .await?;
            wait_for_principals().await;
            let id = &output.principal.id;
            let text =
                || format!("`{id}` can sign in again, without its earlier executions and votes");
            session.screen.print_result(&output, text);
            Ok(())
        }
    }
}

async fn add(args: AddArgs, global: &GlobalArgs) -> Result<(), Failure> {
    let id = &args.id;
    let kind = ActorType::from(args.kind);
    let screen = global.screen();
    let grants: BTreeSet<String> = args.grants.iter().map(ToString::to_string).collect();
    let roles = Role::for_new_principal(
        kind,
        args.roles.iter().copied().collect(),
        !grants.is_empty(),
    );
    require_permissions(&roles, &grants)?;
    let is_narrowed = args.roles.iter().any(|role| !roles.contains(role));
    match args.target.resolve(global, Grant::PrincipalManage).await? {
        Target::Remote(api) => {
            let input = AddInput {
                principal_id: id.clone(),
                kind,
                roles: Some(roles.into_iter().collect()),
                grants: Some(grants.into_iter().collect()),
                not_after: args.expires,
                invite: args.invite.then_some(true),
            };
            let output: TokenOutput = api.call(OperationName::PrincipalAdd, &input).await?;
            print_issued(screen, &api, &output, "");
            if args.expires.is_none()
                && let Some(end) = output.principal.tokens.iter().find_map(|it| it.not_after)
            {
                let note = format!("the token expires at {end}, when your own access ends");
                screen.with_notes_to_stderr().note("note", &note);
            }
        }
        Target::File(..) if args.invite => return Err(no_invitation()),
        Target::File(location, api) => {
            let recorded = target::try_get(api.as_ref(), id)
                .await
                .map(|it| it.principal);
            let is_revoked = recorded.as_ref().is_some_and(|it| it.revoked_at.is_some());
            let is_reused = recorded
                .as_ref()
                .is_some_and(|it| it.source == PrincipalSource::File);
            let is_in_log = recorded.is_some_and(|it| it.source == PrincipalSource::Api);
            let is_new_workspace = api.is_none()
                && file::belongs_to_context(&location, global)
                && !location.workspace.is_global()
                && location.credentials()?.is_empty();
            if is_new_workspace {
                let warning = format!(
                    "no user of workspace `{}` is known, so this may create the workspace, without a policy: check \
                     the spelling, or use `workspace create`",
                    location.workspace
                );
                screen.with_notes_to_stderr().note("warning", &warning);
            }
            let token = random_secret();
            location.edit(id, |credentials| {
                if !is_revoked && (is_in_log || !credentials.is_empty()) {
                    return Err(Failure::Usage(format!(
                        "`{id}` already exists: issue a new token with `user rotate`, or revoke it first"
                    )));
                }
                *credentials = vec![Credential {
                    id: id.clone(),
                    kind,
                    workspace: location.workspace.clone(),
                    roles,
                    grants,
                    token_hash: token_hash(&token),
added_at: Some(System.now()),
                    not_after: args.expires,
                }];
                Ok(())
            })?;
            if is_revoked || is_reused {
                // The name is rejected until intake has recorded the change to the file.
                wait_for_principals().await;
            }
            let advice = if file::belongs_to_context(&location, global) {
                ""
            } else {
                "\nto allow access over NATS, update the broker configuration with `controlplane broker-config --principals`"
            };
            print_token(screen, id, &token, advice);
            if is_revoked || is_reused {
                let note = format!(
                    "`{id}` is the name of a revoked user, so it has no access over NATS until `up` or the services restart"
                );
                screen.with_notes_to_stderr().note("note", &note);
            }
        }
    }
    if is_narrowed && !screen.is_json() {
        screen.line(&format!(
            "`{id}` has the role `agent` instead of `submitter`, so it can reach only its own work; to give it \
             access to everyone's, run `user change {id} --role submitter`"
        ));
    }
    Ok(())
}

async fn rotate(args: RotateArgs, global: &GlobalArgs) -> Result<(), Failure> {
    let id = &args.id;
    let screen = global.screen();
    match args
        .target
        .resolve(global, Grant::PrincipalManage)
        .await?
        .of_user(id)
        .await?
    {
        Target::Remote(api) => {
            let input = RotateInput {
                principal_id: id.clone(),
                overlap_minutes: Some(args.overlap),
                not_after: args.expires,
                invite: args.invite.then_some(true),
            };
            let output: TokenOutput = api.call(OperationName::PrincipalRotate, &input).await?;
            let advice = "\nwherever `login` saved the earlier token, log in again with this one";
            print_issued(screen, &api, &output, advice);
        }
        Target::File(..) if args.invite => return Err(no_invitation()),
        Target::File(location, api) => {
            let recorded = target::try_get(api.as_ref(), id).await;
            if recorded.is_some_and(|it| it.principal.revoked_at.is_some()) {
                return Err(Failure::Unsuccessful(format!(
                    "`{id}` was revoked: add it again with `user add`"
                )));
            }
            let token = random_secret();
            let overlap_ms = u64::from(args.overlap) * 60_000;
            let own = location
                .credentials()?
                .into_iter()
                .filter(|it| it.id == *id);
            let earlier: Vec<_> = own.map(|it| it.token_hash).collect();
            location.rotate(id, &token, (overlap_ms, args.expires), System.now())?;
            let advice = format!(
                "\nthe broker password is unchanged: to change it, delete `{}` and regenerate the broker \
                 configuration",
                password_file(&location.workspace, id)
            );
            print_token(screen, id, &token, &advice);
            if file::update_stored_token(&location, global, &earlier, &token)? && !screen.is_json()
            {
                screen.line("the current context now uses the new token");
            }
        }
    }
    if args.overlap == 0 {
        let note = "votes and executions from the earlier token remain: if it was stolen, use `user revoke`";
        screen.with_notes_to_stderr().note("note", note);
    }
    Ok(())
}

fn require_permissions(roles: &BTreeSet<Role>, grants: &BTreeSet<String>) -> Result<(), Failure> {
    if roles.is_empty() && grants.is_empty() {
        let problem = "a user needs at least one role or grant: specify `--role` or `--grant`";
        return Err(Failure::Usage(problem.to_owned()));
    }
    Ok(())
}

fn password_file(workspace: &WorkspaceId, id: &PrincipalId) -> String {
    users::password_file(&caller_name(workspace, id))
}

fn no_invitation() -> Failure {
    let problem = "a user in the principals file cannot be invited: remove `--invite`, or use a context from `login`";
    Failure::Usage(problem.to_owned())
}

fn print_issued(screen: Screen, api: &client::api::Api, output: &TokenOutput, advice: &str) {
    let TokenOutput {
        principal, token, ..
    } = output;
    let id = &principal.id;
    let Some(expires_at) = output.invitation_expires_at else {
        return print_token(screen, id, token, advice);
    };
    let url = api.console_url("/sign-in");
    let result = json!({ "id": id, "invitation": token, "expiresAt": expires_at });
    screen.print_result(&result, || {
        format!(
            "invitation for `{id}`, which works once, until {expires_at}:\n{token}\n\
             they paste it at {url}, or into `controlplane login`"
        )
    });
}

fn print_token(screen: Screen, id: &PrincipalId, token: &str, advice: &str) {
    screen.print_result(&json!({ "id": id, "token": token }), || {
        format!("token for `{id}`, shown only once:\n{token}{advice}")
    });
}
