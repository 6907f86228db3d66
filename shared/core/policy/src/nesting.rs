//! Measures the nesting depth of a policy or schema before Cedar parses it. Cedar's parser, validator and evaluator
//! are recursive, so unbounded input would crash the process with a stack overflow, and would do so again on every
//! redelivery of the event.

/// Maximum depth of a statement: nested brackets plus the number of `if`s.
const DEPTH_MAX: usize = 64;

/// Maximum number of operator characters in a statement, such as `.` and `+`, each of which may add a level to
/// Cedar's syntax tree. The limit is an order of magnitude above the largest statement that a person can review.
const OPERATORS_MAX: usize = 1_500;

/// Maximum number of declarations in a schema. Each declaration may reference or be nested in the next, so their
/// number bounds Cedar's recursion depth.
const DECLARATIONS_MAX: usize = 500;

/// The reason why a source text is too complex to pass to Cedar.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ComplexityError {
    #[error("a statement nests more than {DEPTH_MAX} brackets or `if`s; split it")]
    Depth,
    #[error("a statement has more than {OPERATORS_MAX} operators and brackets; split it")]
    Operators,
    #[error("there are more than {DECLARATIONS_MAX} declarations")]
    Declarations,
}

/// Size statistics for a source text. Counting stops at the first statement that nests too deeply.
#[derive(Debug, Clone, Copy, Default)]
pub struct Size {
    pub statements: usize,
    /// The operator characters in all statements, counted as for [`OPERATORS_MAX`].
    pub operators: usize,
    pub commas: usize,
    /// The length of the longest string literal, in bytes.
    pub longest_string: usize,
}

/// Checks the nesting depth of each policy. Unlike schema declarations, policies cannot reference each other, so
/// their number is not limited here.
pub fn check_policies(text: &str) -> Result<(), ComplexityError> {
    measure(text, &POLICY, &mut Size::default())
}

pub fn check_schema(text: &str) -> Result<(), ComplexityError> {
    let mut size = Size::default();
    measure(text, &SCHEMA, &mut size)?;
    if size.statements > DECLARATIONS_MAX {
        return Err(ComplexityError::Declarations);
    }
    Ok(())
}

pub fn size_of_policies(text: &str) -> Size {
    measure_size(text, &POLICY)
}

pub fn size_of_schema(text: &str) -> Size {
    measure_size(text, &SCHEMA)
}

fn measure_size(text: &str, brackets: &Brackets) -> Size {
    let mut size = Size::default();
    // Ignore the error: Cedar never parses text that nests too deeply, so the size of the remaining text does not
    // matter.
    let _ = measure(text, brackets, &mut size);
    size
}

/// The opening brackets and the closing brackets.
type Brackets = (&'static [char], &'static [char]);

const POLICY: Brackets = (&['(', '[', '{'], &[')', ']', '}']);
const SCHEMA: Brackets = (&['(', '[', '{', '<'], &[')', ']', '}', '>']);

/// Checks that no statement nests too deeply, and adds the counts for the scanned text to `size`.
fn measure(
    text: &str,
    (opening, closing): &Brackets,
    size: &mut Size,
) -> Result<(), ComplexityError> {
    let mut depth = 0_usize;
    let mut ifs = 0;
    let mut operators = 0;
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        let word = rest
            .find(|c: char| !c.is_alphanumeric() && c != '_')
            .unwrap_or(rest.len());
        let length = match c {
            '"' => string_literal_len(rest),
            '/' if rest.starts_with("//") => rest.find(['\n', '\r']).unwrap_or(rest.len()),
            _ => word.max(c.len_utf8()),
        };
        let (token, after) = rest.split_at_checked(length).unwrap_or((rest, ""));
        rest = after;
        match c {
            ';' => {
                ifs = 0;
                operators = 0;
                size.statements += 1;
            }
            ',' => size.commas += 1,
            '"' => size.longest_string = size.longest_string.max(length),
            _ if opening.contains(&c) => depth += 1,
            _ if closing.contains(&c) => depth = depth.saturating_sub(1),
            _ if token == "if" => ifs += 1,
            _ => {}
        }
        let is_operator =
            c.is_ascii_punctuation() && !matches!(c, '"' | '/' | ',' | ':' | ';' | '_');
        operators += usize::from(is_operator);
        size.operators += usize::from(is_operator);
        if depth + ifs > DEPTH_MAX {
            return Err(ComplexityError::Depth);
        }
        if operators > OPERATORS_MAX {
            return Err(ComplexityError::Operators);
        }
    }
    Ok(())
}

/// Returns the length of the string literal at the start of `text`, including its quotes.
fn string_literal_len(text: &str) -> usize {
    let mut is_escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => return at + 1,
            _ => {}
        }
    }
    text.len()
}
