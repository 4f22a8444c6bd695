//! Tests the generated code and the encoding of its messages.

mod generated;
mod wire;
