//! Follows the pages of a list of the admin API.

use super::admin::Connection;
use crate::output::{escape, note};
use anyhow::ensure;
use hikyaku_admin_api::v1::{ApiOperation, PAGE_SIZE_MAX, Page, Paged};

/// The request of a list.
pub trait List: ApiOperation<Response = Page<Self::Item>> + Paged {
    type Item;
}

impl<Item, L: ApiOperation<Response = Page<Item>> + Paged> List for L {
    type Item = Item;
}

/// A position in a list.
pub struct Pages<L> {
    /// The request for the next page; `None` after the last.
    request: Option<L>,
}

impl<L: List> Pages<L> {
    pub fn new(mut request: L) -> Self {
        *request.paging().0 = Some(PAGE_SIZE_MAX);
        Self {
            request: Some(request),
        }
    }

    /// The items of the next page, which may be empty; `None` at the end of the list.
    pub async fn next(
        &mut self,
        connection: &mut Connection,
    ) -> anyhow::Result<Option<Vec<L::Item>>> {
        let Some(mut request) = self.request.take() else {
            return Ok(None);
        };
        let Page {
            items,
            next_cursor,
            warnings,
        } = connection.request(&request).await?;
        for warning in warnings {
            note(&format!("warning: {}", escape::line(&warning)));
        }
        if next_cursor.is_some() {
            let (_, cursor) = request.paging();
            ensure!(
                *cursor != next_cursor,
                "the node returned the same page twice"
            );
            *cursor = next_cursor;
            self.request = Some(request);
        }
        Ok(Some(items))
    }
}

/// The items of all pages.
pub async fn all<L: List>(connection: &mut Connection, request: L) -> anyhow::Result<Vec<L::Item>> {
    let (mut pages, mut items) = (Pages::new(request), Vec::new());
    while let Some(page) = pages.next(connection).await? {
        items.extend(page);
    }
    Ok(items)
}
