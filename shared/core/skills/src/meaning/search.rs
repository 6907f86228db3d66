//! Lists the inputs of a schema, each with its meaning.

use contracts::pointer::join;
use serde_json::Value;

use super::Meaning;
use crate::shape::Shape;

/// Limits on the search, because schemas can be recursive.
pub const DEPTH_MAX: usize = 6;

const VISITS_MAX: usize = 4096;

/// A string, a number or a list of them, or an object whose fields are not inspected.
pub struct Input {
    pub pointer: String,
    pub meaning: Meaning,
}

/// Returns `None` if there are too many inputs to inspect.
pub fn inputs_to_depth(schema: &Value, depth: usize) -> Option<Vec<Input>> {
    let mut search = Search::default();
    search.visit_fields(&Shape::of(schema), "", "", depth);
    (search.visits <= VISITS_MAX).then_some(search.found)
}

#[derive(Default)]
struct Search {
    found: Vec<Input>,
    visits: usize,
}

impl Search {
    fn visit_fields(&mut self, object: &Shape<'_>, at: &str, parent: &str, depth: usize) {
        for (name, field) in object.fields() {
            self.visits += 1;
            if self.visits > VISITS_MAX {
                return;
            }
            let pointer = join(at, name);
            let (value, lists) = field.innermost_items();
            let is_map = value.entries().is_some();
            // A value that can also be a string is marked itself. As an object, it then has an unknown origin.
            let is_object = !value.fields().is_empty() && !value.types().contains(&"string");
            if is_object && !is_map && depth > 1 {
                self.visit_fields(&value, &(pointer + &"/*".repeat(lists)), name, depth - 1);
            } else {
                let meaning = Meaning::of(parent, name, &field);
                self.found.push(Input { pointer, meaning });
            }
        }
    }
}
