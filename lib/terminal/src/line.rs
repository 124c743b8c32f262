//! One line of styled pieces, and its wrapping.

use std::fmt::Display;
use std::ops::Range;

use anstyle::AnsiColor;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

use crate::escape::escaped;

/// The role of a piece of text. Only the terminal's basic colours are used, so that light and dark themes both work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    Plain,
    /// Headings and names.
    Bold,
    /// Details.
    Dim,
    Good,
    Warning,
    Bad,
    /// A value that is new.
    Added,
    /// A value that is gone.
    Removed,
    /// To be pasted, so it is never broken.
    Command,
    /// A URL or a path, which is never broken either.
    Link,
    /// A shell comment beside a command. A second row of it would be run.
    Comment,
}

impl Style {
    /// A line with this one piece.
    pub fn of(self, text: impl Display) -> Line {
        Line::default().with(self, text)
    }

    fn ansi(self) -> anstyle::Style {
        let plain = anstyle::Style::new();
        match self {
            Self::Plain => plain,
            Self::Bold => plain.bold(),
            Self::Dim | Self::Comment => plain.dimmed(),
            Self::Good => AnsiColor::Green.on_default().bold(),
            Self::Warning => AnsiColor::Yellow.on_default().bold(),
            Self::Bad => AnsiColor::Red.on_default().bold(),
            Self::Added => AnsiColor::Green.on_default(),
            Self::Removed => AnsiColor::Red.on_default(),
            Self::Command => AnsiColor::Cyan.on_default(),
            Self::Link => plain.underline(),
        }
    }
}

/// A line in a pipe; a terminal may need several rows for it.
#[derive(Debug, Clone, Default)]
pub struct Line {
    pieces: Vec<(Style, String)>,
    /// The column at which further rows begin; by default that of the first word.
    hang: Option<usize>,
    /// The index of the piece that [`Self::aside`] or [`Self::comment`] has added.
    aside: Option<usize>,
}

impl<T: AsRef<str>> From<T> for Line {
    fn from(text: T) -> Self {
        Style::Plain.of(text.as_ref())
    }
}

impl Line {
    /// Appends a piece. Its control characters are escaped, except for tabs.
    pub fn with(mut self, style: Style, text: impl Display) -> Self {
        self.pieces.push((style, escaped(&text.to_string(), |c| c == '\t')));
        self
    }

    pub fn plain(self, text: impl Display) -> Self {
        self.with(Style::Plain, text)
    }

    /// Appends a last, dim remark. If the line is too long, the whole remark moves below it.
    pub fn aside(self, text: impl Display) -> Self {
        Self { aside: Some(self.pieces.len()), ..self }.with(Style::Dim, text)
    }

    /// The same for a shell comment after a command.
    pub fn comment(self, text: impl Display) -> Self {
        let line = self.plain("    ");
        Self { aside: Some(line.pieces.len()), ..line }.with(Style::Comment, format!("# {text}"))
    }

    pub fn then(mut self, other: Self) -> Self {
        self.pieces.extend(other.pieces);
        self
    }

    /// Further rows begin below the next piece.
    pub fn hang(self) -> Self {
        let column = self.width();
        self.hang_at(column)
    }

    pub fn hang_at(self, column: usize) -> Self {
        Self { hang: Some(column), ..self }
    }

    /// Appends spaces up to a column.
    pub fn pad(self, column: usize) -> Self {
        let missing = column.saturating_sub(self.width());
        self.plain(" ".repeat(missing))
    }

    pub(crate) fn width(&self) -> usize {
        self.pieces.iter().map(|(_, text)| text.width()).sum()
    }

    fn push(&mut self, style: Style, c: char) {
        match self.pieces.last_mut() {
            Some((last, text)) if *last == style => text.push(c),
            _ => self.pieces.push((style, c.to_string())),
        }
    }

    fn chars(&self) -> impl Iterator<Item = (Style, char)> {
        self.pieces.iter().flat_map(|(style, text)| text.chars().map(move |c| (*style, c)))
    }

