//! Lines and tables, and their layout for a width.

use std::fmt;

use crate::line::{Line, Style};

/// A table's column is not wrapped to fewer characters than this.
const NARROWEST: usize = 20;

/// What a stream can show. The default is a pipe.
#[derive(Debug, Clone, Copy, Default)]
pub struct Screen {
    /// `None` if it is not a terminal.
    pub width: Option<usize>,
    pub has_colour: bool,
}

/// Output that is not laid out yet. `Display` gives it as for a pipe.
#[derive(Debug, Clone, Default)]
pub struct Text(Vec<Block>);

#[derive(Debug, Clone)]
enum Block {
    Line(Line),
    Table { rows: Vec<Vec<Line>>, gap: usize },
    Either { pipe: Text, terminal: Text },
}

impl From<Line> for Text {
    fn from(line: Line) -> Self {
        Self(vec![Block::Line(line)])
    }
}

impl FromIterator<Line> for Text {
    fn from_iter<I: IntoIterator<Item = Line>>(lines: I) -> Self {
        Self(lines.into_iter().map(Block::Line).collect())
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(Screen::default()))
    }
}

impl Text {
    /// A message that may have several lines. The first continues `start`.
    pub fn message(start: Line, message: &str) -> Self {
        let message = format!("{message}\n");
        let mut lines = message.lines();
        let first = start.plain(lines.next().unwrap_or_default());
        [first].into_iter().chain(lines.map(Line::from)).collect()
    }

    /// An indented command to paste, with a shell comment unless that is empty.
    pub fn command(command: impl fmt::Display, comment: &str) -> Self {
        let line = Line::from("  ").with(Style::Command, command);
        if comment.is_empty() { line } else { line.comment(comment) }.into()
    }

    /// Left-aligned columns, `gap` spaces apart, below a header.
    pub fn table<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = [Line; N]>, gap: usize) -> Self {
        let rows = [header.map(|title| Style::Bold.of(title))].into_iter().chain(rows);
        Self(vec![Block::Table { rows: rows.map(Vec::from).collect(), gap }])
    }

    /// For output that scripts read line by line, and that has another layout on a terminal.
    pub fn either(pipe: impl Into<Self>, terminal: impl Into<Self>) -> Self {
        Self(vec![Block::Either { pipe: pipe.into(), terminal: terminal.into() }])
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn push(&mut self, line: impl Into<Line>) {
        self.0.push(Block::Line(line.into()));
    }

    pub fn append(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Appends text, after an empty line if there is text on both sides.
    pub fn paragraph(&mut self, other: impl Into<Self>) {
        let other = other.into();
        if !self.is_empty() && !other.is_empty() {
            self.push("");
        }
        self.append(other);
    }

    pub fn render(&self, screen: Screen) -> String {
        self.rows(screen.width).iter().map(|row| row.render(screen.has_colour) + "\n").collect()
    }

    /// The commands that a terminal shows.
    pub(crate) fn commands(&self) -> Vec<String> {
        let commands = |block: &Block| match block {
            Block::Line(line) => line.commands(),
            Block::Table { rows, .. } => rows.iter().flatten().flat_map(Line::commands).collect(),
            Block::Either { terminal, .. } => terminal.commands(),
        };
        self.0.iter().flat_map(commands).collect()
    }

    fn rows(&self, width: Option<usize>) -> Vec<Line> {
        let rows = |block: &Block| match (block, width) {
            (Block::Line(line), None) => vec![line.clone()],
            (Block::Line(line), Some(width)) => line.wrap(width),
            (Block::Table { rows, gap }, _) => table(rows, *gap, width.unwrap_or(usize::MAX)),
            (Block::Either { pipe, .. }, None) => pipe.rows(width),
            (Block::Either { terminal, .. }, Some(_)) => terminal.rows(width),
        };
        self.0.iter().flat_map(rows).collect()
    }
}

/// If the table is too wide, its widest column after the first is wrapped. If there is no room for that, it moves below each row.
fn table(rows: &[Vec<Line>], gap: usize, width: usize) -> Vec<Line> {
    let header = &rows[0];
    let most = |column: usize, measure: fn(&Line) -> usize| rows.iter().map(|row| measure(&row[column])).max().unwrap_or(0);
    let mut widths: Vec<usize> = (0..header.len()).map(|column| most(column, Line::width)).collect();
    let mut beside: Vec<usize> = (0..header.len()).collect();
    while let Some(widest) = beside.iter().skip(1).copied().max_by_key(|column| widths[*column]) {
        let others: usize = beside.iter().filter(|column| **column != widest).map(|column| widths[*column] + gap).sum();
        let room = width.saturating_sub(others);
        if room >= widths[widest] || room >= most(widest, Line::longest_word).max(NARROWEST) {
            widths[widest] = widths[widest].min(room);
            break;
        }
        beside.retain(|column| *column != widest);
    }
    let mut lines = Vec::new();
    for (index, row) in rows.iter().enumerate() {
        let cells: Vec<_> = beside.iter().map(|column| (row[*column].wrap(widths[*column]), widths[*column] + gap)).collect();
        for level in 0..cells.iter().map(|(cell, _)| cell.len()).max().unwrap_or(0) {
            let parts = cells.iter().map(|(cell, width)| cell.get(level).cloned().unwrap_or_default().pad(*width));
            lines.push(parts.fold(Line::default(), Line::then));
        }
        for column in (0..row.len()).filter(|column| index > 0 && !beside.contains(column) && row[*column].width() > 0) {
            let title = header[column].render(false).to_lowercase();
            lines.extend(Style::Dim.of(format!("  {title}: ")).hang().then(row[column].clone()).wrap(width));
        }
    }
    lines
}
