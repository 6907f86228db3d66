//! Follows the statements of a script. Each returns what it prints, as far as that is known.
//!
//! * `words`: expansions
//! * `redirections`: redirections and here-documents
//!
//! tree-sitter's grammar is made for editors, and accepts some text that Bash reads differently. Such text, and
//! everything that the grammar rejects, has an unknown effect.

mod redirections;
mod words;

use tree_sitter::{Node, Parser};

use crate::{
    Classifier, UNKNOWN,
    effect::{Effect, Part},
    knowledge::Language,
};

/// The size of the largest script that is parsed.
const SCRIPT_BYTES_MAX: usize = 512 * 1024;

/// A node, and the script that it belongs to.
#[derive(Clone, Copy)]
struct Syntax<'t> {
    node: Node<'t>,
    script: &'t str,
}

impl<'t> Syntax<'t> {
    fn kind(self) -> &'t str {
        self.node.kind()
    }

    fn text(self) -> &'t str {
        self.between(self.node.start_byte(), self.node.end_byte())
    }

    fn between(self, start: usize, end: usize) -> &'t str {
        self.script.get(start..end).unwrap_or_default()
    }

    fn children(self) -> Vec<Self> {
        let mut cursor = self.node.walk();
        let children = self.node.children(&mut cursor);
        children.map(|node| Self { node, ..self }).collect()
    }

    fn named_children(self) -> Vec<Self> {
        let mut children = self.children();
        children.retain(|it| it.node.is_named());
        children
    }

    fn field(self, name: &str) -> Option<Self> {
        self.fields(name).first().copied()
    }

    fn fields(self, name: &str) -> Vec<Self> {
        let mut cursor = self.node.walk();
        let children = self.node.children_by_field_name(name, &mut cursor);
        children.map(|node| Self { node, ..self }).collect()
    }

    fn is_redirection(self) -> bool {
        self.kind().ends_with("_redirect")
    }
}

fn unknown() -> String {
    UNKNOWN.to_string()
}

