//! The `controlPlane.batch.preview` operation, which converts a spreadsheet to a batch.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::facts::Amount;

/// The maximum size of a spreadsheet file. In base64, it is within the limit of a large request.
pub const FILE_BYTES_MAX: usize = 8 * 1024 * 1024;

message! {
    /// `controlPlane.batch.preview`: Converts the rows of a CSV or XLSX file to the items of a batch, without storing or
    /// starting anything. Specify either `tool` or `playbook`. Not in the reference contract.
    input PreviewInput {
        /// The file in base64: up to 8 MiB and 10,000 rows.
        #[schemars(extend("x-pii" = true))]
        file: String,
    }, optional {
        /// The action to call for each row, as `skill.key/action`.
        tool: String,
        /// The playbook that receives the rows.
        playbook: String,
        /// The playbook's parameter for the rows. Required if it has several lists.
        list: String,
        /// The playbook's other parameters.
        params: Map<String, Value>,
        /// Maps a field to the name or letter of its column, or to an empty string for none. Other fields are matched
        /// by name.
        columns: BTreeMap<String, String>,
        /// Maps a field to its value in every row.
        values: BTreeMap<String, String>,
        sheet: String,
        /// The line with the column names, starting at 1, or 0 if there is none.
        header_line: u32,
        /// The encoding of a CSV file, such as `windows-1250`.
        encoding: String,
        decimal: DecimalMark,
        date_order: DateOrder,
        /// The IANA time zone of times that have no offset.
        time_zone: String,
        /// The unit of the amounts in the file.
        amount_unit: AmountUnit,
        hidden_rows: HiddenRows,
        /// Returns a `submission` of the valid rows even if other rows are invalid.
        skip_bad_rows: bool,
    }

    output PreviewOutput {
        /// What must be settled before the batch can start.
        problems: Vec<PreviewProblem>,
        warnings: Vec<String>,
        /// The sheets of an XLSX file.
        sheets: Vec<String>,
        columns: Vec<Column>,
        fields: Vec<FieldMapping>,
        /// The number of valid rows.
        rows: u32,
        /// The total of the valid rows in each currency.
        totals: Vec<Amount>,
        /// The first valid rows.
        #[schemars(extend("x-pii" = true))]
        sample: Vec<SampleRow>,
        #[schemars(extend("x-pii" = true))]
        bad_rows: Vec<BadRow>,
        /// Titles, totals and other rows that are not items.
        skipped_rows: Vec<SkippedRow>,
    }, optional {
        /// The sheet that was read.
        sheet: String,
        header_line: u32,
        /// The fields to add to an `intent.submit` request. Present if the batch can start.
        #[schemars(extend("x-pii" = true))]
        submission: Map<String, Value>,
    }

    output PreviewProblem {
        message: String,
        /// The possible values of `setting`, if they are known.
        choices: Vec<Choice>,
    }, optional {
        /// The input that settles the problem.
        setting: Setting,
        /// The field that needs a column or a value.
        field: String,
    }

    output Choice {
        value: String,
        label: String,
    }

    output Column {
        letter: String,
        /// Empty if the column has no header.
        name: String,
        /// True if no field reads the column.
        ignored: bool,
    }

    output FieldMapping {
        /// The field's path, such as `payee.account`.
        name: String,
        required: bool,
    }, optional {
        title: String,
        /// The letter of the field's column.
        column: String,
        /// The field's value in every row.
        value: String,
        /// The unit in which the column's amounts were read.
        unit: AmountUnit,
        /// True if the field is a currency that is read from the amounts or from their header.
        from_amount: bool,
    }

    output SampleRow {
        line: u32,
        /// The converted values for display, by field.
        values: BTreeMap<String, String>,
        /// The values that are money, by field.
        amounts: BTreeMap<String, Amount>,
    }

    output BadRow {
        line: u32,
        errors: Vec<CellError>,
    }

    output CellError {
        /// The problem and its fix.
        message: String,
    }, optional {
        /// The column's name, or else its letter.
        column: String,
        value: String,
    }

    output SkippedRow {
        line: u32,
        reason: String,
    }
}

/// An input of `batch.preview`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "PreviewSetting")]
pub enum Setting {
    List,
    Params,
    Columns,
    Sheet,
    HeaderLine,
    Encoding,
    Decimal,
    DateOrder,
    TimeZone,
    AmountUnit,
    HiddenRows,
}

/// The character before the decimal places of a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DecimalMark {
    Point,
    Comma,
}

/// The order of day, month and year in a date such as 01/02/2026.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DateOrder {
    Dmy,
    Mdy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum AmountUnit {
    /// Euros or dollars, for example.
    Major,
    /// Cents, for example.
    Minor,
}

/// What to do with rows that are hidden or filtered out in an XLSX file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum HiddenRows {
    Include,
    Skip,
}
