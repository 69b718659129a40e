//! Where the copies of an entry are: the footers name them, and a footer that is lost is made anew.
//!
//! A reader looks up under the lock, clones the segment's `Arc`, and reads without the lock. The
//! clone keeps the file from being reused.

use crate::disk::{DiskFile, read_up_to};
use crate::error::ReadError;
use crate::integrity::damage::{Place, damaged};
use crate::log::shared::Shared;
use crate::segment::footer::Footer;
use crate::segment::group_index::{EntryAt, Section};
use crate::segment::record::Tag;
use crate::segment::scan;
use crate::segment::{FIRST_BATCH, Segment};
use crate::types::{GroupId, LogId};
use bytes::Bytes;
use std::io;
use std::sync::Arc;

/// A copy of an entry, or of some of its bodies.
pub(crate) struct Copy {
    pub(crate) tag: Tag,
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) at: Arc<EntryAt>,
    /// The sealed segment it is in; holding it keeps the file from being reused.
    pub(crate) segment: Option<Arc<Segment>>,
}

impl Shared {
    /// Every copy of an entry that the footers name, the newest first.
    pub(crate) fn copies(&self, group: GroupId, id: LogId) -> Result<Vec<Copy>, ReadError> {
        let (mut copies, candidates) = {
            let state = self.state();
            let active = state
                .active
                .sections
                .get(&group)
                .into_iter()
                .flat_map(|entries| {
                    let from = entries.partition_point(|entry| entry.id.index < id.index);
                    entries[from..]
                        .iter()
                        .take_while(|entry| entry.id.index == id.index)
                });
            let copies: Vec<Copy> = active
                .filter(|entry| entry.id == id)
                .map(|entry| Copy {
                    tag: state.active.tag,
                    file: state.active.file.clone(),
                    at: Arc::new(entry.clone()),
                    segment: None,
                })
                .collect();
            let within = |segment: &&Arc<Segment>| {
                let span = segment.spans.get(&group);
                span.is_some_and(|span| span.low <= id.index && id.index <= span.high)
            };
            let candidates: Vec<Arc<Segment>> = state
                .sealed
                .values()
                .rev()
                .filter(within)
                .cloned()
                .collect();
            (copies, candidates)
        };
        for segment in candidates {
            let Some(found) = self.find(&segment, group, id.index)? else {
                // The segment was freed meanwhile; what it held has moved. Look again.
                return self.copies(group, id);
            };
            copies.extend(found.into_iter().filter(|at| at.id == id).map(|at| Copy {
                tag: segment.tag,
                file: segment.file.clone(),
                at,
                segment: Some(segment.clone()),
            }));
        }
        Ok(copies)
    }

    fn find(
        &self,
        segment: &Arc<Segment>,
        group: GroupId,
        index: u64,
    ) -> Result<Option<Vec<Arc<EntryAt>>>, ReadError> {
        let Some(section) = self.section(segment, group)? else {
            return Ok(None);
        };
        let found = section.find(index);
        found.map(Some).ok_or_else(|| {
            damaged(
                group,
                index,
                segment.epoch(),
                0,
                "a footer section is invalid",
            )
        })
    }

    /// A group's section of a segment; none if the segment is no longer part of the log.
    pub(crate) fn section(
        &self,
        segment: &Arc<Segment>,
        group: GroupId,
    ) -> io::Result<Option<Arc<Section>>> {
        let key = (segment.epoch(), group);
        if let Some(section) = self.sections.get(key) {
            return Ok(Some(section));
        }
        match segment.load_section(self.disk(), group) {
            Ok(Some(section)) => {
                let section = Arc::new(section);
                self.sections.put(key, section.clone());
                return Ok(Some(section));
            }
            Ok(None) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        let current = self.state().sealed.get(&segment.epoch()).cloned();
        match current {
            None => Ok(None),
            // Another reader has rebuilt it in the meantime.
            Some(current) if !Arc::ptr_eq(&current, segment) => self.section(&current, group),
            Some(current) => {
                let rebuilt = self.rebuild_footer(&current)?;
                if !rebuilt.spans.contains_key(&group) {
                    return Ok(None);
                }
                Ok(rebuilt.load_section(self.disk(), group)?.map(Arc::new))
            }
        }
    }

    /// Makes a lost or damaged footer anew by reading its segment.
    pub(crate) fn rebuild_footer(&self, segment: &Arc<Segment>) -> io::Result<Arc<Segment>> {
        let place = Place::Footer(segment.epoch());
        self.damage.derived(place, "the footer is corrupted");
        let rebuilt = rebuild(segment)?;
        self.damage.made_anew(1);
        let mut state = self.state();
        if !state.sealed.contains_key(&segment.epoch()) {
            return Ok(rebuilt.into());
        }
        state.seal(rebuilt);
        let rebuilt = state.sealed[&segment.epoch()].clone();
        drop(state);
        self.reclaim_signal.raise();
        Ok(rebuilt)
    }
}

fn rebuild(segment: &Segment) -> io::Result<Segment> {
    // What a truncated file lacks reads as zeros, which is corruption.
    let mut bytes = vec![0; segment.end as usize];
    read_up_to(&*segment.file, &mut bytes, 0)?;
    let bytes = Bytes::from(bytes);
    let content = scan::content(&bytes, segment.tag, FIRST_BATCH, Some(segment.end));
    let footer = Bytes::from(Footer::encode(
        segment.tag,
        segment.end,
        content.damaged,
        &content.replaces,
        &content.sections,
    ));
    let parsed = Footer::parse(&footer).expect("a footer that was just encoded parses");
    Ok(Segment::new(
        segment.heat,
        segment.file.clone(),
        segment.bytes,
        parsed,
        Some(footer),
    ))
}