impl Classifier<'_> {
    pub(crate) fn run_script(&mut self, script: &str, input: Option<&str>) -> String {
        if script.len() > SCRIPT_BYTES_MAX {
            self.add(Part::new(Effect::Opaque, "a script of more than 512 KiB"));
            return unknown();
        }
        let mut parser = Parser::new();
        let language = parser.set_language(&tree_sitter_bash::LANGUAGE.into());
        let is_allowed = language.is_ok() && self.spend(script.len());
        let Some(tree) = is_allowed.then(|| parser.parse(script, None)).flatten() else {
            self.add(Part::new(Effect::Opaque, script));
            return unknown();
        };
        let node = tree.root_node();
        if node.has_error() {
            self.misread(script);
        }
        self.statement(Syntax { node, script }, input)
    }

    /// Adds text that the parser may read differently than Bash.
    fn misread(&mut self, text: &str) {
        let guess = self.guess(Language::Words, text).unwrap_or_default();
        self.add(Part::new(guess.max(Effect::Unknown), text));
    }

    fn statement(&mut self, syntax: Syntax<'_>, input: Option<&str>) -> String {
        self.nested(|this| match syntax.kind() {
            "command" => this.simple_command(syntax, &[], input),
            "redirected_statement" => this.redirected(syntax, input),
            "list" => this.list(syntax, &[], input),
            "pipeline" => this.pipeline(syntax, &[], input),
            "subshell" | "command_substitution" | "process_substitution" => {
                this.in_subshell(|this| this.sequence(syntax, input))
            }
            "variable_assignment" => this.assignment(syntax),
            "declaration_command" => this.declaration(syntax),
            "unset_command" => this.unset(syntax),
            "for_statement" => this.for_loop(syntax, input),
            "while_statement" | "c_style_for_statement" => this.conditionally(|this| {
                // The second pass sees what the first one changed.
                this.sequence(syntax, input);
                this.sequence(syntax, input);
                unknown()
            }),
            "if_statement" | "case_statement" => this.conditionally(|this| {
                this.sequence(syntax, input);
                unknown()
            }),
            "elif_clause" | "else_clause" | "case_item" => this.branch(syntax, input),
            "function_definition" => this.function(syntax),
            "comment" => this.comment(syntax),
            "file_redirect" => this.redirected_output(&[syntax], input, |_, _, _| unknown()),
            _ if words::is_word(syntax) => {
                this.expand(syntax);
                String::new()
            }
            _ => this.sequence(syntax, input),
        })
    }

    fn sequence(&mut self, syntax: Syntax<'_>, input: Option<&str>) -> String {
        let mut output = Vec::new();
        for child in syntax.named_children() {
            output.push(self.statement(child, input));
            self.state.end_statement();
        }
        output.retain(|it| !it.is_empty());
        output.join("\n")
    }

    /// Runs an alternative to the statements before it, whose assignments therefore do not hold.
    fn branch(&mut self, syntax: Syntax<'_>, input: Option<&str>) -> String {
        for name in self.state.doubtful.clone() {
            self.state.variables.insert(name, unknown());
        }
        self.sequence(syntax, input)
    }

    fn conditionally(&mut self, run: impl FnOnce(&mut Self) -> String) -> String {
        let was_conditional = std::mem::replace(&mut self.state.is_conditional, true);
        let output = run(self);
        self.state.is_conditional = was_conditional;
        output
    }

    /// The grammar attaches the redirections of a list's last command to the whole list.
    fn list(
        &mut self,
        syntax: Syntax<'_>,
        redirections: &[Syntax<'_>],
        input: Option<&str>,
    ) -> String {
        let mut operands = syntax.named_children();
        operands.retain(|it| it.kind() != "comment");
        let [left, right] = operands.as_slice() else {
            return self.sequence(syntax, input);
        };
        let first = self.statement(*left, input);
        let is_alternative = syntax.children().iter().any(|it| it.kind() == "||");
        if is_alternative && matches!(right.text().split(' ').next(), Some("exit" | "return")) {
            self.state.fallbacks.clear();
        } else if is_alternative {
            self.state.end_statement();
        }
        let second = self.conditionally(|this| this.with_redirections(*right, redirections, input));
        if first.is_empty() { second } else { unknown() }
    }

    fn pipeline(
        &mut self,
        syntax: Syntax<'_>,
        redirections: &[Syntax<'_>],
        input: Option<&str>,
    ) -> String {
        let mut stages = syntax.named_children();
        stages.retain(|it| it.kind() != "comment");
        let mut piped = input.map(str::to_owned);
        for (index, stage) in stages.iter().enumerate() {
            let own = if index + 1 == stages.len() {
                redirections
            } else {
                &[]
            };
            let run = |this: &mut Self| this.with_redirections(*stage, own, piped.as_deref());
            // The grammar can put a whole list into a stage, although Bash pipes only one of its commands.
            let is_command =
                stage.kind() != "list" && stage.field("body").is_none_or(|it| it.kind() != "list");
            piped = Some(if is_command {
                self.in_subshell(run)
            } else {
                run(self)
            });
        }
        piped.unwrap_or_default()
    }

    fn simple_command(
        &mut self,
        syntax: Syntax<'_>,
        outer: &[Syntax<'_>],
        input: Option<&str>,
    ) -> String {
        let mut redirections = Vec::new();
        let mut arguments = Vec::new();
        let mut settings = Vec::new();
        for child in syntax.children() {
            if child.is_redirection() {
                redirections.push(child);
            } else if child.kind() == "variable_assignment" {
                settings.push(child);
            } else {
                arguments.push(child);
            }
        }
        for pair in syntax.children().windows(2) {
            if let [one, next] = pair
                && syntax
                    .between(one.node.end_byte(), next.node.start_byte())
                    .replace("\\\n", "")
                    .contains(|it| it != ' ' && it != '\t')
            {
                self.misread(syntax.text());
            }
        }
        redirections.extend(outer);
        let mut words = self.expand_all(&arguments);
        self.redirected_output(&redirections, input, |this, more, input| {
            words.extend(more);
            // `IFS=: read` changes only how that line is split.
            if words.first().is_some_and(|it| it == "read") {
                settings
                    .retain(|it| !it.text().starts_with("IFS=") || it.text().contains(['(', '`']));
            }
            if settings.is_empty() {
                return this.run_command(&words, input);
            }
            let names = settings.iter().filter_map(|it| it.field("name"));
            let names: Vec<_> = names.map(Syntax::text).collect();
            let earlier = names
                .iter()
                .map(|it| this.state.variables.get(*it).cloned());
            let earlier: Vec<_> = earlier.collect();
            for setting in settings {
                this.assignment(setting);
            }
            let output = this.run_command(&words, input);
            for (name, earlier) in names.into_iter().zip(earlier) {
                match earlier {
                    Some(value) => this.state.variables.insert(name.to_owned(), value),
                    None => this.state.variables.remove(name),
                };
            }
            output
        })
    }

    fn assignment(&mut self, syntax: Syntax<'_>) -> String {
        let mut value = syntax
            .field("value")
            .map(|it| self.expand_unsplit(it))
            .unwrap_or_default();
        let Some(name) = syntax.field("name") else {
            return String::new();
        };
        let is_appended = syntax.children().iter().any(|it| it.kind() == "+=");
        if is_appended || name.kind() != "variable_name" {
            self.sequence(name, None);
            value = unknown();
        }
        self.set_variable(name.field("name").unwrap_or(name).text(), &value);
        String::new()
    }

    fn declaration(&mut self, syntax: Syntax<'_>) -> String {
        let children = syntax.named_children();
        if children.iter().all(|it| it.text().starts_with('-')) {
            return self.run_command(&["printenv".to_owned()], None);
        }
        for child in children {
            if child.kind() == "variable_assignment" {
                self.assignment(child);
            } else if let Some((name, value)) = self.expand_unsplit(child).split_once('=') {
                self.set_variable(name, value);
            }
        }
        String::new()
    }

    fn unset(&mut self, syntax: Syntax<'_>) -> String {
        for child in syntax.named_children() {
            let name = self.expand_unsplit(child);
            self.state.assign(&name, "");
        }
        String::new()
    }

    fn for_loop(&mut self, syntax: Syntax<'_>, input: Option<&str>) -> String {
        let mut values = self.expand_all(&syntax.fields("value"));
        if values.is_empty() {
            values.push(unknown());
        }
        let Some((variable, body)) = syntax.field("variable").zip(syntax.field("body")) else {
            return self.sequence(syntax, input);
        };
        let mut output = Vec::new();
        for value in values {
            self.set_variable(variable.text(), &value);
            output.push(self.conditionally(|this| this.statement(body, input)));
        }
        output.join("\n")
    }

    fn function(&mut self, syntax: Syntax<'_>) -> String {
        let name = syntax.field("name").map(Syntax::text).unwrap_or_default();
        let body = syntax.field("body").map(Syntax::text).unwrap_or_default();
        // A later call can use the function. It could also hide a program, or be defined only under a condition.
        if self.is_known_program(name) || self.state.is_conditional {
            self.add(Part::new(Effect::Unknown, syntax.text()));
        }
        for redirection in syntax.fields("redirect") {
            self.statement(redirection, None);
        }
        self.state
            .functions
            .insert(name.to_owned(), body.to_owned());
        String::new()
    }

    /// To Bash, `#` starts a comment only at the start of a word.
    fn comment(&mut self, syntax: Syntax<'_>) -> String {
        let before = syntax.between(0, syntax.node.start_byte());
        let is_escaped = before.ends_with("\\ ") || before.ends_with("\\\n");
        if is_escaped || before.ends_with(|it: char| !" \t\n;&|(".contains(it)) {
            self.misread(syntax.text());
        }
        String::new()
    }
}
