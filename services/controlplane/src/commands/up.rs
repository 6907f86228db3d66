//! `up`: runs a complete control plane on this machine.

use client::failure::Failure;
use local::up::{Plane, args::Args, child::Children, directory::Directory, finish, start};
use serde_json::{Map, json};
use terminal::{
    screen::{Screen, quoted},
    session::Global,
    stop::Stop,
};

pub async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let screen = global.screen();
    let directory = Directory::open(&args.data)?;
    let stop = Stop::on_signals()?;
    let mut children = Children::new(screen, stop.hurry());
    let ended = async {
        let plane = stop
            .unless(Box::pin(start(&directory, &args, screen, &mut children)))
            .await?;
        tell(screen, &directory, &plane, global);
        stop.wait().await;
        Ok(())
    }
    .await;
    finish(&directory, screen, children).await;
    ended
}

pub fn tell(screen: Screen, directory: &Directory, plane: &Plane, global: &Global) {
    let context = &plane.context;
    let metrics = plane.metrics.iter();
    let report = json!({
        "topic": "up",
        "context": directory.context(),
        "url": context.url,
        "signIn": plane.sign_in,
        "natsUrl": context.nats_url,
        "metrics": metrics
            .map(|(service, url)| (service.to_string(), json!(url)))
            .collect::<Map<_, _>>(),
        "workspace": context.workspace,
        "identities": context.identities.values().map(|identity| &identity.id).collect::<Vec<_>>(),
    });
    let typed = global.typed_for(&directory.context());
    screen.answer(&report, || {
        let submit = format!(
            "{typed} intent submit \"Say hello\" --draft {} --watch",
            quoted(&directory.example().to_string_lossy())
        );
        format!(
            "\n{up}\n  {url}\n  {link}  (one-time link that signs your browser in as the approver)\n  \
             {url}/mcp  (Model Context Protocol endpoint for agents)\n  metrics of each service: see \
             {targets}\n\nWorkspace `{workspace}` has three identities (their tokens are in {context}):\n  \
             submitter  submits intents\n  approver   approves or rejects the submitter's requests\n  \
             admin      installs skills and activates policies\n\nNext, in another terminal:\n  {submit}\n  \
             {typed} execution list\n\nPress Ctrl-C to stop.",
            up = screen.good("The control plane is up."),
            url = context.url,
            link = plane.sign_in.as_deref().unwrap_or_default(),
            targets = directory.targets().display(),
            workspace = context.workspace,
            context = directory.context().display(),
        )
    });
}
