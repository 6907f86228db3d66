//! Turns the tools that were connected in the console into entries of a project file.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use bridge::file::{BridgeFile, Setting, Tools};
use client::failure::Failure;
use contracts::ids::SkillKey;

use super::Export;
use crate::{
    clients::conversion::Converter,
    file::{Text, Tool},
    variables::{has_reference, is_secret},
};

pub struct Connected {
    pub name: SkillKey,
    pub file: BridgeFile,
    /// The OpenAPI document of an API. Releases before 0.4.0 and backups do not keep it.
    pub document: Option<Vec<u8>>,
}

impl Export {
    pub(super) fn add_connection(
        &mut self,
        connected: Connected,
        root: &Path,
    ) -> Result<(), Failure> {
        let Connected {
            name,
            file,
            document,
        } = connected;
        let tools = file.skills.first().map(|it| &it.tools);
        let Some(remote) = tools.and_then(Tools::remote) else {
            return Ok(());
        };
        let mut converter = Converter {
            key: &name,
            root,
            secrets: BTreeMap::new(),
            notes: Vec::new(),
        };
        let mut tool = Tool {
            private: remote.private,
            ..Tool::default()
        };
        // The console takes an address literally, and so does a file.
        tool.url = Some(
            if has_reference(&remote.url) || is_secret("url", &remote.url) {
                converter.secret("url", &remote.url)
            } else {
                remote.url.clone()
            },
        );
        for (header, setting) in &remote.headers {
            let Setting::File(secret) = setting else {
                continue;
            };
            let value = setting.read_value().map_err(anyhow::Error::new)?;
            let value = value.strip_prefix(&secret.prefix).unwrap_or(&value);
            let text = format!("{}{}", secret.prefix, converter.secret(header, value));
            tool.headers.insert(header.clone(), Text::String(text));
        }
        self.secrets.extend(converter.secrets);
        self.notes.extend(converter.notes);
        if matches!(tools, Some(Tools::Http(_))) {
            tool.openapi = Some(self.add_document(&name, document));
        }
        self.file.tools.insert(name, tool);
        Ok(())
    }

    fn add_document(&mut self, name: &SkillKey, document: Option<Vec<u8>>) -> PathBuf {
        let is_json = document
            .as_ref()
            .is_none_or(|it| it.trim_ascii_start().starts_with(b"{"));
        let extension = if is_json { "json" } else { "yaml" };
        let path = PathBuf::from(format!("{name}.openapi.{extension}"));
        if let Some(document) = document {
            self.documents.insert(path.clone(), document);
        } else {
            self.notes.push(format!(
                "save the OpenAPI document of `{name}` as `{}`",
                path.display()
            ));
        }
        path
    }
}
