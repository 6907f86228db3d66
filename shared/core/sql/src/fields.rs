//! PostgreSQL reads `value.name` as the call `name(value)` if the value has no such field. With a table's row, no built-in
//! function has an effect. With a number or a string, many do.

use std::{collections::BTreeSet, ops::ControlFlow};

use sqlparser::ast::{AccessExpr, Expr, Ident, Statement, TableFactor, Visit as _, Visitor};

use crate::require;

/// The columns of the built-in table functions.
const COLUMNS: &str =
    "key value type atom id parent fullkey ordinality cid name notnull dflt_value pk";

/// Returns whether each name after a dot is a column.
pub(crate) fn are_columns(statement: &Statement) -> bool {
    let mut names = Names::default();
    statement.visit(&mut names).is_continue()
        && names.fields.iter().all(|(source, field)| {
            let mut functions = names.functions.iter().filter(|it| it.0 == *source);
            COLUMNS.split(' ').any(|it| it == lowercase(field))
                || functions.all(|it| it.1.contains(field))
        })
}

#[derive(Default)]
struct Names {
    /// The name of each source that is a function, and the columns that its alias declares.
    functions: Vec<(String, Vec<Ident>)>,
    /// Each source and field that are written as `source.field`.
    fields: BTreeSet<(String, Ident)>,
}

impl Names {
    fn add_field(&mut self, parts: &[&Ident]) -> ControlFlow<()> {
        let [.., source, field] = parts else {
            return ControlFlow::Continue(());
        };
        self.fields.insert((lowercase(source), (*field).clone()));
        // What looks like a table can be a function too, such as `user`.
        require(!lowercase(field).starts_with("pg_"))
    }
}

impl Visitor for Names {
    type Break = ();

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other sources of a read have rows"
    )]
    fn pre_visit_table_factor(&mut self, source: &TableFactor) -> ControlFlow<()> {
        let (own, alias) = match source {
            TableFactor::Table {
                name,
                alias,
                args: Some(_),
                ..
            }
            | TableFactor::Function { name, alias, .. } => {
                let last = name.0.last().and_then(|it| it.as_ident());
                (last.map(lowercase).unwrap_or_default(), alias)
            }
            TableFactor::UNNEST { alias, .. } => ("unnest".to_owned(), alias),
            _ => return ControlFlow::Continue(()),
        };
        let name = alias.as_ref().map_or(own, |it| lowercase(&it.name));
        let columns = alias.iter().flat_map(|it| &it.columns);
        self.functions
            .push((name, columns.map(|it| it.name.clone()).collect()));
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expression: &Expr) -> ControlFlow<()> {
        if let Expr::CompoundIdentifier(parts) = expression {
            return self.add_field(&Vec::from_iter(parts));
        }
        let Expr::CompoundFieldAccess { root, access_chain } = expression else {
            return ControlFlow::Continue(());
        };
        // Only subscripts can follow a column or another value, as in `t.tags[1]`.
        let mut parts = Vec::new();
        let mut rest = access_chain.as_slice();
        if let Expr::Identifier(first) = &**root {
            parts.push(first);
            while let [AccessExpr::Dot(Expr::Identifier(next)), after @ ..] = rest {
                parts.push(next);
                rest = after;
            }
        }
        require(rest.iter().all(|it| matches!(it, AccessExpr::Subscript(_))))?;
        self.add_field(&parts)
    }
}

/// PostgreSQL also ignores what follows a name's first 63 bytes.
fn lowercase(name: &Ident) -> String {
    let (significant, _) = name.value.split_at(name.value.floor_char_boundary(63));
    significant.to_lowercase()
}
