//! The text of a new project file.

use std::{collections::BTreeMap, fmt::Write as _};

use super::Tools;
use crate::{file::CommandLine, tools::is_filesystem_server};

pub fn new_file(tools: &Tools) -> anyhow::Result<String> {
    let mut text = if tools.is_empty() {
        "tools:\n  # files: { command: npx -y @modelcontextprotocol/server-filesystem ./data }\n"
            .to_owned()
    } else {
        yaml_serde::to_string(&BTreeMap::from([("tools", tools)]))?
    };
    let files = tools.iter().find_map(|(name, tool)| {
        let Some(CommandLine::Line(line)) = &tool.command else {
            return None;
        };
        let mut words = line.split(' ').skip_while(|it| !is_filesystem_server(it));
        Some((
            name.as_str(),
            words.nth(1).filter(|it| !it.contains(['\'', '{', ',']))?,
        ))
    });
    let (name, directory) = files.unwrap_or(("files", "./data"));
    write!(
        text,
        "
# The first rule that matches a call decides. Without one, reads and harmless writes
# run automatically, and other calls wait for approval. Paths start at this file.
# `controlplane check` shows the result for each tool.
rules:
  # - allow: [{name}/write_file, {name}/edit_file, {name}/create_directory]
  #   when: {{ path: {{ under: {directory}/drafts }} }}
  #   limit: 20 per hour
  # - deny: {name}/move_file
  # - ask: \"*\"
  #   only: writes
  #   approvers: [editors]

teams:
  # editors: [ann, bob]
"
    )?;
    Ok(text)
}
