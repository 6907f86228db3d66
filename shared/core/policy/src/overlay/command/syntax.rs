//! Splits a script into commands and words with tree-sitter's Bash grammar.
//!
//! That grammar is made for editors, and accepts some text that Bash reads differently. The result is therefore
//! complete only if each word is one literal word, and nothing but spaces lies between the tokens.

use contracts::truncate;
use tree_sitter::{Node, Parser};

use super::{Script, word};

const INVALID: &str = "it is not valid shell syntax";
const UNSUPPORTED: &str = "it uses shell syntax other than commands, pipes, lists and subshells";

/// Redirections that cannot read or change a file.
const HARMLESS_REDIRECTIONS: [&str; 8] = [
    "2>&1",
    "1>&2",
    ">&2",
    ">/dev/null",
    "1>/dev/null",
    "2>/dev/null",
    "&>/dev/null",
    "</dev/null",
];

/// How much of a word is kept if it is not literal.
const EXPANSION_CHARS_MAX: usize = 64;

pub(super) fn parse(text: &str) -> Script {
    let mut walk = Walk {
        text,
        script: Script::default(),
        end: 0,
        follows_word: false,
    };
    if text.contains(|c: char| c.is_control() && !matches!(c, '\n' | '\t')) {
        walk.script
            .mark_incomplete("it contains a control character");
    }
    let mut parser = Parser::new();
    let language = parser.set_language(&tree_sitter_bash::LANGUAGE.into());
    let Some(tree) = language.ok().and_then(|()| parser.parse(text, None)) else {
        walk.script.mark_incomplete(INVALID);
        return walk.script;
    };
    if tree.root_node().has_error() {
        walk.script.mark_incomplete(INVALID);
    }
    // An explicit stack, because a script can nest deeply.
    let mut rest = vec![tree.root_node()];
    while let Some(node) = rest.pop() {
        rest.extend(walk.visit(node).into_iter().rev());
    }
    walk.check_gap(text.len(), false);
    walk.script
}

struct Walk<'a> {
    text: &'a str,
    script: Script,
    /// Where the previous token ends.
    end: usize,
    follows_word: bool,
}

fn children(node: Node<'_>) -> Vec<Node<'_>> {
    node.children(&mut node.walk()).collect()
}

impl Walk<'_> {
    /// Checks a node, and returns the nodes in it that may contain further commands.
    fn visit<'t>(&mut self, node: Node<'t>) -> Vec<Node<'t>> {
        match node.kind() {
            "program" | "list" | "pipeline" | "subshell" | "redirected_statement" => {}
            "&&" | "||" | "|" | "|&" | ";" | "&" | "(" | ")" => self.add_token(node, false),
            "comment" => self.add_token(node, true),
            "command" => return self.visit_command(node),
            "file_redirect" => {
                let text = self.source(node).replace("> /", ">/").replace("< /", "</");
                if HARMLESS_REDIRECTIONS.contains(&text.as_str()) {
                    self.add_token(node, true);
                    return Vec::new();
                }
                self.script
                    .mark_incomplete("it redirects to or from a file");
            }
            "variable_assignment" | "variable_assignments" | "declaration_command" => {
                self.script.mark_incomplete("it sets a variable");
            }
            _ => self.script.mark_incomplete(UNSUPPORTED),
        }
        children(node)
    }

    fn visit_command<'t>(&mut self, node: Node<'t>) -> Vec<Node<'t>> {
        let mut words = Vec::new();
        let mut nested = Vec::new();
        for child in children(node) {
            if matches!(
                child.kind(),
                "file_redirect" | "herestring_redirect" | "variable_assignment"
            ) {
                nested.extend(self.visit(child));
                continue;
            }
            let source = self.source(child);
            if let Some(literal) = word::literal(source) {
                words.push(literal);
            } else {
                words.push(truncate::chars(source, EXPANSION_CHARS_MAX));
                self.script
                    .mark_incomplete("it contains a variable, a substitution or a brace expansion");
                nested.extend(children(child));
            }
            if child.start_byte() > node.start_byte() && self.gap(child.start_byte()).contains('\n')
            {
                self.script.mark_incomplete(UNSUPPORTED);
            }
            self.add_token(child, true);
        }
        if words.first().is_some_and(|it| word::is_special_program(it)) {
            self.script.mark_incomplete(UNSUPPORTED);
        }
        self.script.commands.push(words);
        nested
    }

    fn add_token(&mut self, node: Node<'_>, is_word: bool) {
        self.check_gap(node.start_byte(), is_word);
        self.end = node.end_byte();
        self.follows_word = is_word;
    }

    /// Checks the text before the token at `start`. Two words without a space between them are one word to Bash.
    fn check_gap(&mut self, start: usize, is_word: bool) {
        let gap = self.gap(start);
        let is_joined = gap.is_empty() && is_word && self.follows_word;
        if is_joined || gap.contains(|c| !matches!(c, ' ' | '\t' | '\n')) {
            self.script.mark_incomplete(UNSUPPORTED);
        }
    }

    /// Returns the text between the previous token and `start`, without line continuations.
    fn gap(&self, start: usize) -> String {
        self.text
            .get(self.end..start)
            .unwrap_or_default()
            .replace("\\\n", "")
    }

    fn source(&self, node: Node<'_>) -> &str {
        self.text.get(node.byte_range()).unwrap_or_default()
    }
}
