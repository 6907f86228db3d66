//! Preserves the digits of long numbers in MCP messages. `rmcp` would round them while parsing, so they are
//! [tagged](decimal) before it reads a message, and untagged after it writes one.

use std::{borrow::Cow, io, os::fd::OwnedFd, process};

use contracts::canonical::decimal;
use rmcp::transport::child_process::process_wrap::tokio::{CommandWrap, CommandWrapper};
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::{
    io::{
        AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _,
        BufReader,
    },
    process::{Child, ChildStdin, ChildStdout, Command},
};

use super::size::MESSAGE_BYTES_MAX;

/// Tags the long numbers in a tool's arguments or structured result. Numbers in schemas, IDs and progress are left
/// unchanged.
pub fn tag(message: Vec<u8>) -> Vec<u8> {
    #[derive(Deserialize)]
    struct Message<'a> {
        #[serde(borrow, alias = "result")]
        params: Data<'a>,
    }
    #[derive(Deserialize)]
    struct Data<'a> {
        // A finished task contains the tool's whole `result`.
        #[serde(borrow, alias = "structuredContent", alias = "result")]
        arguments: &'a RawValue,
    }
    let tagged = || {
        let parsed: Message<'_> = serde_json::from_slice(&message).ok()?;
        let data = parsed.params.arguments.get().as_bytes();
        let Cow::Owned(tagged) = decimal::tag(data) else {
            return None;
        };
        let start = message.element_offset(data.first()?)?;
        Some(
            [
                message.get(..start)?,
                &tagged,
                message.get(start + data.len()..)?,
            ]
            .concat(),
        )
    };
    tagged().unwrap_or(message)
}

/// Prepares a server's message for `rmcp`.
pub(super) fn read(message: Vec<u8>) -> Vec<u8> {
    let message = match without_lone_surrogates(&message) {
        Cow::Owned(repaired) => repaired,
        Cow::Borrowed(_) => message,
    };
    super::task_marks::mark_tools(&message).unwrap_or_else(|| tag(message))
}

/// Replaces each escaped unpaired UTF-16 surrogate with U+FFFD. JavaScript produces one when it truncates a string
/// inside an emoji, and `rmcp` would discard the whole message.
pub fn without_lone_surrogates(json: &[u8]) -> Cow<'_, [u8]> {
    const ESCAPE_BYTES: usize = 6;
    let unit = |at: usize| {
        let digits = json.get(at..at + ESCAPE_BYTES)?.strip_prefix(b"\\u")?;
        u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
    };
    let mut repaired = Cow::Borrowed(json);
    let mut at = 0;
    while let Some(offset) = json
        .get(at..)
        .and_then(|rest| rest.iter().position(|it| *it == b'\\'))
    {
        at += offset;
        at += match (unit(at), unit(at + ESCAPE_BYTES)) {
            (Some(0xD800..=0xDBFF), Some(0xDC00..=0xDFFF)) => 2 * ESCAPE_BYTES,
            (Some(0xD800..=0xDFFF), _) => {
                repaired.to_mut().splice(at..at + ESCAPE_BYTES, *b"\\ufffd");
                ESCAPE_BYTES
            }
            _ => 2,
        };
    }
    repaired
}

/// Copies newline-delimited messages until either side closes. A line over the size limit is copied unchanged, so
/// that its reader reports it.
pub async fn relay(
    from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    convert: fn(Vec<u8>) -> Vec<u8>,
) -> io::Result<()> {
    let mut from = BufReader::new(from);
    loop {
        let mut line = Vec::new();
        let mut limited = (&mut from).take(MESSAGE_BYTES_MAX as u64);
        if limited.read_until(b'\n', &mut line).await? == 0 {
            return Ok(());
        }
        to.write_all(&convert(line)).await?;
        to.flush().await?;
    }
}

/// Inserts a [`relay`] before the standard input and after the standard output of a child process.
#[derive(Debug)]
pub(super) struct Relays;

impl CommandWrapper for Relays {
    fn post_spawn(
        &mut self,
        _: &mut Command,
        child: &mut Child,
        _: &CommandWrap,
    ) -> io::Result<()> {
        let (requests, stdin) = pipe()?;
        if let Some(to) = child.stdin.replace(stdin) {
            tokio::spawn(relay(requests, to, decimal::untag_bytes));
        }
        let (stdout, responses) = pipe()?;
        if let Some(from) = child.stdout.replace(stdout) {
            tokio::spawn(relay(from, responses, read));
        }
        Ok(())
    }
}

/// Creates a pipe whose read and write ends have the types of a child process's streams.
fn pipe() -> io::Result<(ChildStdout, ChildStdin)> {
    let (reader, writer) = io::pipe()?;
    Ok((
        ChildStdout::from_std(process::ChildStdout::from(OwnedFd::from(reader)))?,
        ChildStdin::from_std(process::ChildStdin::from(OwnedFd::from(writer)))?,
    ))
}
