//! Tests of reading and judging histories.

mod all_orders;
mod forms;
mod one_verdict;
