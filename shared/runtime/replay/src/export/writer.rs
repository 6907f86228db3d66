//! Writes the lines of an export and computes its summary.

use contracts::{canonical::Digest, position::Positions};
use journal::{erased::Stub, stored::Entry};
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncWrite, AsyncWriteExt as _, BufWriter};

use super::{ExportError, ExportSummary, Header, Item, Line, OmittedLine};

pub struct ExportWriter<W> {
    output: BufWriter<W>,
    hasher: Sha256,
    positions: Positions,
    messages: u64,
    omitted: u64,
}

impl<W: AsyncWrite + Unpin> ExportWriter<W> {
    /// Writes the header.
    pub async fn start(output: W, header: &Header) -> Result<Self, ExportError> {
        let mut writer = Self {
            output: BufWriter::new(output),
            hasher: Sha256::new(),
            positions: header.positions.clone(),
            messages: 0,
            omitted: 0,
        };
        writer.write_line(header).await?;
        Ok(writer)
    }

    pub async fn write_entry(&mut self, entry: &Entry) -> Result<(), ExportError> {
        if !entry.stub().is_some_and(Stub::is_padding) {
            self.messages += 1;
        }
        self.write_line(&Line::from(entry)).await
    }

    pub async fn write_item(&mut self, item: Item) -> Result<(), ExportError> {
        match item {
            Item::Message(message) => self.write_entry(&message.entry).await,
            Item::Omitted(omitted) => {
                self.omitted += omitted.events();
                let line = OmittedLine {
                    stream: omitted.first.stream.name(),
                    sequence: omitted.first.sequence,
                    omitted: omitted.leaves,
                };
                self.write_line(&line).await
            }
        }
    }

    pub async fn finish(mut self) -> Result<ExportSummary, ExportError> {
        self.output.flush().await?;
        Ok(ExportSummary {
            messages: self.messages,
            omitted: (self.omitted > 0).then_some(self.omitted),
            positions: self.positions,
            sha256: Digest::from_bytes(self.hasher.finalize().into()),
        })
    }

    async fn write_line<T: Serialize>(&mut self, line: &T) -> Result<(), ExportError> {
        let mut bytes = serde_json::to_vec(line)?;
        bytes.push(b'\n');
        self.hasher.update(&bytes);
        self.output.write_all(&bytes).await?;
        Ok(())
    }
}
