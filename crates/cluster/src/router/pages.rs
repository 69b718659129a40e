//! Paging of peer responses that have an item for each queue or tenant.
//!
//! An earlier release neither requests nor returns pages: everything travels in one response.

/// Upper bound of the encoded size of an item; the statistics of a queue are the largest.
const ITEM_BYTES: usize = 256;

/// The items from key `from` on that fit into a message, and the key at which the next page begins. Without `from`,
/// all items. They must be ordered by key.
pub fn page<T>(
    items: impl Iterator<Item = T>,
    key: impl Fn(&T) -> u64,
    from: Option<u64>,
    message_bytes_max: usize,
) -> (Vec<T>, Option<u64>) {
    let Some(from) = from else {
        return (items.collect(), None);
    };
    let mut items = items.skip_while(|item| key(item) < from);
    let page = items
        .by_ref()
        .take(message_bytes_max / ITEM_BYTES)
        .collect();
    (page, items.next().map(|item| key(&item)))
}

/// Requests one page after another. `None` if a request fails or the pages do not advance.
pub async fn all_pages<T, F>(request: impl Fn(Option<u64>) -> F) -> Option<Vec<T>>
where
    F: Future<Output = Option<(Vec<T>, Option<u64>)>>,
{
    let (mut all, mut from) = (Vec::new(), 0);
    loop {
        let (items, next) = request(Some(from)).await?;
        all.extend(items);
        match next {
            None => return Some(all),
            Some(next) if next > from => from = next,
            Some(_) => return None,
        }
    }
}
