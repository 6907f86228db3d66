//! Converts the rows of a CSV or XLSX file to the items of a batch, by the JSON Schema of a tool's inputs or of a
//! playbook's list. Where a file has two readings, the preview reports a problem instead of guessing. Formulas are not
//! calculated.
//!
//! * `table`: reads the cells of a file
//! * `layout`: finds the sheet, the delimiter and the header
//! * `target`: the tool or playbook that receives the rows
//! * `field`: the fields of an item
//! * `name`: compares the names of columns and fields
//! * `mapping`: the source of each field
//! * `notation`: how each column writes numbers, dates and amounts
//! * `role`: distinguishes items from totals and notes
//! * `value`: converts one cell
//! * `item`: converts one row
//! * `report`: collects the rows into the preview

mod field;
mod item;
mod layout;
mod mapping;
mod name;
mod notation;
mod report;
mod role;
mod table;
mod target;
mod value;

use compiler::{draft::control::ITEMS_MAX, skills::Skills};
use contracts::{
    ids::WorkspaceId,
    operations::batch::{
        Choice, FILE_BYTES_MAX, PreviewInput, PreviewOutput, PreviewProblem, Setting,
    },
    size::INPUT_BYTES_MAX,
};

use self::{mapping::Mapping, target::Target};

/// A request that has no preview.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the file has no rows")]
    Empty,
    #[error("the file is larger than {} MiB: split it, or save only the list", FILE_BYTES_MAX >> 20)]
    TooLarge,
    #[error(
        "the workbook is too large when unpacked (the limit is {} MiB): save only the list, or save it as CSV",
        table::UNPACKED_BYTES_MAX >> 20
    )]
    TooLargeUnpacked,
    #[error("the file has more than {ITEMS_MAX} rows: split it into several batches")]
    TooManyRows,
    #[error(
        "the file has more than {} columns or {} cells: remove the columns that are not needed",
        table::COLUMNS_MAX,
        table::CELLS_MAX
    )]
    TooManyCells,
    #[error("the inputs of all rows exceed {} MiB: split the file", INPUT_BYTES_MAX >> 20)]
    InputsTooLarge,
    #[error("the file is {0}: save the list as XLSX or CSV")]
    OtherFormat(&'static str),
    #[error(
        "the workbook is damaged ({0}): open it in a spreadsheet application and save it again"
    )]
    Damaged(String),
    #[error("line {0} opens a quotation mark that is not closed: close or remove it")]
    UnclosedQuote(u32),
    /// An input other than the file is invalid.
    #[error("{message}")]
    Input {
        /// The name of the input.
        input: &'static str,
        message: String,
    },
}

impl Error {
    /// Returns the name of the invalid input.
    pub const fn input(&self) -> &'static str {
        if let Self::Input { input, .. } = self {
            input
        } else {
            "file"
        }
    }
}

/// Why a preview ends before any row is converted.
enum Stop {
    Invalid(Error),
    Unsettled(PreviewProblem),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Invalid(error)
    }
}

/// Previews the batch in `file`, which is the decoded content of `input.file`.
pub fn preview(
    file: &[u8],
    input: &PreviewInput,
    workspace: &WorkspaceId,
    skills: &dyn Skills,
) -> Result<PreviewOutput, Error> {
    let mut output = report::empty();
    match fill(&mut output, file, input, workspace, skills) {
        Ok(()) => {}
        Err(Stop::Unsettled(problem)) => output.problems.push(problem),
        Err(Stop::Invalid(error)) => return Err(error),
    }
    Ok(output)
}

fn fill(
    output: &mut PreviewOutput,
    file: &[u8],
    input: &PreviewInput,
    workspace: &WorkspaceId,
    skills: &dyn Skills,
) -> Result<(), Stop> {
    let target = Target::find(input, workspace, skills)?;
    let list = layout::find(file, input, &target.fields, output)?;
    let mapping = Mapping::of(&list, &target, input, output)?;
    let items = report::convert_rows(&list, &target, &mapping, input, output)?;
    if !output.problems.is_empty() || items.is_empty() {
        return Ok(());
    }
    let submission = target.submission(items, workspace, skills)?;
    if output.bad_rows.is_empty() || input.skip_bad_rows == Some(true) {
        output.submission = Some(submission);
    }
    Ok(())
}

/// Returns a problem that one of `choices` settles. A choice is a value of `setting` and its label.
fn problem(
    message: impl Into<String>,
    setting: Option<Setting>,
    choices: &[(&str, &str)],
) -> PreviewProblem {
    let choices = choices.iter().map(|(value, label)| Choice {
        value: (*value).to_owned(),
        label: (*label).to_owned(),
    });
    PreviewProblem {
        message: message.into(),
        choices: choices.collect(),
        setting,
        field: None,
    }
}

/// Quotes text from the file or the request for use in a message.
fn quoted(text: &str) -> String {
    contracts::wording::quote_value(&shortened(text))
}

fn shortened(text: &str) -> String {
    const CHARS_MAX: usize = 80;
    contracts::truncate::with_ellipsis(text, CHARS_MAX)
}
