//! The contract with clients of SQS, row by row.
//!
//! The tables beside this file (`queue_attributes.txt` and so on) have the rows of the contract in its order,
//! each with the cases that hold it: requests named as in the JSON dialect, and what is answered. The
//! runner asks them in both dialects and compares everything that comes back: status, headers, error
//! names, every member. A row without cases says why, or where it is held; how many rows the contract has
//! for a topic stands here, so that none is lost. The list of errors has a table in a different
//! format, see `errors`. The tables for SNS are in `sns`.
//!
//! The parts know nothing of the crates that they test: `model` has AWS's names as data, `json` and
//! `query` write requests and read answers by it.

mod errors;
pub mod events;
mod json;
mod model;
pub mod outcome;
pub mod query;
mod rows;
pub mod runner;
pub mod scheduler;
pub mod sns;
mod table;
mod text;
mod xml;

use runner::hold;

const PROTOCOLS: &str = include_str!("protocols.txt");
const ERRORS: &str = include_str!("errors.txt");
const QUEUE_ATTRIBUTES: &str = include_str!("queue_attributes.txt");
const QUEUES: &str = include_str!("queues.txt");
const SENDING: &str = include_str!("sending.txt");
const RECEIVING: &str = include_str!("receiving.txt");
const FIFO: &str = include_str!("fifo.txt");
const DEAD_LETTERS: &str = include_str!("dead_letters.txt");
const FAIR_QUEUES: &str = include_str!("fair_queues.txt");
const LIMITS: &str = include_str!("limits.txt");

#[tokio::test(crate = "seeded", start_paused = true)]
async fn protocols() {
    hold(25, PROTOCOLS).await;
}

#[test]
fn errors() {
    errors::hold(ERRORS);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn queue_attributes() {
    hold(30, QUEUE_ATTRIBUTES).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn queues() {
    hold(22, QUEUES).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn sending() {
    hold(30, SENDING).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn receiving() {
    hold(27, RECEIVING).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn fifo() {
    hold(17, FIFO).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn dead_letters() {
    hold(18, DEAD_LETTERS).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn fair_queues() {
    hold(5, FAIR_QUEUES).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn limits() {
    hold(21, LIMITS).await;
}

#[test]
fn every_name_of_the_model_is_asked_for() {
    let tables = [
        PROTOCOLS,
        QUEUE_ATTRIBUTES,
        QUEUES,
        SENDING,
        RECEIVING,
        FIFO,
        DEAD_LETTERS,
        FAIR_QUEUES,
        LIMITS,
    ];
    let asked = |name: &str| tables.iter().any(|table| table.contains(name));
    let model = model::model();
    for operation in model.operations.keys() {
        assert!(asked(&format!("> {operation} {{")), "{operation}");
    }
    for name in model.enumerations.values().flatten() {
        assert!(asked(&format!("\"{name}\"")), "{name}");
    }
}
