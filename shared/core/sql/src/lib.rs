//! Decides whether SQL only reads. The database is unknown, so anything doubtful is not a read. Replay repeats these
//! decisions, so a change to them needs a new rules version.
//!
//! * `text`: rejects what databases split into tokens in different ways
//! * `functions`: the functions without side effects
//! * `fields`: rejects a call that is written like a column

mod fields;
mod functions;
mod text;

use std::ops::ControlFlow;

use sqlparser::{
    ast::{Expr, Query, Statement, TableFactor, Visit as _, Visitor},
    dialect::{Dialect, MsSqlDialect, MySqlDialect, PostgreSqlDialect, SQLiteDialect},
    parser::Parser,
};

/// A longer text is classified by its first word.
const SEARCH_BYTES_MAX: usize = 1024;

const FIRST_WORDS: &str = "select with insert update delete merge replace create alter drop truncate grant revoke call \
                           exec execute begin copy pragma attach";

/// Returns whether the text is one statement that only reads, in every dialect that can parse it.
pub fn is_read(sql: &str) -> bool {
    if !text::is_plain(sql) {
        return false;
    }
    let mut parsed = parse(sql).peekable();
    parsed.peek().is_some()
        && parsed.all(|statements| match statements.as_slice() {
            [only] => only.visit(&mut OnlyReads).is_continue() && fields::are_columns(only),
            _ => false,
        })
}

/// Returns whether a text is more likely a statement than a search term.
pub fn is_statement(text: &str) -> bool {
    if text.len() <= SEARCH_BYTES_MAX {
        return parse(text).any(|it| !it.is_empty());
    }
    let text = text.trim_start();
    let first = text.split(|it: char| !it.is_ascii_alphabetic()).next();
    let is_first = |word: &str| first.is_some_and(|it| it.eq_ignore_ascii_case(word));
    ["--", "/*", ";"].iter().any(|it| text.starts_with(it)) || FIRST_WORDS.split(' ').any(is_first)
}

/// Returns the statements, for each dialect that can parse them. The text must be plain or short, which bounds their depth.
fn parse(sql: &str) -> impl Iterator<Item = Vec<Statement>> {
    let dialects: [&dyn Dialect; 4] = [
        &PostgreSqlDialect {},
        &MySqlDialect {},
        &SQLiteDialect {},
        &MsSqlDialect {},
    ];
    dialects
        .into_iter()
        .filter_map(|it| Parser::parse_sql(it, sql).ok())
}

struct OnlyReads;

impl Visitor for OnlyReads {
    type Break = ();

    fn pre_visit_statement(&mut self, statement: &Statement) -> ControlFlow<()> {
        require(matches!(
            statement,
            Statement::Query(_)
                | Statement::Explain { .. }
                | Statement::ExplainTable { .. }
                | Statement::ShowColumns { .. }
                | Statement::ShowDatabases { .. }
                | Statement::ShowSchemas { .. }
                | Statement::ShowTables { .. }
                | Statement::ShowViews { .. }
        ))
    }

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        require(query.locks.is_empty())
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "any other source is not known to be a read"
    )]
    fn pre_visit_table_factor(&mut self, source: &TableFactor) -> ControlFlow<()> {
        require(match source {
            TableFactor::Table {
                name,
                args: Some(_),
                ..
            }
            | TableFactor::Function { name, .. } => functions::is_pure(name),
            TableFactor::Table { with_hints, .. } => with_hints
                .iter()
                .all(|it| it.to_string().eq_ignore_ascii_case("nolock")),
            TableFactor::Derived { .. }
            | TableFactor::NestedJoin { .. }
            | TableFactor::UNNEST { .. } => true,
            _ => false,
        })
    }

    fn pre_visit_expr(&mut self, expression: &Expr) -> ControlFlow<()> {
        let Expr::Function(function) = expression else {
            return ControlFlow::Continue(());
        };
        require(functions::is_pure(&function.name))
    }
}

const fn require(holds: bool) -> ControlFlow<()> {
    if holds {
        ControlFlow::Continue(())
    } else {
        ControlFlow::Break(())
    }
}
