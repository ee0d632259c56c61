//! `baton keys`: adds, lists and retires the keys of a home.

mod add;
mod retire;
mod tail;

pub use self::add::{AddArgs, add, list};
pub use self::retire::retire;
pub(crate) use self::tail::sign_tail;
