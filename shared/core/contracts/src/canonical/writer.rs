//! Writes canonical JSON directly during serialization. Building a value tree first would double the hashing time.

use std::{
    cmp::Ordering,
    fmt::Display,
    io::{self, Write as _},
    ops::Range,
};

use serde_json::ser::{CharEscape, Formatter};

use super::{NotCanonical, Version, format_ecmascript};
use crate::pointer;

const INTEGER_MAX: i64 = 1 << 53;

/// The output so far, and the current position in the document.
#[derive(Default)]
pub(super) struct CanonicalWriter {
    version: Version,
    pub(super) out: Vec<u8>,
    /// The arrays and objects that enclose the next value, outermost first.
    within: Vec<Container>,
    /// The fields of all open objects, in the order they were written.
    fields: Vec<FieldSpan>,
    is_in_key: bool,
    pub(super) refused: Option<NotCanonical>,
}

enum Container {
    /// The index of the current item.
    Array(usize),
    /// The index in `CanonicalWriter::fields` of the object's first field.
    Object(usize),
}

/// The position of an object field in the output.
struct FieldSpan {
    start: usize,
    /// The end of the key, including its closing quote.
    key_end: usize,
    end: usize,
    /// Whether the key is ASCII and contains no escapes.
    is_plain: bool,
    /// The first bytes of the key as a number, which is enough to order most keys.
    sort_prefix: u64,
}

impl CanonicalWriter {
    pub(super) fn new(version: Version) -> Self {
        Self {
            version,
            out: Vec::with_capacity(512),
            ..Self::default()
        }
    }

    fn text(&mut self, text: &str) {
        self.out.extend_from_slice(text.as_bytes());
    }

    fn integer<N: TryInto<i64> + Display + Copy>(&mut self, number: N) -> io::Result<()> {
        let is_exact = |integer: i64| (-INTEGER_MAX..=INTEGER_MAX).contains(&integer);
        // Keys are written as strings, so an integer of any size is allowed there.
        if self.version == Version::Lossless
            || self.is_in_key
            || number.try_into().is_ok_and(is_exact)
        {
            write!(self.out, "{number}")
        } else {
            self.reject_number(number.to_string())
        }
    }

    fn reject_number(&mut self, number: String) -> io::Result<()> {
        self.refused = Some(NotCanonical {
            path: self.path(),
            number,
        });
        Err(io::ErrorKind::InvalidData.into())
    }

    /// Returns the JSON pointer to the value being written.
    fn path(&self) -> String {
        let mut fields = self.fields.len();
        let mut tokens: Vec<String> = Vec::with_capacity(self.within.len());
        for container in self.within.iter().rev() {
            tokens.push(match container {
                Container::Array(index) => format!("/{index}"),
                Container::Object(first) => {
                    // The last field is the one being written.
                    let field = fields.checked_sub(1).and_then(|it| self.fields.get(it));
                    fields = *first;
                    let key = field.map(|field| self.unquoted_key(field));
                    let key = key.unwrap_or_default();
                    pointer::join("", &key)
                }
            });
        }
        tokens.reverse();
        tokens.concat()
    }

    fn written(&self, range: Range<usize>) -> &[u8] {
        self.out.get(range).unwrap_or_default()
    }

    /// Returns the key without its quotes.
    fn key(&self, field: &FieldSpan) -> &[u8] {
        self.written(field.start + 1..field.key_end - 1)
    }

    fn unquoted_key(&self, field: &FieldSpan) -> String {
        // This module wrote the key, so it always parses.
        serde_json::from_slice(self.written(field.start..field.key_end)).unwrap_or_default()
    }

    fn mark_key_not_plain(&mut self) {
        if let Some(field) = self.fields.last_mut() {
            field.is_plain = false;
        }
    }

    /// Orders keys by their UTF-16 code units.
    fn order(&self, a: &FieldSpan, b: &FieldSpan) -> Ordering {
        if a.is_plain && b.is_plain {
            let rank = a.sort_prefix.cmp(&b.sort_prefix);
            rank.then_with(|| self.key(a).cmp(self.key(b)))
        } else {
            let [a, b] = [a, b].map(|field| self.unquoted_key(field));
            a.encode_utf16().cmp(b.encode_utf16())
        }
    }

    /// Sorts the fields of a completed object by key. For duplicate keys, the last field wins, as in a map.
    fn sort_fields(&mut self, first: usize) {
        let fields = self.fields.get(first..).unwrap_or_default();
        if fields.is_sorted_by(|a, b| self.order(a, b).is_lt()) {
            self.fields.truncate(first);
            return;
        }
        let mut fields = self.fields.split_off(first);
        let start = fields.first().map_or(self.out.len(), |it| it.start);
        if fields.iter().all(|field| field.is_plain) {
            fields.sort_by(|a, b| self.order(a, b));
        } else {
            // Cache the decoded keys, so that each is decoded only once.
            let units =
                |field: &FieldSpan| self.unquoted_key(field).encode_utf16().collect::<Vec<_>>();
            fields.sort_by_cached_key(units);
        }
        let mut arranged = Vec::with_capacity(self.out.len() - start);
        let mut fields = fields.iter().peekable();
        while let Some(field) = fields.next() {
            let is_same = |next: &&FieldSpan| self.order(field, next).is_eq();
            if fields.peek().is_some_and(is_same) {
                continue;
            }
            if !arranged.is_empty() {
                arranged.push(b',');
            }
            arranged.extend_from_slice(self.written(field.start..field.end));
        }
        self.out.truncate(start);
        self.out.append(&mut arranged);
    }
}

