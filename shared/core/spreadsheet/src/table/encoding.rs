//! Decodes a text file.

use contracts::operations::batch::Setting;
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::{Error, Stop, problem, quoted};

/// The encodings that are offered if a file is neither Unicode nor plausible as Windows-1252.
const OFFERED: [&str; 8] = [
    "windows-1252",
    "windows-1250",
    "windows-1251",
    "windows-1257",
    "macintosh",
    "shift_jis",
    "gbk",
    "euc-kr",
];

/// Returns the text, with `\n` as its only line ending.
pub fn decode(
    file: &[u8],
    label: Option<&str>,
    warnings: &mut Vec<String>,
) -> Result<String, Stop> {
    let stated = label.map(|label| {
        Encoding::for_label(label.as_bytes()).ok_or_else(|| Error::Input {
            input: "encoding",
            message: format!(
                "unknown encoding {}: use a name such as utf-8 or windows-1250",
                quoted(label)
            ),
        })
    });
    let encoding = match Encoding::for_bom(file)
        .map(|(it, _)| it)
        .or(stated.transpose()?)
    {
        Some(encoding) => encoding,
        None => detect(file, warnings)?,
    };
    let (text, has_errors) = encoding.decode_with_bom_removal(file);
    if text.contains('\0') {
        return Err(Error::OtherFormat("not text in a supported encoding").into());
    }
    if has_errors {
        let line = text.lines().position(|it| it.contains('\u{fffd}'));
        let message = format!(
            "line {} is not valid {}: save the file as CSV UTF-8 or XLSX",
            line.unwrap_or_default() + 1,
            encoding.name()
        );
        return Err(Stop::Unsettled(problem(
            message,
            Some(Setting::Encoding),
            &[],
        )));
    }
    // A file that was converted twice ends its lines with `\r\r\n`.
    let text = text.replace("\r\r\n", "\n").replace("\r\n", "\n");
    Ok(text.replace('\r', "\n"))
}

fn detect(file: &[u8], warnings: &mut Vec<String>) -> Result<&'static Encoding, Stop> {
    match file {
        [1..=255, 0, _, 0, ..] => return Ok(UTF_16LE),
        [0, 1..=255, 0, _, ..] => return Ok(UTF_16BE),
        _ => {}
    }
    let has_utf8 = |line: &[u8]| !line.is_ascii() && str::from_utf8(line).is_ok();
    let mut lines = file.split(|it| matches!(it, b'\n' | b'\r'));
    if str::from_utf8(file).is_ok() || file.contains(&0) || lines.any(has_utf8) {
        return Ok(UTF_8);
    }
    let words = || {
        let all = file.split(|it| it.is_ascii() && !it.is_ascii_alphabetic());
        all.filter(|word| !word.is_ascii())
    };
    let read = |encoding: &'static Encoding, word| quoted(&encoding.decode(word).0);
    let Some(odd) = words().find(|word| !is_western(word)) else {
        warnings.push(format!(
            "the file is not UTF-8, so it was read as Windows-1252: check that {} is spelled correctly",
            read(WINDOWS_1252, words().next().unwrap_or_default())
        ));
        return Ok(WINDOWS_1252);
    };
    let readings: Vec<_> = OFFERED
        .into_iter()
        .filter_map(|name| {
            let reading = read(Encoding::for_label(name.as_bytes())?, odd);
            (!reading.contains('\u{fffd}')).then_some((name, reading))
        })
        .collect();
    let choices: Vec<_> = readings.iter().map(|(a, b)| (*a, b.as_str())).collect();
    Err(Stop::Unsettled(problem(
        "the file is not UTF-8, and its encoding is unclear: choose the correct spelling",
        Some(Setting::Encoding),
        &choices,
    )))
}

/// Returns whether a word is plausible in Windows-1252. Other encodings produce runs of accented letters, or symbols
/// and capitals inside a word.
fn is_western(word: &[u8]) -> bool {
    let (text, _, _) = WINDOWS_1252.decode(word);
    let characters: Vec<char> = text.chars().collect();
    let is_accented = |it: &char| !it.is_ascii() && it.is_alphabetic();
    let has_odd_middle = characters.windows(3).any(|three| match three {
        [before, middle, after] if before.is_alphabetic() && after.is_alphabetic() => {
            three.iter().all(is_accented)
                || (is_accented(middle) && middle.is_uppercase() && before.is_lowercase())
                || !(middle.is_alphabetic() || "’´–—·\u{a0}".contains(*middle))
        }
        _ => false,
    });
    !has_odd_middle && !characters.iter().any(|it| it.is_control() || *it == 'Ÿ')
}
