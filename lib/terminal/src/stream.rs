//! Writing to standard output and standard error.

use std::fmt::Display;
use std::io::{self, Write as _};

use clap::ValueEnum;

use crate::{Screen, Style, Text, printable, progress};

// `--output`
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum Output {
    #[default]
    Text,
    Json,
}

impl Screen {
    fn of(stream: &impl anstream::stream::RawStream, terminal: &console::Term) -> Self {
        let width = || {
            let chosen = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok()).filter(|columns| *columns > 0);
            chosen.unwrap_or_else(|| terminal.size().1.into())
        };
        // anstream knows NO_COLOR, CLICOLOR, CLICOLOR_FORCE and TERM, and decides for clap's help too.
        let has_colour = anstream::AutoStream::choice(stream) != anstream::ColorChoice::Never;
        Self { width: stream.is_terminal().then(width), has_colour }
    }

    pub fn stdout() -> Self {
        Self::of(&io::stdout(), &console::Term::stdout())
    }

    pub fn stderr() -> Self {
        Self::of(&io::stderr(), &console::Term::stderr())
    }
}

/// Prints a result.
pub fn print(text: impl Into<Text>) -> io::Result<()> {
    let text = text.into().render(Screen::stdout());
    // An old Windows console needs anstream's translation.
    progress::interrupt(|| anstream::AutoStream::always(io::stdout()).write_all(text.as_bytes()))
}

/// Prints JSON, YAML or a script: escaped, but never wrapped or coloured.
pub fn print_data(data: &str) -> io::Result<()> {
    progress::interrupt(|| io::stdout().write_all(printable(data).as_bytes()))
}

/// Prints to standard error. A message that cannot be shown is no reason to fail.
pub fn eprint(text: impl Into<Text>) {
    if progress::is_silenced() {
        return;
    }
    let text = text.into().render(Screen::stderr());
    progress::interrupt(|| anstream::AutoStream::always(io::stderr()).write_all(text.as_bytes())).ok();
}

/// Prints the error that ends a program, with its causes.
pub fn error(program: impl Display, error: impl Display) {
    eprint(Text::message(Style::Bad.of(format!("{program}:")).plain(" ").hang_at(2), &format!("{error:#}")));
}

/// `eprintln!` that wraps and escapes, and does not collide with the line of progress.
#[macro_export]
macro_rules! say {
    ($($text:tt)*) => { $crate::eprint($crate::Text::message($crate::Line::default(), &format!($($text)*))) };
}

/// [`say!`] after `warning: `.
#[macro_export]
macro_rules! warning {
    ($($text:tt)*) => {
        $crate::eprint($crate::Text::message($crate::Style::Warning.of("warning:").plain(" ").hang_at(2), &format!($($text)*)))
    };
}

/// [`say!`] for the end of a command's work. A terminal shows a check mark before it.
#[macro_export]
macro_rules! done {
    ($($text:tt)*) => {{
        let message = $crate::Line::from(format!($($text)*));
        $crate::eprint($crate::Text::either(message.clone(), $crate::Style::Good.of("✓").plain(" ").hang().then(message)))
    }};
}
