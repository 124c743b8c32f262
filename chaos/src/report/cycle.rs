//! Draws a cycle of transactions, for the terminal and as SVG: one below the other, with an arrow back to the first. Pure.

use balsa_checks::{Counterexample, Operation};

use super::{escaped, precise};

/// The height of a transaction's box, and of a box with the arrow below it.
const BOX: usize = 50;
const ROW: usize = 104;

fn title(number: usize, transaction: &Operation) -> String {
    format!("T{number} ({}, at {})", transaction.lane, precise(transaction.from))
}

pub fn text(example: &Counterexample) -> String {
    let mut out = String::new();
    for (number, (transaction, dependency)) in (1..).zip(example.operations.iter().zip(&example.cycle)) {
        let margin = if number == 1 { "┌─▶" } else { "│  " };
        out += &format!("  {margin} {}: {}\n", title(number, transaction), transaction.text);
        out += &format!("  │   │ {}: {}\n", dependency.kind, dependency.because);
        out += if number == example.cycle.len() { "  └───┘\n" } else { "  │   ▼\n" };
    }
    out
}

/// All text in it is escaped. Empty if the counterexample has no cycle.
pub fn svg(example: &Counterexample) -> String {
    if example.cycle.is_empty() {
        return String::new();
    }
    let label = |class: &str, x: usize, y: usize, text: &str| {
        format!(r#"<text class="{class}" x="{x}" y="{y}">{}</text>"#, escaped(&format!("{text:.150}")))
    };
    let mut body = String::new();
    for (index, (transaction, dependency)) in example.operations.iter().zip(&example.cycle).enumerate() {
        let top = 4 + index * ROW;
        let bottom = top + BOX;
        let next = top + ROW;
        body += &format!(r#"<rect class="box" x="48" y="{top}" width="1048" height="{BOX}" rx="6"/>"#);
        body += &label("title", 62, top + 20, &title(index + 1, transaction));
        body += &label("", 62, top + 39, &transaction.text);
        body += &label("bad", 102, bottom + 30, dependency.kind);
        body += &label("", 176, bottom + 30, &dependency.because);
        body += &if index + 1 < example.cycle.len() {
            format!(r#"<path class="arrow" d="M90 {bottom}V{}"/><path class="bad" d="M90 {next}l-6 -11h12z"/>"#, next - 10)
        } else {
            let middle = 4 + BOX / 2;
            format!(
                r#"<path class="arrow" d="M90 {bottom}V{next}H12V{middle}H38"/><path class="bad" d="M48 {middle}l-11 -6v12z"/>"#
            )
        };
    }
    format!(
        r#"<svg role=img aria-label="The cycle of transactions" viewBox="0 0 1100 {}">{body}</svg>"#,
        example.cycle.len() * ROW + 16
    )
}

#[cfg(test)]
mod tests {
    use balsa_checks::Dependency;

    use super::*;

    #[test]
    fn a_cycle_is_closed_and_its_text_stays_text() {
        let operations = vec![Operation::at(0, "<a>", "read"), Operation::at(1000, "b", "<append>")];
        let cycle = ["rw", "wr"].map(|kind| Dependency { kind, because: "<why>".to_owned() }).into();
        let example = Counterexample { operations, cycle, ..Counterexample::default() };
        let expected = [
            "  ┌─▶ T1 (<a>, at 0.000 s): read",
            "  │   │ rw: <why>",
            "  │   ▼",
            "  │   T2 (b, at 0.001 s): <append>",
            "  │   │ wr: <why>",
            "  └───┘",
        ];
        assert_eq!(text(&example).lines().collect::<Vec<_>>(), expected);
        assert_eq!(svg(&example).matches("&lt;").count(), 4);
    }
}
