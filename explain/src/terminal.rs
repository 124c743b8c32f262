//! Output for terminals.

/// Replaces control characters, so that a log line or an event's message cannot move the cursor or retitle the window.
pub fn printable(text: &str) -> String {
    text.replace("\r\n", "\n").replace(|c: char| c.is_control() && !matches!(c, '\n' | '\t'), "\u{fffd}")
}

/// Left-aligned columns, `gap` spaces apart, each as wide as its widest cell.
pub fn table<const N: usize>(rows: &[[String; N]], gap: usize) -> String {
    let widths: [usize; N] = std::array::from_fn(|column| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0));
    let line = |row: &[String; N]| {
        let cells: String = row
            .iter()
            .zip(widths)
            .map(|(cell, width)| format!("{cell}{}", " ".repeat(width + gap - cell.chars().count())))
            .collect();
        format!("{}\n", cells.trim_end())
    };
    rows.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escape_sequences_are_shown_not_obeyed() {
        assert_eq!(printable("a\u{1b}[2J\r\n\tb\rc\u{9b}"), "a\u{fffd}[2J\n\tb\u{fffd}c\u{fffd}");
    }

    #[test]
    fn a_long_cell_widens_its_column() {
        let rows = [["NAME", "N"], ["größerer-name", ""]].map(|row| row.map(str::to_owned));
        assert_eq!(table(&rows, 2), "NAME           N\ngrößerer-name\n");
    }
}
