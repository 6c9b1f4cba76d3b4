//! The formats of other programs: `ci` for CI services, `trace` for Perfetto, and `edn` for Jepsen.

pub(crate) mod ci;
pub(crate) mod edn;
pub(crate) mod trace;
