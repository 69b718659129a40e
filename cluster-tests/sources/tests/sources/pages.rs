//! The text of the manual. The package `hikyaku-suite` runs the manual's commands.

mod history;
mod links;
mod messages;
mod vocabulary;

use hikyaku_sources::{Page, docs, manual};
