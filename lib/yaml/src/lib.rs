//! The limits of a YAML text. Every reader of a user's YAML calls [`check`] first.
//!
//! serde_yaml_ng reads a whole document before it applies limits of its own. Its time grows with the depth times the length, and
//! it copies what an alias stands for.

#![deny(unsafe_code)]

mod events;

use std::collections::HashMap;
use std::fmt;

use events::{Anchor, Event, Events};

/// Twice what serde_yaml_ng accepts, so that it gives its own error, with the line, for a mistake.
const MAX_DEPTH: usize = 256;
/// Bytes that aliases may add to a text: as much as the largest request to the API.
const MAX_EXPANSION: usize = 3 << 20;
/// The library compares each `%TAG` directive with all others.
const MAX_DIRECTIVES: usize = 100;

/// Which limit a text exceeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exceeded {
    Depth,
    Expansion,
    Directives,
}

impl fmt::Display for Exceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Depth => write!(f, "exceeded max depth"),
            Self::Expansion => write!(f, "aliases expand the document by more than {MAX_EXPANSION} bytes"),
            Self::Directives => write!(f, "more than {MAX_DIRECTIVES} %TAG directives"),
        }
    }
}

impl std::error::Error for Exceeded {}

/// Takes time in proportion to the text. An error of syntax ends the check, and is left to the parser.
pub fn check(text: &str) -> Result<(), Exceeded> {
    let directives = text.matches("%TAG").count();
    if directives > MAX_DIRECTIVES {
        return Err(Exceeded::Directives);
    }
    // Most texts need no second pass.
    if directives == 0 && !text.contains('&') && text.matches(['[', '{']).count() <= MAX_DEPTH {
        return Ok(());
    }
    // Each value counts one, and a text its length.
    let mut size = 0;
    // `None` while the anchor's value has not ended.
    let mut sizes: HashMap<Anchor, Option<usize>> = HashMap::new();
    // The lists and maps that have not ended, each with the size before it.
    let mut open: Vec<(Option<Anchor>, usize)> = Vec::new();
    for event in Events::new(text) {
        match event {
            Event::Scalar { anchor, bytes } => {
                sizes.extend(anchor.map(|anchor| (anchor, Some(1 + bytes))));
                size += 1 + bytes;
            }
            Event::Start { anchor, bytes } => {
                sizes.extend(anchor.clone().map(|anchor| (anchor, None)));
                open.push((anchor, size));
                size += 1 + bytes;
            }
            Event::End => {
                if let Some((Some(anchor), before)) = open.pop() {
                    // A value inside it may have taken the name, and may be the one that later aliases mean. That is no larger.
                    sizes.insert(anchor, Some(size - before));
                }
            }
            // A value that contains itself has no end.
            Event::Alias(anchor) => size += sizes.get(&anchor).copied().unwrap_or(Some(0)).ok_or(Exceeded::Depth)?,
            Event::Other => {}
        }
        if open.len() > MAX_DEPTH {
            return Err(Exceeded::Depth);
        }
        if size > MAX_EXPANSION + 2 * text.len() {
            return Err(Exceeded::Expansion);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn depth_is_found_behind_anchors_tags_and_quoted_brackets() {
        for level in ["[", "{a: ", "[&a ", "[!t ", "[\"]\", ", "[ # ]\n", "{? "] {
            assert_eq!(check(&level.repeat(200_000)), Err(Exceeded::Depth), "{level}");
        }
        assert_eq!(check("&a [text, *a]"), Err(Exceeded::Depth));
    }

    #[test]
    fn aliases_and_tags_do_not_multiply_the_size() {
        let long = "x".repeat(100_000);
        let doubled = String::from_iter((1..40).map(|level| format!("k{level}: &a{level} [*a{0}, *a{0}]\n", level - 1)));
        assert_eq!(check(&format!("a: &a {long}\nb: [{}]", "*a,".repeat(100))), Err(Exceeded::Expansion));
        assert_eq!(check(&format!("k0: &a0 x\n{doubled}")), Err(Exceeded::Expansion));
        assert_eq!(check(&format!("%TAG ! {long}\n--- [{}]", "!t a, ".repeat(100))), Err(Exceeded::Expansion));
        assert_eq!(check(&"%TAG ! a\n".repeat(101)), Err(Exceeded::Directives));
    }

    #[test]
    fn usual_texts_and_broken_ones_pass() {
        let brackets_in_text = format!("a: |\n  {}\n", "[".repeat(1000));
        for text in ["", "a: &b {x: 1}\nc: {<<: *b}\n---\n&b d", "&a [*unknown", "a: & \u{1}", &brackets_in_text] {
            assert_eq!(check(text), Ok(()), "{text:.40}");
        }
    }
}
