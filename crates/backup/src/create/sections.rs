//! Lists the copied messages in the sections of a manifest.

use std::collections::BTreeMap;

use hikyaku_metadata::Records;
use hikyaku_proto::admin as wire;

use super::bodies::StoredBodies;
use super::lists::Lists;
use super::{Run, messages};
use crate::cluster::Cluster;
use crate::error::Result;
use crate::manifest::{Section, SectionKind};

impl<C: Cluster> Run<'_, '_, '_, C> {
    /// Lists the messages of each generation in a section of its own. Those of a FIFO queue's earlier generations must be
    /// restored first, whatever their partition.
    pub(super) async fn list_by_generation(
        &mut self,
        partition: u32,
        messages: impl Iterator<Item = (u64, wire::SavedMessage)>,
        bodies: &StoredBodies,
    ) -> Result<()> {
        let mut later = BTreeMap::<u64, Vec<wire::SavedMessage>>::new();
        let first = messages.filter_map(|(generation, message)| {
            if generation == 0 {
                return Some(message);
            }
            later.entry(generation).or_default().push(message);
            None
        });
        self.list(SectionKind::Messages, partition, first, bodies)
            .await?;
        for (generation, messages) in later {
            let section = self
                .section(
                    SectionKind::Messages,
                    partition,
                    messages.into_iter(),
                    bodies,
                )
                .await?;
            self.later_sections
                .extend(section.map(|section| (generation, section)));
        }
        Ok(())
    }

    /// Lists the outbox items that their queues had not taken when they were copied. Returns warnings.
    pub(super) async fn list_outboxes(&mut self, records: &Records) -> Result<Vec<String>> {
        let mut stranded = 0;
        let arrived_items = std::mem::take(&mut self.arrived_items);
        for (state, bodies) in std::mem::take(&mut self.outboxes) {
            let dead_letters = self.as_dead_letters(&state, records);
            stranded += dead_letters.len();
            let outboxes = state.outboxes().ends();
            let marks: Vec<_> = outboxes
                .map(|(to, ..)| (to, self.marks[&(to, state.id())]))
                .collect();
            let items = marks.into_iter().flat_map(|(to, mark)| {
                let items = state.outboxes().items_after(to, mark);
                items.map(move |item| (to, item))
            });
            let items = items
                .filter(|(to, item)| !arrived_items.contains(&(*to, state.id(), item.number)))
                .map(|(to, item)| messages::saved_item(&state, to.queue, item));
            self.list(
                SectionKind::Outboxes,
                state.id().0,
                items.chain(dead_letters),
                &bodies,
            )
            .await?;
        }
        self.arrived_items = arrived_items;
        let warning = format!(
            "publishes for deleted queues that are saved as dead letters, some possibly twice: {stranded}"
        );
        Ok(Vec::from_iter((stranded > 0).then_some(warning)))
    }

    /// Adds a section with those messages whose bodies are stored.
    pub(super) async fn list(
        &mut self,
        kind: SectionKind,
        partition: u32,
        messages: impl Iterator<Item = wire::SavedMessage>,
        bodies: &StoredBodies,
    ) -> Result<()> {
        let section = self.section(kind, partition, messages, bodies).await?;
        self.manifest.sections.extend(section);
        Ok(())
    }

    /// Writes the lists of such a section. `None` if it would be empty.
    async fn section(
        &mut self,
        kind: SectionKind,
        partition: u32,
        messages: impl Iterator<Item = wire::SavedMessage>,
        bodies: &StoredBodies,
    ) -> Result<Option<Section>> {
        let mut lists = Lists::default();
        for message in messages {
            if let Some(place) = bodies.find(message.name) {
                *self.counts.entry((message.queue, kind)).or_default() += 1;
                lists.push(message, place, &mut self.writer).await?;
            }
        }
        let lists = lists.finish(&mut self.writer).await?;
        Ok((!lists.is_empty()).then_some(Section {
            kind,
            partition,
            lists,
        }))
    }
}
