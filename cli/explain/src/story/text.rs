//! A story in a terminal.

use super::bar::{Activity, Segment, is_informative, totals};
use super::lines::Line;
use crate::terminal;
use crate::time::span;

/// Columns of the bar.
const WIDTH: i64 = 72;
/// The characters of the longest activities; the others are summed up as blank.
const FILLS: [char; 8] = ['█', '▒', '░', '▓', '#', '=', '+', '-'];

fn bar(began: &str, segments: &[Segment]) -> String {
    let totals = totals(segments);
    let total: i64 = totals.iter().map(|(_, total)| total).sum();
    let fill = |activity: Activity| match activity {
        Activity::Unknown => '·',
        _ => totals.iter().zip(FILLS).find(|((known, _), _)| *known == activity).map_or(' ', |(_, fill)| fill),
    };
    let column = |column: i64| {
        let at = total * (2 * column + 1) / (2 * WIDTH);
        segments.iter().find(|segment| segment.from_us + segment.took_us > at).map_or(' ', |segment| fill(segment.activity))
    };
    let (named, others) = totals.split_at(totals.len().min(FILLS.len()));
    let mut key: Vec<String> =
        named.iter().map(|(activity, us)| format!("{} {} {}", fill(*activity), activity.label(), span(*us))).collect();
    key.extend((!others.is_empty()).then(|| format!("others {}", span(others.iter().map(|(_, us)| us).sum()))));
    let drawn: String = (0..WIDTH).map(column).collect();
    format!("\n{} in total, from {began}:\n  {}\n  {}\n", span(total), drawn.trim_end(), key.join("  "))
}

fn table(lines: &[Line]) -> String {
    let process = lines.iter().map(|line| line.process.chars().count()).max().unwrap_or(0);
    let label = lines.iter().map(|line| line.label().chars().count()).max().unwrap_or(0);
    let mut out = String::from("\n");
    for line in lines {
        let (at, mark) = (format!("+{}", span(line.at_us)), if line.failed { '✗' } else { ' ' });
        let times = if line.times > 1 { format!("  ×{}, last +{}", line.times, span(line.last_us)) } else { String::new() };
        let row = format!(
            "{at:>12} {:>8} {mark} {:<process$}  {:<label$}  {}{times}",
            line.took(),
            line.process,
            line.label(),
            line.result
        );
        out += &terminal::line(row.trim_end());
        out.push('\n');
        out.extend(line.details.iter().chain(&line.output).map(|detail| format!("{:>24}   {}\n", "", terminal::line(detail))));
    }
    out
}

pub fn render(sentence: &str, began: &str, segments: &[Segment], lines: &[Line]) -> String {
    let mut out = format!("{}\n", terminal::line(sentence));
    if is_informative(segments) {
        out += &bar(began, segments);
    }
    if !lines.is_empty() {
        out += &table(lines);
    }
    out
}
