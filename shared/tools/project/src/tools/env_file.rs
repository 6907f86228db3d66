//! The variables in a tool's `envFile`. As in VS Code and Cursor, a value is never expanded.

use std::{collections::BTreeMap, path::PathBuf};

use bridge::file::{HeldSecret, Setting};
use client::input::read_normalized;

use super::Entry;
use crate::{source::Problem, variables};

impl Entry<'_> {
    pub(crate) fn env_file(&self) -> Result<Option<PathBuf>, Problem> {
        let path = self
            .tool
            .env_file
            .as_ref()
            .map(|it| variables::expand(it, self.root));
        let path = path
            .transpose()
            .map_err(|error| self.problem("envFile", error))?;
        Ok(path.map(|it| self.root.join(it).components().collect()))
    }

    /// A secret is masked in results.
    pub(super) fn file_variables(&self) -> Result<BTreeMap<String, Setting>, Problem> {
        let Some(path) = self.env_file()? else {
            return Ok(BTreeMap::new());
        };
        if !self.tool.personal.is_off() {
            return Err(self.problem(
                "envFile",
                "`envFile` does not apply to personal accounts: list its variables under `env`",
            ));
        }
        let text = read_normalized(&path).map_err(|failure| self.problem("envFile", failure))?;
        let variables = parse(&text).map_err(|line| {
            self.problem(
                "envFile",
                format!("line {line} of `{}` has an unclosed quote", path.display()),
            )
        })?;
        let setting = |(name, value): (String, String)| {
            let setting = if variables::is_secret(&name, &value) {
                let prefix = String::new();
                Setting::Held(HeldSecret { value, prefix })
            } else {
                Setting::Text(value)
            };
            (name, setting)
        };
        Ok(variables.into_iter().map(setting).collect())
    }
}

/// Skips the lines that assign nothing. The error is a line number, because the line may contain a secret.
fn parse(text: &str) -> Result<BTreeMap<String, String>, usize> {
    let mut variables = BTreeMap::new();
    let mut lines = text.lines().zip(1_usize..);
    while let Some((line, number)) = lines.next() {
        let line = line.trim_start();
        let line = line.strip_prefix("export ").unwrap_or(line);
        let Some((name, value)) = line.split_once('=').filter(|it| !it.0.starts_with('#')) else {
            continue;
        };
        let value = value.trim_start();
        let value = match value.chars().next().filter(|it| "\"'`".contains(*it)) {
            None => value
                .split('#')
                .next()
                .unwrap_or_default()
                .trim_end()
                .to_owned(),
            Some(quote) => {
                let mut rest = value.strip_prefix(quote).unwrap_or(value).to_owned();
                loop {
                    if let Some(quoted) = unquote(&rest, quote) {
                        break quoted;
                    }
                    rest.extend(["\n", lines.next().ok_or(number)?.0]);
                }
            }
        };
        variables.insert(name.trim_end().to_owned(), value);
    }
    Ok(variables)
}

/// Returns the text before the closing quote. Only double quotes allow escapes.
fn unquote(text: &str, quote: char) -> Option<String> {
    let mut value = String::new();
    let mut characters = text.chars();
    loop {
        match characters.next()? {
            it if it == quote => return Some(value),
            '\\' if quote == '"' => match characters.next()? {
                'n' => value.push('\n'),
                'r' => value.push('\r'),
                it @ ('"' | '\\') => value.push(it),
                it => value.extend(['\\', it]),
            },
            it => value.push(it),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn values_are_read_literally() {
        let text = "# A=1\n\nexport B = pa$word # note\nC='a # b'\nD=\"x\\n\\\"y\\d\"\nE=\"one\ntwo\"\nF=\nG=a=b";
        let variables: Vec<_> = parse(text).unwrap().into_iter().collect();
        let expected = [
            ("B", "pa$word"),
            ("C", "a # b"),
            ("D", "x\n\"y\\d"),
            ("E", "one\ntwo"),
            ("F", ""),
            ("G", "a=b"),
        ];
        assert_eq!(
            variables,
            expected.map(|it| (it.0.to_owned(), it.1.to_owned()))
        );
        assert_eq!(parse("A=1\nB='open\nC=3"), Err(2));
    }
}
