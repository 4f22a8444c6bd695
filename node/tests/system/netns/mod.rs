//! Members in networks of their own: machines that vanish, names, wildcards and default ports.

mod addresses;
mod configurations;
mod machines;
mod manifest;
pub(crate) mod vanishing;

pub(crate) use machines::in_own_network;
