//! Turns the tools that were connected in the console into entries of a project file.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use bridge::{connected::exported::Exported, store::Store};
use client::{api::Api, failure::Failure};
use contracts::{
    ids::SkillKey, registry::routing::CONNECTIONS, shared_state::CREDENTIALS_KEY_VARIABLE,
};
use serde::Deserialize;

use super::Export;
use crate::{
    clients::conversion::Converter,
    file::{Text, Tool},
    variables::{has_reference, is_secret},
    workspace::Workspace,
};

pub struct Connected {
    pub name: SkillKey,
    exported: Exported,
}

/// The connections to export.
#[derive(Default)]
pub struct Connections {
    pub all: Vec<Connected>,
    /// Why others are omitted.
    pub notes: Vec<String>,
}

impl Connections {
    pub async fn fetch(api: &Api, workspace: &Workspace) -> Result<Self, Failure> {
        #[derive(Deserialize)]
        struct List {
            items: Vec<Item>,
        }
        #[derive(Deserialize)]
        struct Item {
            name: SkillKey,
        }
        let mut found = Self::default();
        let list: Option<List> =
            found.if_available(api.get(CONNECTIONS).await, "any tool from the console")?;
        for Item { name } in list.into_iter().flat_map(|it| it.items) {
            if workspace.actions.iter().all(|it| it.skill_key != name) {
                found
                    .notes
                    .push(format!("`{name}` is omitted, because it is disabled"));
                continue;
            }
            let exported = api.get(&format!("{CONNECTIONS}/{name}")).await;
            let exported = found.if_available(exported, &format!("`{name}`"))?;
            found
                .all
                .extend(exported.map(|exported| Connected { name, exported }));
        }
        Ok(found)
    }

    fn if_available<T>(
        &mut self,
        result: Result<T, Failure>,
        what: &str,
    ) -> Result<Option<T>, Failure> {
        let cause = match &result {
            Err(failure) if failure.status() == Some(502) => "the gateway is unreachable",
            Err(failure) if failure.status() == Some(403) => "you lack a grant for tools",
            // The installation hosts no connections, or has lost this one. The export names every tool that it omits.
            Err(failure) if failure.lacks_gateway() => return Ok(None),
            Ok(_) | Err(_) => return result.map(Some),
        };
        self.notes
            .push(format!("{what} is omitted, because {cause}"));
        Ok(None)
    }
}

impl Export {
    pub(super) fn add_connection(
        &mut self,
        Connected { name, exported }: Connected,
        root: &Path,
    ) -> Result<(), Failure> {
        let key = Store::from_environment().key();
        let opened = key.map(|it| exported.open(&it)).transpose();
        let opened = opened.map_err(anyhow::Error::new)?.flatten();
        let target = opened.as_ref().unwrap_or(&exported.redacted);
        let mut converter = Converter {
            key: &name,
            root,
            secrets: BTreeMap::new(),
            notes: Vec::new(),
        };
        // The console takes an address literally, and so does a file.
        let url = if target.url.is_empty() {
            self.variable(&name, "URL", "address")
        } else if exported.redacted.url.is_empty()
            || has_reference(&target.url)
            || is_secret("url", &target.url)
        {
            converter.secret("url", &target.url)
        } else {
            target.url.clone()
        };
        let mut tool = Tool {
            url: Some(url),
            private: target.is_private,
            ..Tool::default()
        };
        if let Some(credential) = &target.credential {
            let reference = if credential.secret.is_empty() {
                self.variable(&name, "TOKEN", "token")
            } else {
                converter.secret(&credential.header, &credential.secret)
            };
            let text = Text::String(format!("{}{reference}", credential.prefix));
            tool.headers.insert(credential.header.clone(), text);
        }
        self.secrets.extend(converter.secrets);
        self.notes.extend(converter.notes);
        if exported.is_api {
            tool.openapi = Some(self.add_document(&name, exported.document()));
        }
        self.file.tools.insert(name, tool);
        Ok(())
    }

    /// Returns a reference to a variable that stands for a withheld secret.
    fn variable(&mut self, name: &SkillKey, suffix: &str, what: &str) -> String {
        let variable = format!(
            "{}_{suffix}",
            name.as_str().to_uppercase().replace('-', "_")
        );
        self.notes.push(format!(
            "set `{variable}` to the {what} of `{name}`: to export it, `{CREDENTIALS_KEY_VARIABLE}` must name the gateway's credentials key"
        ));
        format!("${{{variable}}}")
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
            self.is_incomplete = true;
            self.notes.push(format!(
                "save the OpenAPI document of `{name}` as `{}`",
                path.display()
            ));
        }
        path
    }
}
