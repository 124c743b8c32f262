//! `story`: what happened to an object, from the observer's record.
//!
//! | what | where |
//! |---|---|
//! | versions and steps of the last object of a name (pure) | `life.rs` |
//! | state, cause, what comes next (pure) | `sentence.rs` |
//! | where the time went (pure) | `bar.rs` |
//! | the steps as lines (pure) | `lines.rs` |
//! | terminal, page (pure) | `text.rs`, `html.rs` |

pub mod bar;
pub mod html;
pub mod life;
pub mod lines;
pub mod sentence;
pub mod text;

use life::Life;
pub use lines::Line;

/// What happened to an object. Times are in microseconds, `began_us` is Unix time.
#[derive(Debug, serde::Serialize)]
pub struct Story {
    pub object: String,
    pub sentence: String,
    pub began_us: i64,
    pub segments: Vec<bar::Segment>,
    pub lines: Vec<Line>,
    /// Every step by itself, for the page.
    #[serde(skip)]
    pub steps: Vec<Line>,
    /// What it was made from, for a trace.
    #[serde(skip)]
    pub life: Life,
}

impl Story {
    /// When the newest of its lines began.
    pub fn newest(&self) -> i64 {
        self.began_us + self.lines.iter().map(|line| line.last_us).max().unwrap_or(0)
    }
}
