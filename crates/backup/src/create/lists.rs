//! Splits the messages of a section, and the records of the catalogue, into objects.
//!
//! The content chooses the boundaries, so a change rewrites only the objects around it.

use hikyaku_proto::{Message, admin as wire};

use super::writer::Writer;
use crate::error::Result;
use crate::manifest::LIST_MESSAGES_MAX;
use crate::object::{Digest, Object};

/// The average number of messages in a list, and of records in a part of the catalogue.
const AVERAGE_MESSAGES: u64 = 4_096;
const AVERAGE_RECORDS: u64 = 512;

/// The lists of one section.
#[derive(Default)]
pub(super) struct Lists {
    open: wire::SavedMessages,
    written: Vec<Object>,
}

impl Lists {
    /// Adds a message whose body is in this pack.
    pub async fn push(
        &mut self,
        mut message: wire::SavedMessage,
        (pack, mut location): (Object, wire::SavedLocation),
        writer: &mut Writer<'_, '_>,
    ) -> Result<()> {
        let packs = &mut self.open.packs;
        let position = packs.iter().rposition(|it| **it == pack.sha256.0);
        location.pack = position.unwrap_or(packs.len()) as u32;
        if position.is_none() {
            packs.push(pack.sha256.0.to_vec().into());
            writer.packs.insert(pack);
        }
        message.location = Some(location);
        self.open.messages.push(message);
        if location.digest.is_multiple_of(AVERAGE_MESSAGES)
            || self.open.messages.len() == LIST_MESSAGES_MAX
        {
            self.close(writer).await?;
        }
        Ok(())
    }

    async fn close(&mut self, writer: &mut Writer<'_, '_>) -> Result<()> {
        let list = std::mem::take(&mut self.open);
        if !list.messages.is_empty() {
            self.written
                .push(writer.object(list.encode_to_vec()).await?);
        }
        Ok(())
    }

    pub async fn finish(mut self, writer: &mut Writer<'_, '_>) -> Result<Vec<Object>> {
        self.close(writer).await?;
        Ok(self.written)
    }
}

pub(super) async fn write_catalogue(
    records: &[wire::SavedRecord],
    writer: &mut Writer<'_, '_>,
) -> Result<Vec<Object>> {
    let mut objects = Vec::new();
    for part in records.split_inclusive(|it| {
        Digest::of(&it.value)
            .short()
            .is_multiple_of(AVERAGE_RECORDS)
    }) {
        let records = part.to_vec();
        objects.push(
            writer
                .object(wire::SavedRecords { records }.encode_to_vec())
                .await?,
        );
    }
    Ok(objects)
}
