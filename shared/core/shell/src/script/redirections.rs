//! Redirections and here-documents.

use super::{Syntax, unknown};
use crate::{
    Classifier,
    effect::{Effect, Part},
    site::{Access, normalize},
};

/// Where a command reads and writes.
#[derive(Default)]
struct Streams<'t> {
    input: Option<String>,
    /// The files that receive standard output, and whether it is appended.
    outputs: Vec<(String, bool)>,
    /// The words after a redirection's target, which belong to the command.
    arguments: Vec<String>,
    /// The rest of a here-document's first line, which the grammar puts inside it.
    continuations: Vec<Syntax<'t>>,
}

impl Classifier<'_> {
    pub(super) fn redirected(&mut self, syntax: Syntax<'_>, input: Option<&str>) -> String {
        let mut redirections = syntax.named_children();
        redirections.retain(|it| it.is_redirection());
        match syntax.field("body") {
            Some(body) => self.with_redirections(body, &redirections, input),
            None => self.redirected_output(&redirections, input, |_, _, _| String::new()),
        }
    }

    pub(super) fn with_redirections(
        &mut self,
        body: Syntax<'_>,
        redirections: &[Syntax<'_>],
        input: Option<&str>,
    ) -> String {
        if redirections.is_empty() {
            return self.statement(body, input);
        }
        self.nested(|this| match body.kind() {
            "command" => this.simple_command(body, redirections, input),
            "list" => this.list(body, redirections, input),
            "pipeline" => this.pipeline(body, redirections, input),
            _ => this.redirected_output(redirections, input, |this, arguments, input| {
                if !arguments.is_empty() {
                    this.misread(body.text());
                }
                this.statement(body, input)
            }),
        })
    }

    /// Runs a command with further arguments and its input, and returns the output that is not redirected.
    pub(super) fn redirected_output(
        &mut self,
        redirections: &[Syntax<'_>],
        input: Option<&str>,
        run: impl FnOnce(&mut Self, Vec<String>, Option<&str>) -> String,
    ) -> String {
        let mut streams = Streams::default();
        for redirection in redirections {
            self.redirect(*redirection, &mut streams);
        }
        let mut output = run(self, streams.arguments, streams.input.as_deref().or(input));
        for (file, is_appended) in &streams.outputs {
            self.remember_file(file, &output, *is_appended);
        }
        if !streams.outputs.is_empty() {
            output.clear();
        }
        for rest in streams.continuations {
            output = if rest.kind() == "pipeline" && rest.text().starts_with('|') {
                self.statement(rest, Some(&output))
            } else {
                self.state.end_statement();
                self.conditionally(|this| this.statement(rest, input))
            };
        }
        output
    }

    fn redirect<'t>(&mut self, syntax: Syntax<'t>, streams: &mut Streams<'t>) {
        match syntax.kind() {
            "file_redirect" => self.redirect_file(syntax, streams),
            "heredoc_redirect" => self.here_document(syntax, streams),
            _ => {
                let mut words = syntax.named_children();
                words.retain(|it| it.kind() != "file_descriptor");
                streams.input = Some(self.expand_all(&words).join(" "));
            }
        }
    }

    fn redirect_file(&mut self, syntax: Syntax<'_>, streams: &mut Streams<'_>) {
        let children = syntax.children();
        let operator = children.iter().find(|it| !it.node.is_named());
        let operator = operator.map(|it| it.text()).unwrap_or_default();
        let destinations = syntax.fields("destination");
        let mut words = self.expand_all(&destinations).into_iter();
        let target = if operator.ends_with('-') {
            None
        } else {
            words.next()
        };
        streams.arguments.extend(words);
        let Some(target) = target else {
            return;
        };
        let is_descriptor =
            operator.ends_with('&') && (target == "-" || target.parse::<u32>().is_ok());
        if is_descriptor {
            return;
        }
        if target.starts_with("/dev/tcp/") || target.starts_with("/dev/udp/") {
            return self.add(Part::new(Effect::Opaque, syntax.text()));
        }
        if operator.starts_with('<') {
            self.access(&target, Access::Read);
            streams.input = Some(self.content(&target).unwrap_or_else(unknown));
            return;
        }
        let is_appended = operator.ends_with(">>");
        self.access(
            &target,
            if is_appended {
                Access::Write
            } else {
                Access::Overwrite
            },
        );
        if syntax.field("descriptor").is_none_or(|it| it.text() == "1") {
            streams.outputs.push((target, is_appended));
        }
    }

    fn here_document<'t>(&mut self, syntax: Syntax<'t>, streams: &mut Streams<'t>) {
        let mut is_quoted = false;
        streams.input = Some(String::new());
        let arguments = syntax.fields("argument");
        streams.arguments.extend(self.expand_all(&arguments));
        for child in syntax.named_children() {
            match child.kind() {
                "heredoc_start" => is_quoted = child.text().contains(['\'', '"', '\\']),
                "heredoc_body" if is_quoted => streams.input = Some(child.text().to_owned()),
                "heredoc_body" => streams.input = Some(self.expand_document(child)),
                "heredoc_end" | "file_descriptor" => {}
                _ if child.is_redirection() => self.redirect(child, streams),
                _ if arguments.iter().any(|it| it.node == child.node) => {}
                _ => streams.continuations.push(child),
            }
        }
    }

    /// Keeps the content of a file, in case the script runs it.
    pub(crate) fn remember_file(&mut self, file: &str, content: &str, is_appended: bool) {
        let earlier = self.content(file);
        if content.trim().is_empty() && !is_appended && earlier.is_none() {
            self.empty_file(file);
        }
        let earlier = if is_appended {
            earlier.unwrap_or_default()
        } else {
            String::new()
        };
        if self.spend(earlier.len() + content.len()) {
            for path in self.resolve(file) {
                self.created
                    .insert(normalize(&path), format!("{earlier}\n{content}"));
            }
        }
    }

    /// Emptying a file is the same as deleting it, and is never a step of editing it.
    fn empty_file(&mut self, file: &str) {
        let paths = self.resolve(file);
        if paths
            .iter()
            .any(|it| self.site.is_in_project(self.knowledge, it))
        {
            self.access(file, Access::Purge);
        }
    }

    /// Returns the content of a file that the script has written.
    pub(crate) fn content(&self, file: &str) -> Option<String> {
        if file == "/dev/null" {
            return Some(String::new());
        }
        let paths = self.resolve(file);
        let mut contents = paths
            .iter()
            .filter_map(|it| self.created.get(&normalize(it)));
        contents.next().cloned()
    }
}
