//! A story as one page that needs no network: the sentence, where the time went, a waterfall with a lane per process, the steps. Pure.

use std::fmt::Write as _;

use balsa_chaos::escaped;

use super::bar::{Segment, UNKNOWN};
use super::sentence::{clock, span};
use super::text::sums;
use super::{Line, Story};

/// Stages that are named below the bar.
const NAMED: usize = 8;
/// Steps that are drawn, the first ones: a page stays small.
const DRAWN: usize = 2000;
/// Neutral colours of steps, by their place in the order of the time that they took. Green, orange and red are for states.
const COLOURS: usize = 8;

const STYLE: &str = "
:root{color-scheme:light dark;--bg:#fff;--fg:#1c2128;--dim:#667080;--rule:#dfe3e8;--bad:#c62828;--badbg:#fdecea;
--good:#2f9e6e;--wait:#e08a1e;--c0:#3b6fd4;--c1:#8a5bd0;--c2:#3a9bb5;--c3:#24406e;--c4:#c9a0dc;--c5:#9cc3ee;--c6:#8a7560;--c7:#7b8794;--none:#cfd6de}
@media(prefers-color-scheme:dark){:root{--bg:#14181d;--fg:#e4e8ed;--dim:#95a0ad;--rule:#2c333b;--bad:#ff8a80;--badbg:#3a1d1c;
--good:#66c99c;--wait:#f0b060;--c0:#7aa2f0;--c1:#b694ee;--c2:#74c4da;--c3:#4a6bab;--c4:#8a62a0;--c5:#cfe2f8;--c6:#b09a84;--c7:#9aa6b3;--none:#39424c}}
*{box-sizing:border-box}body{margin:0 auto;max-width:1180px;padding:28px 24px 60px;background:var(--bg);color:var(--fg);
font:15px/1.5 system-ui,sans-serif}h1{font-size:15px;font-weight:600;color:var(--dim);margin:0 0 6px}
.says{font-size:22px;line-height:1.35;margin:0 0 26px;overflow-wrap:anywhere}.says b{display:block}.bad .says b{color:var(--bad)}.bad .says{border-left:4px solid var(--bad);padding-left:14px}
h2{font-size:15px;margin:30px 0 8px}.bar{display:flex;margin-left:130px;height:26px;border-radius:4px;overflow:hidden;background:var(--none)}
.bar i{min-width:0}.key{display:flex;flex-wrap:wrap;gap:4px 18px;margin:8px 0 0 130px;padding:0;list-style:none;color:var(--dim)}
.key b{color:var(--fg);font-weight:600}.key i{display:inline-block;width:11px;height:11px;border-radius:2px;margin-right:6px}
.lane{display:grid;grid-template-columns:130px 1fr;border-top:1px solid var(--rule);align-items:center}
.lane span{color:var(--dim);overflow:hidden;text-overflow:ellipsis;white-space:nowrap}.track{position:relative;height:24px}
.track i{position:absolute;top:5px;height:14px;min-width:3px;border-radius:2px;background:var(--c0)}.track i.x{background:var(--bad);top:2px;height:20px}
.axis{display:flex;justify-content:space-between;margin-left:130px;color:var(--dim);font-size:13px}
table{border-collapse:collapse;width:100%}td{border-top:1px solid var(--rule);padding:5px 14px 5px 0;vertical-align:top}
td.n{text-align:right;white-space:nowrap;font-variant-numeric:tabular-nums;color:var(--dim)}td.w{white-space:nowrap}td.r{overflow-wrap:anywhere;width:60%}
tr.x td{background:var(--badbg)}tr.x td.k::before{content:'✗ ';color:var(--bad)}small{color:var(--dim);display:block}
";

fn state_colour(stage: &str) -> Option<&'static str> {
    match stage {
        UNKNOWN => Some("var(--none)"),
        "ready" => Some("var(--good)"),
        "not ready" => Some("var(--wait)"),
        "back-off" | "no node" => Some("repeating-linear-gradient(135deg,var(--bad) 0 2px,var(--badbg) 2px 7px)"),
        _ => None,
    }
}

/// The colour of a stage.
fn colour(order: &[(&str, i64)], stage: &str) -> String {
    let place = order.iter().filter(|(name, _)| state_colour(name).is_none()).position(|(name, _)| *name == stage);
    state_colour(stage).map_or_else(|| format!("var(--c{})", place.unwrap_or(COLOURS).min(COLOURS - 1)), str::to_owned)
}

/// The sentence, with its cause on a line of its own.
fn headline(sentence: &str) -> String {
    match sentence.split_once("): ") {
        Some((state, cause)) => format!("{}): <b>{}</b>", escaped(state), escaped(cause)),
        None => escaped(sentence),
    }
}

fn bar(out: &mut String, segments: &[Segment], order: &[(&str, i64)]) -> std::fmt::Result {
    let total: i64 = segments.iter().map(|segment| segment.took_us).sum();
    writeln!(out, "<h2>Where {} went</h2><div class=bar>", span(total))?;
    for segment in segments {
        let title = escaped(&format!("{} {}, {}", segment.stage, segment.process, span(segment.took_us)));
        let colour = colour(order, &segment.stage);
        write!(out, "<i style=\"flex:{} 0 0;background:{colour}\" title=\"{title}\"></i>", segment.took_us)?;
    }
    writeln!(out, "</div><ul class=key>")?;
    for (stage, sum) in order.iter().take(NAMED) {
        let colour = colour(order, stage);
        write!(out, "<li><i style=\"background:{colour}\"></i>{} <b>{}</b></li>", escaped(stage), span(*sum))?;
    }
    let more: i64 = order.iter().skip(NAMED).map(|(_, sum)| sum).sum();
    writeln!(out, "{}</ul>", if more > 0 { format!("<li>others <b>{}</b></li>", span(more)) } else { String::new() })
}

/// A lane per process, in the order in which they came in.
fn waterfall(out: &mut String, lines: &[Line], order: &[(&str, i64)]) -> std::fmt::Result {
    let in_bar: i64 = order.iter().map(|(_, sum)| sum).sum();
    let lines = &lines[..lines.len().min(DRAWN)];
    let end = |line: &Line| line.at_us + line.took_us;
    let total = lines.iter().map(end).max().unwrap_or(0).max(in_bar).max(1);
    let mut processes: Vec<&str> = Vec::new();
    for line in lines {
        if !processes.contains(&line.process.as_str()) {
            processes.push(&line.process);
        }
    }
    writeln!(out, "<h2>Steps by process</h2>")?;
    for process in processes {
        write!(out, "<div class=lane><span>{}</span><div class=track>", escaped(process))?;
        for line in lines.iter().filter(|line| line.process == process) {
            let percent = |us: i64| us as f64 * 100.0 / total as f64;
            let stage = line.what.split(" (").next().unwrap_or_default();
            let (class, colour) = if line.failed { (" class=x", String::new()) } else { ("", colour(order, stage)) };
            let style = if colour.is_empty() { String::new() } else { format!("background:{colour};") };
            let title = escaped(&format!("+{} {}: {} ({})", span(line.at_us), line.what, line.result, span(line.took_us)));
            let (left, width) = (percent(line.at_us.max(0)), percent(line.took_us));
            write!(out, "<i{class} style=\"{style}left:{left:.3}%;width:{width:.3}%\" title=\"{title}\"></i>")?;
        }
        writeln!(out, "</div></div>")?;
    }
    let ticks: Vec<String> = (0..=4).map(|tick| format!("<span>+{}</span>", span(total * tick / 4))).collect();
    writeln!(out, "<div class=axis>{}</div>", ticks.concat())
}

fn table(out: &mut String, lines: &[Line]) -> std::fmt::Result {
    writeln!(out, "<h2>Step by step</h2><table>")?;
    for line in lines {
        let times = if line.times > 1 {
            format!("<small>{} times, last at +{}</small>", line.times, span(line.last_us))
        } else {
            String::new()
        };
        let details: String = line.details.iter().map(|detail| format!("<small>{}</small>", escaped(detail))).collect();
        let took = if line.took_us > 0 { span(line.took_us) } else { String::new() };
        writeln!(
            out,
            "<tr{}><td class=n>+{}<td class=n>{took}<td class=w>{}<td class=\"w k\">{}<td class=r>{}{times}{details}",
            if line.failed { " class=x" } else { "" },
            span(line.at_us),
            escaped(&line.process),
            escaped(&line.what),
            escaped(&line.result),
        )?;
    }
    writeln!(out, "</table>")
}

/// The page.
pub fn render(story: &Story) -> String {
    let order = sums(&story.segments);
    let name = escaped(&story.object);
    let class = if story.lines.iter().any(|line| line.failed) && !story.sentence.contains(" is ready ") { "bad" } else { "" };
    let mut out = format!(
        "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content=\"width=device-width\"><title>{name}</title>\
         <style>{STYLE}</style><body class=\"{class}\"><h1>{name}, from {}</h1><p class=says>{}</p>\n",
        clock(story.began_us),
        headline(&story.sentence)
    );
    let write = |out: &mut String| -> std::fmt::Result {
        bar(out, &story.segments, &order)?;
        waterfall(out, &story.steps, &order)?;
        table(out, &story.lines)
    };
    // Writing to a String cannot fail.
    write(&mut out).ok();
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_users_wrote_stays_text() {
        let line = Line {
            at_us: 0,
            took_us: 5,
            process: "node1".to_owned(),
            what: "start (c)".to_owned(),
            result: "<script>alert(\"x\")</script>".to_owned(),
            failed: true,
            times: 2,
            last_us: 9,
            details: vec!["a & b".to_owned()],
        };
        let story = Story {
            object: "pod d/\"p".to_owned(),
            sentence: "<b>".to_owned(),
            began_us: 0,
            segments: Vec::new(),
            lines: vec![line.clone()],
            steps: vec![line],
            life: Default::default(),
        };
        let page = render(&story);
        assert!(!page.contains("<script") && !page.contains("<b>.") && page.contains("a &amp; b"), "{page}");
        assert!(!page.contains("http") && page.contains("pod d/&quot;p"));
    }
}