    /// The indexes of the characters between each pair of backticks. A quoted log may have stray ones, before or after a command, so
    /// a pair opens only at the start of a word. It closes with the last one before the next, since a command may contain some.
    fn backticked(&self) -> Vec<Range<usize>> {
        let mut spans: Vec<Range<usize>> = Vec::new();
        let mut start = None;
        let mut before = ' ';
        for (index, (_, c)) in self.chars().enumerate() {
            if c == '`' && " ([".contains(before) {
                start = Some(index + 1);
            } else if c == '`'
                && let Some(start) = start
            {
                spans.pop_if(|span| span.start == start);
                spans.push(start..index);
            }
            before = c;
        }
        spans
    }

    /// What is marked as a command: by its style, or in a sentence by backticks.
    pub(crate) fn commands(&self) -> Vec<String> {
        let styled = self.pieces.iter().filter(|(style, _)| *style == Style::Command).map(|(_, text)| text.clone());
        let within = |span: Range<usize>| self.chars().take(span.end).skip(span.start).map(|(_, c)| c).collect();
        styled.chain(self.backticked().into_iter().map(within)).collect()
    }

    /// The parts that are not broken, each with the number of spaces before it.
    fn words(&self) -> Vec<(usize, Self)> {
        let mut words: Vec<(usize, Self)> = Vec::new();
        let mut spaces = 0;
        let backticked = self.backticked();
        for (index, (style, c)) in self.chars().enumerate() {
            let is_backticked = backticked.iter().any(|span| span.contains(&index));
            let is_kept = is_backticked || matches!(style, Style::Command | Style::Link | Style::Comment);
            match (c, words.last_mut()) {
                (' ', _) if !is_kept => spaces += 1,
                ('\t', _) if !is_kept => spaces += 4,
                (_, Some((_, word))) if spaces == 0 => word.push(style, c),
                _ => words.push((std::mem::take(&mut spaces), style.of(c))),
            }
        }
        words
    }

    pub(crate) fn longest_word(&self) -> usize {
        self.words().iter().map(|(_, word)| word.width()).max().unwrap_or(0)
    }

    /// Rows of at most `width` columns. A longer word stays whole: the terminal folds it, and it can still be copied.
    pub(crate) fn wrap(&self, width: usize) -> Vec<Self> {
        let words = self.words();
        let hang = self.hang.or_else(|| words.first().map(|(spaces, _)| *spaces)).unwrap_or(0).min(width / 2);
        if let Some(index) = self.aside.filter(|_| self.width() > width) {
            let mut main = Self { aside: None, ..self.clone() };
            let remark = Self { pieces: main.pieces.split_off(index), ..Self::default() };
            return [main.wrap(width), Self::default().pad(hang).then(remark).wrap(width)].concat();
        }
        let mut rows = Vec::new();
        let mut row = Self::default();
        for (spaces, word) in words {
            let column = row.width();
            if column > hang && column + spaces + word.width() > width {
                rows.push(row);
                // Less indentation is better than a folded word.
                row = Self::default().pad(hang.min(width.checked_sub(word.width()).unwrap_or(hang)));
            } else {
                // Spaces within a piece keep its style, so that the piece is written as one.
                let before = row.pieces.last().map(|(style, _)| *style);
                let style = before.filter(|style| *style == word.pieces[0].0).unwrap_or(Style::Plain);
                (0..spaces).for_each(|_| row.push(style, ' '));
            }
            word.chars().for_each(|(style, c)| row.push(style, c));
        }
        rows.push(row);
        rows
    }

    /// The first `width` columns.
    pub(crate) fn clip(&self, width: usize) -> Self {
        let mut clipped = Self::default();
        for (style, c) in self.chars().filter(|(_, c)| *c != '\t') {
            if clipped.width() + c.width().unwrap_or(0) > width {
                break;
            }
            clipped.push(style, c);
        }
        clipped
    }

    pub(crate) fn render(&self, has_colour: bool) -> String {
        let piece = |(style, text): &(Style, String)| {
            let style = if has_colour && !text.trim().is_empty() { style.ansi() } else { anstyle::Style::new() };
            format!("{style}{text}{style:#}")
        };
        self.pieces.iter().map(piece).collect::<String>().trim_end_matches(' ').to_owned()
    }
}
