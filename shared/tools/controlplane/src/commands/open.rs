//! `open`: opens the console in a browser, signed in.

use std::{
    io::{self, IsTerminal as _},
    process::{Command, Stdio},
};

use client::{api::Api, failure::Failure};
use serde_json::json;
use terminal::session::GlobalArgs;

const BROWSER: &str = if cfg!(target_os = "macos") {
    "open"
} else {
    "xdg-open"
};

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
        let mut browser = Command::new(BROWSER);
        // Without a browser, the printed link remains.
        let _ = browser
            .arg(&link)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
    }
    Ok(())
}
