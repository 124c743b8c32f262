//! A story in a terminal. Pure.

use std::fmt::Write as _;

use super::Story;
use super::bar::{Segment, UNKNOWN};
use super::sentence::{clock, span};

/// Columns of the bar.
const WIDTH: i64 = 72;
/// Stages that the bar names.
const NAMED: usize = 8;
/// What a stage is drawn with, in turn.
const FILLS: [char; 8] = ['█', '▒', '░', '▓', '#', '=', '+', '-'];

/// Stages with the time that went into each, the longest first.
pub fn sums(segments: &[Segment]) -> Vec<(&str, i64)> {
    let mut sums: Vec<(&str, i64)> = Vec::new();
    for segment in segments {
        match sums.iter_mut().find(|(stage, _)| *stage == segment.stage) {
            Some((_, sum)) => *sum += segment.took_us,
            None => sums.push((&segment.stage, segment.took_us)),
        }
    }
    sums.sort_by_key(|(_, sum)| std::cmp::Reverse(*sum));
    sums
}

fn bar(out: &mut String, story: &Story) {
    let total: i64 = story.segments.iter().map(|segment| segment.took_us).sum();
    let sums = sums(&story.segments);
    let named: Vec<&str> = sums.iter().take(NAMED).map(|(stage, _)| *stage).collect();
    let fill = |stage: &str| match named.iter().position(|name| *name == stage) {
        _ if stage == UNKNOWN => '·',
        Some(index) => FILLS[index % FILLS.len()],
        None => ' ',
    };
    writeln!(out, "\n{} in all, from {}:", span(total), clock(story.began_us)).ok();
    let mut drawn = String::new();
    for column in 0..WIDTH {
        let at = total * (2 * column + 1) / (2 * WIDTH);
        let segment = story.segments.iter().find(|segment| segment.from_us + segment.took_us > at);
        drawn.push(segment.map_or(' ', |segment| fill(&segment.stage)));
    }
    let parts = sums.iter().take(NAMED).map(|(stage, sum)| format!("{} {stage} {}", fill(stage), span(*sum)));
    let more: i64 = sums.iter().skip(NAMED).map(|(_, sum)| sum).sum();
    let rest = (more > 0).then(|| format!("others {}", span(more)));
    writeln!(out, "  {drawn}\n  {}", parts.chain(rest).collect::<Vec<_>>().join("  ")).ok();
}

/// The whole story.
pub fn render(story: &Story) -> String {
    let mut out = format!("{}\n", story.sentence);
    if !story.segments.is_empty() {
        bar(&mut out, story);
    }
    if story.lines.is_empty() {
        return out;
    }
    let width = |of: fn(&super::Line) -> &str| story.lines.iter().map(|line| of(line).chars().count()).max().unwrap_or(0);
    let (process, what) = (width(|line| &line.process), width(|line| &line.what));
    writeln!(out).ok();
    for line in &story.lines {
        let took = if line.took_us > 0 { span(line.took_us) } else { String::new() };
        let mark = if line.failed { '✗' } else { ' ' };
        let times = if line.times > 1 { format!("  ×{}, last +{}", line.times, span(line.last_us)) } else { String::new() };
        let at = format!("+{}", span(line.at_us));
        let text = format!("{at:>12} {took:>8} {mark} {:<process$}  {:<what$}  {}{times}", line.process, line.what, line.result);
        writeln!(out, "{}", text.trim_end()).ok();
        for detail in &line.details {
            writeln!(out, "{:>24}   {detail}", "").ok();
        }
    }
    out
}
