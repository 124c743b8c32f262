//! Lists in a sentence. Pure.

use std::borrow::Borrow;

/// The first `shown` names, and the number of the rest: `a, b and 3 more`.
pub fn abridged(names: &[impl Borrow<str>], shown: usize) -> String {
    if names.len() > shown { format!("{} and {} more", names[..shown].join(", "), names.len() - shown) } else { names.join(", ") }
}