macro_rules! integers {
    ($($write:ident($integer:ty))+) => {$(
        fn $write<W: ?Sized + io::Write>(&mut self, _: &mut W, value: $integer) -> io::Result<()> {
            self.integer(value)
        }
    )+};
}

/// Keeps all output in `out` and writes nothing to the given writer.
impl Formatter for &mut CanonicalWriter {
    fn write_null<W: ?Sized + io::Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.text("null");
        Ok(())
    }

    fn write_bool<W: ?Sized + io::Write>(&mut self, _: &mut W, value: bool) -> io::Result<()> {
        self.text(if value { "true" } else { "false" });
        Ok(())
    }

    integers! {
        write_i8(i8) write_i16(i16) write_i32(i32) write_i64(i64) write_i128(i128)
        write_u8(u8) write_u16(u16) write_u32(u32) write_u64(u64) write_u128(u128)
    }

    fn write_f32<W: ?Sized + io::Write>(&mut self, w: &mut W, value: f32) -> io::Result<()> {
        self.write_f64(w, value.into())
    }

    /// Never receives non-finite numbers, because `serde_json` writes them as null.
    fn write_f64<W: ?Sized + io::Write>(&mut self, _: &mut W, value: f64) -> io::Result<()> {
        if self.is_in_key {
            // Reject a float as a key, because other languages would format it differently.
            return self.reject_number(value.to_string());
        }
        if value.fract() != 0.0 || self.version == Version::Lossless {
            self.text(&format_ecmascript(value));
            return Ok(());
        }
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_precision_loss,
            reason = "2^53 is exactly representable, and the cast value is no larger"
        )]
        if value.abs() <= INTEGER_MAX as f64 {
            self.integer(value as i64)
        } else {
            self.reject_number(serde_json::Value::from(value).to_string())
        }
    }

    /// Rejects numbers that no numeric type can represent. `serde_json` produces them when built with arbitrary
    /// precision.
    fn write_number_str<W: ?Sized + io::Write>(
        &mut self,
        _: &mut W,
        digits: &str,
    ) -> io::Result<()> {
        self.reject_number(digits.to_owned())
    }

    /// Rejects raw JSON, because it may not be canonical.
    fn write_raw_fragment<W: ?Sized + io::Write>(&mut self, _: &mut W, _: &str) -> io::Result<()> {
        self.reject_number("raw JSON".to_owned())
    }

    fn begin_string<W: ?Sized + io::Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.out.push(b'"');
        Ok(())
    }

    fn end_string<W: ?Sized + io::Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.out.push(b'"');
        Ok(())
    }

    fn write_string_fragment<W: ?Sized + io::Write>(
        &mut self,
        _: &mut W,
        fragment: &str,
    ) -> io::Result<()> {
        if self.is_in_key && !fragment.is_ascii() {
            self.mark_key_not_plain();
        }
        self.text(fragment);
        Ok(())
    }

    /// Delegates to `serde_json`, whose escaping matches RFC 8785 exactly.
    fn write_char_escape<W: ?Sized + io::Write>(
        &mut self,
        _: &mut W,
        escape: CharEscape,
    ) -> io::Result<()> {
        if self.is_in_key {
            self.mark_key_not_plain();
        }
        serde_json::ser::CompactFormatter.write_char_escape(&mut self.out, escape)
    }

    fn begin_array<W: ?Sized + io::Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.out.push(b'[');
        self.within.push(Container::Array(0));
        Ok(())
    }

    fn begin_array_value<W: ?Sized + io::Write>(
        &mut self,
        _: &mut W,
        is_first: bool,
    ) -> io::Result<()> {
        if !is_first {
            self.out.push(b',');
        }
        Ok(())
    }

    fn end_array_value<W: ?Sized + io::Write>(&mut self, _: &mut W) -> io::Result<()> {
        if let Some(Container::Array(index)) = self.within.last_mut() {
            *index += 1;
        }
        Ok(())
    }

    fn end_array<W: ?Sized + io::Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.within.pop();
        self.out.push(b']');
        Ok(())
    }

    fn begin_object<W: ?Sized + io::Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.out.push(b'{');
        let first = self.fields.len();
        self.within.push(Container::Object(first));
        Ok(())
    }

    fn begin_object_key<W: ?Sized + io::Write>(
        &mut self,
        _: &mut W,
        is_first: bool,
    ) -> io::Result<()> {
        if !is_first {
            self.out.push(b',');
        }
        let start = self.out.len();
        self.fields.push(FieldSpan {
            start,
            key_end: start,
            end: start,
            is_plain: true,
            sort_prefix: 0,
        });
        self.is_in_key = true;
        Ok(())
    }

    fn end_object_key<W: ?Sized + io::Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.is_in_key = false;
        let end = self.out.len();
        if let Some(mut field) = self.fields.pop() {
            field.key_end = end;
            let mut first = [0; 8];
            for (first, byte) in first.iter_mut().zip(self.key(&field)) {
                *first = *byte;
            }
            field.sort_prefix = u64::from_be_bytes(first);
            self.fields.push(field);
        }
        Ok(())
    }

    fn begin_object_value<W: ?Sized + io::Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.out.push(b':');
        Ok(())
    }

    fn end_object_value<W: ?Sized + io::Write>(&mut self, _: &mut W) -> io::Result<()> {
        let end = self.out.len();
        if let Some(field) = self.fields.last_mut() {
            field.end = end;
        }
        Ok(())
    }

    fn end_object<W: ?Sized + io::Write>(&mut self, _: &mut W) -> io::Result<()> {
        if let Some(Container::Object(first)) = self.within.pop() {
            self.sort_fields(first);
        }
        self.out.push(b'}');
        Ok(())
    }
}
