//! Members on networks as they are: machines that vanish, names, wildcards, and other programs.

mod addresses;
mod machines;
mod manifest;
mod node;
mod peers;
mod upgrade;
mod vanishing;
