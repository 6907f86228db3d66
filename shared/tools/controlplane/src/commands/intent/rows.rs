//! `intent submit --rows`: starts a batch from a spreadsheet.

use std::{collections::BTreeMap, fs::File, io::Read as _, path::Path};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use client::failure::Failure;
use contracts::{
    operations::batch::{FILE_BYTES_MAX, PreviewOutput},
    problem::Code,
    registry::OperationName,
    wording::count,
};
use serde_json::{Map, Value, json};
use terminal::{prompt, session::Session};

use super::preview;

#[derive(Debug, clap::Args)]
pub struct RowArgs {
    /// CSV or XLSX file with the batch's items
    #[arg(long, value_name = "[LIST=]FILE", conflicts_with_all = ["draft", "file"])]
    rows: Option<String>,
    /// Action to call for each row
    #[arg(long, value_name = "NAME", requires = "rows", conflicts_with_all = ["playbook", "params"])]
    tool: Option<String>,
    /// Map a field to a column's name or letter
    #[arg(long, value_name = "FIELD=COLUMN", requires = "rows", value_parser = parse_pair)]
    column: Vec<(String, String)>,
    /// Use one value in every row
    #[arg(long, value_name = "FIELD=VALUE", requires = "rows", value_parser = parse_pair)]
    set: Vec<(String, String)>,
    /// Sheet to read
    #[arg(long, value_name = "NAME", requires = "rows")]
    sheet: Option<String>,
    /// Header's line, or 0
    #[arg(long, value_name = "N", requires = "rows")]
    header_line: Option<u32>,
    /// CSV encoding
    #[arg(long, value_name = "NAME", requires = "rows")]
    encoding: Option<String>,
    /// Decimal mark
    #[arg(long, value_name = "MARK", requires = "rows", value_parser = ["point", "comma"])]
    decimal: Option<String>,
    /// Day or month first
    #[arg(long, value_name = "ORDER", requires = "rows", value_parser = ["dmy", "mdy"])]
    date_order: Option<String>,
    /// Zone of local times
    #[arg(long, value_name = "ZONE", requires = "rows")]
    time_zone: Option<String>,
    /// Euros or cents
    #[arg(long, value_name = "UNIT", requires = "rows", value_parser = ["major", "minor"])]
    amount_unit: Option<String>,
    /// Handling of hidden rows
    #[arg(long, value_name = "ACTION", requires = "rows", value_parser = ["include", "skip"])]
    hidden_rows: Option<String>,
    #[command(flatten)]
    start: StartArgs,
}

#[derive(Debug, clap::Args)]
struct StartArgs {
    /// Submit only the valid rows
    #[arg(long, requires = "rows")]
    skip_bad_rows: bool,
    /// Only print the preview
    #[arg(long, requires = "rows", conflicts_with = "watch")]
    dry_run: bool,
    /// Skip the confirmation
    #[arg(long, requires = "rows")]
    yes: bool,
}

impl RowArgs {
    pub const fn is_dry_run(&self) -> bool {
        self.start.dry_run
    }

    /// Previews the file, if there is one, and adds its rows to an `intent.submit` request.
    pub async fn add_to_body(
        &self,
        session: &Session,
        body: &mut Map<String, Value>,
    ) -> Result<(), Failure> {
        let Some(argument) = &self.rows else {
            return Ok(());
        };
        let (list, path) = match argument.split_once('=') {
            Some((list, path)) if !Path::new(argument).exists() => (Some(list), Path::new(path)),
            Some(_) | None => (None, Path::new(argument)),
        };
        let input = self.preview_input(list, path, body.remove("metadata").as_ref())?;
        let request = session.api.call(OperationName::BatchPreview, &input);
        let output: PreviewOutput = request.await.map_err(as_usage_error)?;
        let screen = session.screen;
        if screen.is_json() && output.submission.is_some() && !self.start.dry_run {
            for warning in &output.warnings {
                screen.with_notes_to_stderr().note("warning", warning);
            }
        } else {
            screen.print_result(&output, || preview::render(screen, &output));
        }
        let Some(submission) = output.submission else {
            return Err(Failure::Usage(preview::obstacles(&output)));
        };
        if !self.start.dry_run && !self.start.yes && prompt::is_possible(screen) {
            let question = format!("Submit {}", count(output.rows.into(), "row"));
            prompt::confirm(screen, &question, "nothing was submitted", "submit")?;
        }
        let name = path.file_name().unwrap_or_default().display();
        body.entry("text")
            .or_insert_with(|| json!(format!("Import {name}")));
        body.extend(submission);
        Ok(())
    }

    /// `metadata` contains the playbook and its other parameters.
    fn preview_input(
        &self,
        list: Option<&str>,
        path: &Path,
        metadata: Option<&Value>,
    ) -> Result<Value, Failure> {
        let playbook = metadata.and_then(|it| it.get("playbook"));
        if self.tool.is_none() && playbook.is_none() {
            let message = "specify what receives the rows: `--tool NAME` or `--playbook NAME`";
            return Err(Failure::Usage(message.to_owned()));
        }
        let mut input = json!({
            "file": STANDARD.encode(read(path)?),
            "tool": self.tool,
            "playbook": playbook,
            "list": list,
            "params": metadata.and_then(|it| it.get("params")),
            "columns": by_field(&self.column)?,
            "values": by_field(&self.set)?,
            "sheet": self.sheet,
            "headerLine": self.header_line,
            "encoding": self.encoding,
            "decimal": self.decimal,
            "dateOrder": self.date_order,
            "timeZone": self.time_zone,
            "amountUnit": self.amount_unit,
            "hiddenRows": self.hidden_rows,
            "skipBadRows": self.start.skip_bad_rows,
        });
        if let Value::Object(fields) = &mut input {
            fields.retain(|_, value| !value.is_null());
        }
        Ok(input)
    }
}

/// Reads at most one byte more than the limit, which is enough for the server to reject the file.
fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| Failure::Usage(format!("cannot read `{}`: {error}", path.display())))?;
    Ok(bytes)
}

/// Reports an invalid file without the JSON pointers of a request that the user did not write.
fn as_usage_error(failure: Failure) -> Failure {
    if let Failure::Rejected(rejection) = &failure
        && failure.has_code(Code::InvalidInput)
        && let [finding] = rejection.findings.as_slice()
    {
        return Failure::Usage(finding.message.clone());
    }
    failure
}

fn by_field(pairs: &[(String, String)]) -> Result<BTreeMap<&str, &str>, Failure> {
    let mut map = BTreeMap::new();
    for (field, source) in pairs {
        if map.insert(field.as_str(), source.as_str()).is_some() {
            let message = format!("the field `{field}` is specified twice: remove one");
            return Err(Failure::Usage(message));
        }
    }
    Ok(map)
}

fn parse_pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((field, source)) if !field.is_empty() => Ok((field.to_owned(), source.to_owned())),
        Some(_) | None => Err("start with the field's name and `=`, as in `account=…`".to_owned()),
    }
}
