//! `open`: opens the console in a browser, signed in.

use std::io::{self, IsTerminal as _};

use client::{api::Api, failure::Failure};
use serde_json::json;
use terminal::{browser, session::GlobalArgs};

pub async fn run(global: &GlobalArgs) -> Result<(), Failure> {
    let screen = global.screen();
    let context = global.context()?;
    let identity = global.identity(&context, "approver")?;
    let (link, note) = match Api::token_client(&context, &identity.token)?
        .sign_in_link()
        .await
    {
        Ok(path) => (
            format!("{}{path}", context.url),
            format!(
                "signs you in as `{}`, once; `--as` selects someone else",
                identity.id
            ),
        ),
        Err(failure) if failure.lacks_gateway() => {
            (context.url.clone(), "sign in there".to_owned())
        }
        Err(failure) => return Err(failure),
    };
    screen.print_result(&json!({ "url": link }), || {
        format!("{link}\n{}", screen.faint(&note))
    });
    if !screen.is_json() && io::stdout().is_terminal() {
        browser::open(&link);
    }
    Ok(())
}
