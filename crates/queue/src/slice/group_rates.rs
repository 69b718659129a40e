//! The token buckets of a slice's message groups.
//!
//! A bucket is kept until it is full again, even if its group has no messages: otherwise a group that is consumed as fast
//! as it is sent would have no limit.

use std::sync::Arc;

use super::throttled::ThrottledGroups;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::limits::Rate;
use crate::shared::SharedMap;
use crate::slice::token_bucket::TokenBucket;

/// Memory of a bucket besides its key: 24 bytes in each map and 32 among the throttled groups, two thirds full; 32
/// for the header of the shared key and rounding.
const BUCKET_BYTES: usize = (24 + 24 + 32) * 3 / 2 + 32;

/// See the module.
#[derive(Debug, Clone)]
pub(crate) struct GroupRates {
    rate: Rate,
    buckets: SharedMap<Arc<str>, TokenBucket>,
    by_full_at: SharedMap<(u64, Arc<str>), ()>,
    key_bytes: usize,
}

impl GroupRates {
    pub fn new(rate: Rate) -> Self {
        Self {
            rate,
            buckets: SharedMap::default(),
            by_full_at: SharedMap::default(),
            key_bytes: 0,
        }
    }

    /// The buckets for another rate, with the same tokens at `now`.
    pub fn converted(&self, rate: Rate, now: u64) -> Self {
        let converted = self.buckets.iter().filter_map(|(key, bucket)| {
            let bucket = bucket.converted(self.rate, rate, now)?;
            Some((Arc::clone(key), bucket))
        });
        let buckets: Vec<_> = converted.collect();
        let mut by_full_at: Vec<_> = buckets
            .iter()
            .map(|(key, bucket)| ((bucket.full_at(rate), Arc::clone(key)), ()))
            .collect();
        // The sort is stable, and the keys ascend already.
        by_full_at.sort_by_key(|((full_at, _), ())| *full_at);
        Self {
            rate,
            key_bytes: buckets.iter().map(|(key, _)| key.len()).sum(),
            buckets: SharedMap::from_sorted(buckets),
            by_full_at: SharedMap::from_sorted(by_full_at),
        }
    }

    pub fn buckets(&self) -> usize {
        self.buckets.len()
    }

    pub fn rate(&self) -> Rate {
        self.rate
    }

    fn bucket(&self, key: &str) -> TokenBucket {
        self.buckets.get(key).copied().unwrap_or_default()
    }

    pub fn tokens(&self, key: &str, now: u64) -> u64 {
        self.bucket(key).tokens(self.rate, now)
    }

    /// Log time of a group's next token, if it has none at `now`.
    pub fn empty_until(&self, key: &str, now: u64) -> Option<u64> {
        self.bucket(key).empty_until(self.rate, now)
    }

    /// The groups that have messages but no token at `now`. `slot_of` gets ascending keys.
    pub fn throttled(
        &self,
        now: u64,
        mut slot_of: impl FnMut(&str) -> Option<u32>,
    ) -> ThrottledGroups {
        let empty = self.buckets.iter().filter_map(|(key, bucket)| {
            let until = bucket.empty_until(self.rate, now)?;
            Some((slot_of(key)?, until))
        });
        empty.collect()
    }

    /// Takes tokens that a group has, and returns [`Self::empty_until`].
    pub fn take(&mut self, key: Arc<str>, tokens: usize, now: u64) -> Option<u64> {
        let mut bucket = self.bucket(&key);
        bucket.take(self.rate, tokens, now);
        self.put(key, bucket);
        bucket.empty_until(self.rate, now)
    }

    /// See [`TokenBucket::refund`].
    pub fn refund(&mut self, key: &Arc<str>, tokens: usize, taken_at: u64, now: u64) {
        if let Some(mut bucket) = self.buckets.get(&**key).copied() {
            bucket.refund(self.rate, tokens, taken_at, now);
            self.put(Arc::clone(key), bucket);
        }
    }

    /// Takes tokens until a group's bucket lacks at least so many ticks, and returns [`Self::empty_until`].
    pub fn drain_to(&mut self, key: &Arc<str>, missing_ticks: u64, now: u64) -> Option<u64> {
        let mut bucket = self.bucket(key);
        if missing_ticks > bucket.missing_ticks(self.rate, now) {
            bucket.drain_to(self.rate, missing_ticks, now);
            self.put(Arc::clone(key), bucket);
        }
        bucket.empty_until(self.rate, now)
    }

    /// What each bucket lacks, from a group on.
    pub fn missing_ticks_from(
        &self,
        key: &Arc<str>,
        now: u64,
    ) -> impl Iterator<Item = (&Arc<str>, u64)> {
        self.buckets
            .range_from(key)
            .map(move |(key, bucket)| (key, bucket.missing_ticks(self.rate, now)))
    }

    fn put(&mut self, key: Arc<str>, bucket: TokenBucket) {
        if let Some(before) = self.buckets.insert(Arc::clone(&key), bucket) {
            self.by_full_at
                .remove(&(before.full_at(self.rate), Arc::clone(&key)));
        } else {
            self.key_bytes += key.len();
        }
        self.by_full_at.insert((bucket.full_at(self.rate), key), ());
    }

    /// When the first bucket is full.
    pub fn next_end(&self) -> Option<u64> {
        self.by_full_at.first().map(|((full_at, _), ())| *full_at)
    }

    /// Forgets full buckets, at most `budget`.
    pub fn forget_full(&mut self, now: u64, budget: &mut usize) {
        while *budget > 0
            && self.next_end().is_some_and(|end| end <= now)
            && let Some(((full_at, key), ())) = self.by_full_at.first().cloned()
        {
            self.key_bytes -= key.len();
            self.buckets.remove(&key);
            self.by_full_at.remove(&(full_at, key));
            *budget -= 1;
        }
    }

    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.buckets.len() * BUCKET_BYTES + self.key_bytes
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.length(self.buckets.len());
        self.buckets.iter().for_each(|entry| entry.write(writer));
    }

    pub fn read(reader: &mut Reader<'_>, rate: Rate) -> Result<Self, DecodeError> {
        let mut rates = Self::new(rate);
        for _ in 0..reader.length("token buckets")? {
            let (key, bucket): (Arc<str>, _) = Coded::read(reader, "token bucket")?;
            if rates.buckets.contains_key(&key) {
                return Err(DecodeError::Impossible("a token bucket twice"));
            }
            rates.put(key, bucket);
        }
        Ok(rates)
    }
}
