//! `open`: opens the console in a browser, signed in.

use std::io::{self, IsTerminal as _};

use client::{
    api::Api,
    context::{Context, Identity},
    failure::Failure,
};
use serde_json::json;
use terminal::{browser, session::GlobalArgs};

use crate::owner_link::owner_link;

pub async fn run(global: &GlobalArgs) -> Result<(), Failure> {
    let screen = global.screen();
    let context = global.context()?;
    let identity = global.identity(&context, "approver")?;
    let is_owner = !global.has_explicit_identity() && !global.is_logged_in();
    let (link, note) = if is_owner && let Some(link) = owner_link(&context).await {
        (
            link,
            "signs you in, once; you can then vote as any of the project's approvers".to_owned(),
        )
    } else {
        own_link(&context, identity).await?
    };
    screen.print_result(&json!({ "url": link }), || {
        format!("{link}\n{}", screen.faint(&note))
    });
    if !screen.is_json() && io::stdout().is_terminal() {
        browser::open(&link);
    }
    Ok(())
}

/// Returns the link and its explanation.
async fn own_link(context: &Context, identity: &Identity) -> Result<(String, String), Failure> {
    match Api::token_client(context, &identity.token)?
        .sign_in_link()
        .await
    {
        Ok(path) => Ok((
            format!("{}{path}", context.url),
            format!(
                "signs you in as `{}`, once; `--as` selects someone else",
                identity.id
            ),
        )),
        Err(failure) if failure.lacks_gateway() => {
            Ok((context.url.clone(), "sign in there".to_owned()))
        }
        Err(failure) => Err(failure),
    }
}
