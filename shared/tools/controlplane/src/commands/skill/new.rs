//! `skill new`: creates a skill project.

use std::{fs, path::PathBuf};

use client::failure::Failure;
use contracts::ids::SkillKey;
use local::skill_project::{Language, scaffold};
use serde_json::json;
use terminal::{screen::shell_quote, session::GlobalArgs};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Key of the skill, such as `acme.shop`
    key: SkillKey,
    /// Language of the skill's code
    #[arg(long, value_enum, default_value = "python")]
    language: Language,
    /// Directory to create [default: the key]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

pub fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let directory = args.out.unwrap_or_else(|| args.key.as_str().into());
    let shown = shell_quote(&directory.to_string_lossy());
    if fs::read_dir(&directory)
        .is_ok_and(|it| it.flatten().any(|entry| entry.file_name() != ".git"))
    {
        return Err(Failure::Usage(format!(
            "`{shown}` is not empty: specify another directory with `--out`"
        )));
    }
    scaffold::write(&directory, &args.key, args.language)?;
    global.screen().print_result(&json!({ "directory": directory }), || {
        let file = directory.join(args.language.skill_file());
        let prefix = global.command_prefix();
        format!("created {}\nserve it and make a first call:\n  {prefix} skill dev {shown} --run hello", file.display())
    });
    Ok(())
}
