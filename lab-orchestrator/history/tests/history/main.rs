//! Tests of reading and judging histories.

mod forms;
mod one_verdict;
