//! The output of all commands. Code builds a [`Text`] from pieces that each have a [`Style`], and [`print()`] or [`eprint()`] fits it to
//! the stream: wrapped and in colour on a terminal, plain in a pipe. Every piece is escaped, so only code can choose a style.
//!
//! | what | where |
//! |---|---|
//! | styles, and the wrapping of one line (pure) | `line.rs` |
//! | lines and tables (pure) | `text.rs` |
//! | long lists, cut short (pure) | `list.rs` |
//! | control characters (pure) | `escape.rs` |
//! | commands that can be pasted | `shell.rs` |
//! | the names of objects, as all verbs take them (pure) | `object.rs` |
//! | standard output and standard error, [`say!`], [`warning!`] and [`error`] | `stream.rs` |
//! | the line that shows what is running | [`progress`] |

#![forbid(unsafe_code)]

mod escape;
mod line;
mod list;
mod object;
pub mod progress;
mod shell;
mod stream;
#[cfg(test)]
mod tests;
mod text;

pub use escape::{json, line, markup, printable};
pub use line::{Line, Style};
pub use list::abridged;
pub use object::{ObjectName, PartOrder};
pub use shell::{assert_pastable, shell_word};
pub use stream::{Output, eprint, error, print, print_data};
pub use text::{Screen, Text};
