//! Tests of the crate, under the limits of SNS.

mod bounds;
mod errors;
mod json;
mod matching;
mod number;
mod reference;
mod set;
mod support;
