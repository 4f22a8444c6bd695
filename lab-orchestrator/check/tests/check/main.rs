//! Tests of the checks with generated histories.

mod made;
mod number;
mod other_clients;
mod rules;
mod second_opinion;
mod watches;
