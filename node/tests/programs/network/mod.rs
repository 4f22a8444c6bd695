//! Members on networks as they are: machines that vanish, names, wildcards, and other programs.

mod addresses;
mod machines;
mod node;
mod peers;
mod vanishing;
