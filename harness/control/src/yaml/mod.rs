//! YAML with error positions, and quantities with units.

pub mod cursor;
pub mod shorthand;
pub mod source;
pub mod units;
