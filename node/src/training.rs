//! Parts that only the training program has: its flags, more commands on the control socket, and
//! simulated crashes and power losses.

pub mod control;
pub mod crash;
pub mod program;
