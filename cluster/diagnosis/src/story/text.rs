//! A story in a terminal.

use balsa_terminal::{Style, Text};

use super::bar::{Activity, Segment, is_informative, totals};
use super::lines::Line;
use crate::time::span;

/// Columns of the bar.
const WIDTH: i64 = 72;
/// The characters of the longest activities; the others are summed up as blank.
const FILLS: [char; 8] = ['█', '▒', '░', '▓', '#', '=', '+', '-'];

fn bar(began: &str, segments: &[Segment]) -> Text {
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
    let mut text = Text::from(Style::Bold.of(format!("{} in total", span(total))).plain(format!(", from {began}:")));
    text.push(Style::Plain.of("  ").with(Style::Command, drawn.trim_end()));
    let pair = |pair: &[String]| Style::Plain.of(format!("  {:<35} {}", pair[0], pair[1..].concat()));
    text.append(Text::either(Style::Plain.of(format!("  {}", key.join("  "))), Text::from_iter(key.chunks(2).map(pair))));
    text
}

/// A terminal gets the compact form, which leaves room for the results in 80 columns.
fn table(lines: &[Line], is_compact: bool) -> Text {
    let widest = |cell: fn(&Line) -> String| lines.iter().map(|line| cell(line).chars().count()).max().unwrap_or(0);
    let process = widest(|line| line.process.clone());
    let at = if is_compact { widest(|line| span(line.at_us)) + 1 } else { 12 };
    let took = if is_compact { widest(Line::took) + 1 } else { 8 };
    let label = if is_compact { 0 } else { widest(Line::label) };
    let indent = if is_compact { at + took + process + 8 } else { 27 };
    let mut text = Text::default();
    for line in lines {
        let times = if line.times > 1 { format!("  ×{}, last +{}", line.times, span(line.last_us)) } else { String::new() };
        let (style, mark) = if line.failed { (Style::Bad, '✗') } else { (Style::Bold, ' ') };
        let row = Style::Dim.of(format!("{:>at$} {:>took$} ", format!("+{}", span(line.at_us)), line.took()));
        let row = row.with(style, mark).plain(format!(" {:<process$}  ", line.process)).hang_at(indent);
        text.push(row.with(style, format!("{:<label$}  ", line.label())).plain(&line.result).with(Style::Dim, times));
        for detail in line.details.iter().chain(&line.output) {
            text.push(Style::Plain.of("").pad(indent).with(Style::Dim, detail));
        }
    }
    text
}

pub fn render(mut text: Text, began: &str, segments: &[Segment], lines: &[Line]) -> Text {
    if is_informative(segments) {
        text.paragraph(bar(began, segments));
    }
    if !lines.is_empty() {
        text.paragraph(Text::either(table(lines, false), table(lines, true)));
    }
    text
}
