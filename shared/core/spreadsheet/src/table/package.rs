//! The ZIP package of a workbook: its size limits, and the attributes that `calamine` does not report.

use std::{
    collections::BTreeSet,
    io::{self, BufReader, Cursor, Read as _},
};

use quick_xml::events::{BytesStart, Event};
use zip::ZipArchive;

use crate::Error;

/// The maximum size of all parts of a workbook. A sheet of 10,000 rows and 50 columns takes about 22 MiB.
pub const UNPACKED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The maximum size of the styles. A style takes up to sixty times more space in memory.
const STYLES_BYTES_MAX: u64 = 2 * 1024 * 1024;

pub struct Package<'a> {
    archive: ZipArchive<Cursor<&'a [u8]>>,
}

impl<'a> Package<'a> {
    /// Opens the package, and unpacks every part once, because the declared sizes may be false.
    pub fn open(file: &'a [u8]) -> Result<Self, Error> {
        let mut archive = ZipArchive::new(Cursor::new(file)).map_err(damaged)?;
        if archive.index_for_name(WORKBOOK).is_none() {
            return Err(Error::OtherFormat(
                "an ODS, XLSB or Numbers document, or another ZIP archive",
            ));
        }
        let styles = archive.index_for_name("xl/styles.xml");
        let mut remaining = UNPACKED_BYTES_MAX as u64;
        for index in 0..archive.len() {
            let part = archive.by_index(index).map_err(damaged)?;
            let limit = if styles == Some(index) {
                remaining.min(STYLES_BYTES_MAX)
            } else {
                remaining
            };
            if part.size() > limit {
                return Err(Error::TooLargeUnpacked);
            }
            let bytes = io::copy(&mut part.take(limit + 1), &mut io::sink()).map_err(damaged)?;
            if bytes > limit {
                return Err(Error::TooLargeUnpacked);
            }
            remaining -= bytes;
        }
        Ok(Self { archive })
    }

    /// Returns whether the writer left the formulas for the next application to calculate.
    pub fn is_uncalculated(&mut self) -> Result<bool, Error> {
        let mut is_uncalculated = false;
        self.visit(WORKBOOK, "calcPr", |element| {
            is_uncalculated = is_set(element, "fullCalcOnLoad");
        })?;
        Ok(is_uncalculated)
    }

    /// Returns the lines that are hidden or filtered out in the sheet at `position`.
    pub fn hidden_lines(&mut self, position: usize) -> Result<BTreeSet<u32>, Error> {
        let mut ids = Vec::new();
        self.visit(WORKBOOK, "sheet", |it| ids.push(attribute(it, "id")))?;
        let id = ids.into_iter().nth(position).flatten();
        let mut target = String::new();
        self.visit("xl/_rels/workbook.xml.rels", "Relationship", |element| {
            if attribute(element, "Id") == id {
                target = attribute(element, "Target").unwrap_or_default();
            }
        })?;
        let path = match target.strip_prefix('/') {
            Some(absolute) => absolute.to_owned(),
            None => format!("xl/{target}"),
        };
        let mut hidden = BTreeSet::new();
        let mut line = 0_u32;
        self.visit(&path, "row", |row| {
            let stated = attribute(row, "r").and_then(|it| it.parse().ok());
            line = stated.unwrap_or(line.saturating_add(1));
            if is_set(row, "hidden") || attribute(row, "ht").as_deref() == Some("0") {
                hidden.insert(line);
            }
        })?;
        Ok(hidden)
    }

    /// Calls `visit` for each element of a part that has the given name.
    fn visit(
        &mut self,
        part: &str,
        name: &str,
        mut visit: impl FnMut(&BytesStart<'_>),
    ) -> Result<(), Error> {
        let part = self.archive.by_name(part).map_err(damaged)?;
        let mut reader = quick_xml::Reader::from_reader(BufReader::new(part));
        let mut buffer = Vec::new();
        loop {
            let event = reader.read_event_into(&mut buffer).map_err(damaged)?;
            if event == Event::Eof {
                return Ok(());
            }
            if let Event::Start(element) | Event::Empty(element) = &event
                && element.local_name().as_ref() == name
            {
                visit(element);
            }
            buffer.clear();
        }
    }
}

const WORKBOOK: &str = "xl/workbook.xml";

fn attribute(element: &BytesStart<'_>, name: &str) -> Option<String> {
    let mut attributes = element.attributes();
    let mut valid = attributes.with_checks(false).map_while(Result::ok);
    let found = valid.find(|it| it.key.local_name().as_ref() == name)?;
    Some(found.value.into_owned())
}

fn is_set(element: &BytesStart<'_>, name: &str) -> bool {
    matches!(attribute(element, name).as_deref(), Some("1" | "true"))
}

pub fn damaged(error: impl std::fmt::Display) -> Error {
    Error::Damaged(crate::shortened(&error.to_string()))
}
