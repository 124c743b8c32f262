//! The report's pictures as SVG: rows on one time axis, with the faults as bands behind them. Pure.

use std::collections::HashMap;

use balsa_api::pod::{is_ready, is_terminal};
use balsa_checks::Counterexample;
use balsa_checks::application::availability::Sample;
use balsa_checks::application::{Completion, History, figures};
use balsa_checks::history::Outcome;
use balsa_checks::record::{Micros, Object, Record};

use super::{Report, escaped, recovery};
use crate::application::lanes::{Lane, State};
use crate::application::{Observed, Trace};
use crate::cluster::short_name;
use crate::nemesis::Injection;
use crate::target::Target;
use crate::values::word;
use crate::workload::pods::UNREADY;

const LEFT: f64 = 170.0;
const WIDTH: f64 = 900.0;
const BUCKETS: usize = 150;
const MAX_CLIENTS: usize = 6;
/// The width of a character, roughly.
const CHARACTER: f64 = 7.2;
const BOLD: f64 = 8.0;
/// The most lines of labels above a pod's lane, and the most characters of its name.
const POD_LINES: usize = 3;
const POD_NAME: usize = 23;

struct Chart {
    from: Micros,
    to: Micros,
    /// The top of the next row.
    y: f64,
    body: String,
}

impl Chart {
    fn new(from: Micros, to: Micros) -> Self {
        Self { from, to: to.max(from + 1000), y: 4.0, body: String::new() }
    }

    fn x(&self, at: Micros) -> f64 {
        LEFT + WIDTH * (at.clamp(self.from, self.to) - self.from) as f64 / (self.to - self.from) as f64
    }

    fn rect(&mut self, class: &str, [left, right]: [f64; 2], y: f64, height: f64) {
        let width = (right - left).max(2.0);
        self.body +=
            &format!("<rect class=\"{class}\" x=\"{left:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\"/>");
    }

    fn text(&mut self, class: &str, x: f64, y: f64, text: &str) {
        self.body += &format!("<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\">{}</text>", escaped(text));
    }

    fn end_row(&mut self, title: &str, height: f64) {
        self.text("", 0.0, self.y + 18.0, title);
        self.y += height;
        self.rect("rule", [0.0, LEFT + WIDTH], self.y, 1.0);
    }

    /// A row of labelled bars; one that would overlap another goes to a further line.
    fn bars<'a>(&mut self, title: &str, bars: impl Iterator<Item = (&'a str, [Micros; 2], String)>) {
        let mut line_ends: Vec<f64> = Vec::new();
        for (class, span, label) in bars {
            let ([left, right], width) =
                (span.map(|at| self.x(at)), label.chars().count() as f64 * if class == "bad" { BOLD } else { CHARACTER });
            let start = left.min(LEFT + WIDTH - width).max(LEFT);
            let line = line_ends.iter().position(|end| *end <= start).unwrap_or(line_ends.len());
            line_ends.resize(line_ends.len().max(line + 1), 0.0);
            line_ends[line] = right.max(start + width + 4.0);
            let y = self.y + 32.0 * line as f64;
            self.text(if class == "bad" { class } else { "" }, start, y + 18.0, &label);
            self.rect(class, [left, (right - 2.0).max(left + 5.0)], y + 23.0, 8.0);
        }
        if !line_ends.is_empty() {
            self.end_row(title, 32.0 * line_ends.len() as f64 + 5.0);
        }
    }

    fn faults(&mut self, report: &Report) {
        let (from, to) = (self.from, self.to);
        let visible = report.injections().filter(|fault| fault.to >= from && fault.from <= to);
        // The names of a workload's pods would fill the row; the table of faults has them.
        let label = |fault: &Injection| match &fault.target {
            Some(pods @ Target::Pods(_)) if !pods.is_exact() => format!("{} {pods}", word(&fault.kind)),
            _ => fault.label.clone(),
        };
        self.bars("faults", visible.map(|fault| ("fault", [fault.from, fault.to], label(fault))));
    }

    /// A row with a column per bucket; `scale` maps a value to its relative height.
    fn columns(&mut self, title: &str, unit: &str, class: &str, values: &[f64], scale: fn(f64) -> f64) {
        let (top, width) = (values.iter().copied().fold(0.0, f64::max), WIDTH / BUCKETS as f64);
        for (bucket, value) in values.iter().enumerate().filter(|(_, value)| **value > 0.0) {
            let (left, height) = (LEFT + width * bucket as f64, (40.0 * scale(*value) / scale(top)).max(1.5));
            self.rect(class, [left, left + width - 1.0], self.y + 46.0 - height, height);
        }
        self.text("dim", 0.0, self.y + 35.0, &format!("up to {top:.0}{unit}"));
        self.end_row(title, 46.0);
    }

    /// A row with a column per bucket, in which the parts are stacked, each as its share of the highest column.
    fn stacks(&mut self, title: &str, legend: &str, parts: &[(&str, [f64; BUCKETS])]) {
        let total = |bucket: usize| parts.iter().map(|(_, values)| values[bucket]).sum::<f64>();
        let (top, width) = ((0..BUCKETS).map(total).fold(0.0, f64::max), WIDTH / BUCKETS as f64);
        self.text("title", 0.0, self.y + 17.0, title);
        for bucket in 0..BUCKETS {
            let (left, mut bottom) = (LEFT + width * bucket as f64, self.y + 62.0);
            for (class, values) in parts.iter().filter(|(_, values)| values[bucket] > 0.0) {
                let height = (38.0 * values[bucket] / top).max(2.0);
                bottom -= height;
                self.rect(class, [left, left + width - 1.0], bottom, height);
            }
        }
        for (line, words) in (0..).zip(legend.split('\n')) {
            self.text("dim", 0.0, self.y + 34.0 + 13.0 * f64::from(line), words);
        }
        self.end_row("", 64.0);
    }

    /// The shares of each kind of event in each bucket.
    fn shares<const N: usize>(&self, events: impl Iterator<Item = (Micros, usize)>) -> [[f64; BUCKETS]; N] {
        let mut counts = [[0.0; BUCKETS]; N];
        events.for_each(|(at, kind)| counts[kind][self.bucket(at)] += 1.0);
        let totals: [f64; BUCKETS] = std::array::from_fn(|bucket| counts.iter().map(|row| row[bucket]).sum());
        counts.map(|row| std::array::from_fn(|bucket| row[bucket] / totals[bucket].max(1.0)))
    }

    /// A row for each of the first clients.
    fn history(&mut self, title: &str, history: &History, harmful: &[usize]) {
        // A reader tries too seldom to fill a row.
        let writers = history.clients.iter().enumerate().filter(|(client, _)| !history.extra_readers.contains(client));
        let mut names: Vec<&String> = writers.map(|(_, name)| name).collect();
        names.sort();
        names.dedup();
        for name in names.into_iter().take(MAX_CLIENTS) {
            let own = history.accesses.iter().enumerate().filter(|(_, access)| history.clients[access.client] == *name);
            let kinds = own.filter(|(_, access)| access.called >= history.origin).map(|(index, access)| {
                let kind =
                    if harmful.binary_search(&index).is_ok() { 2 } else { usize::from(access.completion != Completion::Ok) };
                (history.in_run(access.called), kind)
            });
            let [ok, failed, lost] = self.shares(kinds);
            let legend = if harmful.is_empty() {
                "blue: succeeded\ngrey: failed or unknown"
            } else {
                "blue: succeeded\ngrey: failed or unknown\nred: acknowledged, but lost"
            };
            self.stacks(&format!("{title}: {name}"), legend, &[("bad", lost), ("ok", ok), ("none", failed)]);
        }
    }

    /// The highest latency of a success in each bucket, in milliseconds.
    fn slowest(&self, samples: &[Sample]) -> [f64; BUCKETS] {
        let mut slowest = [0.0f64; BUCKETS];
        for sample in samples.iter().filter(|sample| sample.error.is_none()) {
            let slowest = &mut slowest[self.bucket(sample.at)];
            *slowest = slowest.max(sample.took as f64 / 1000.0);
        }
        slowest
    }

    fn application(&mut self, Observed { check, trace, .. }: &Observed) {
        match trace {
            Trace::None => {}
            Trace::Samples(samples) => {
                let [ok, failed] = self.shares(samples.iter().map(|sample| (sample.at, usize::from(sample.error.is_some()))));
                self.stacks(check, "blue: succeeded\nred: failed", &[("bad", failed), ("ok", ok)]);
                self.columns("its latency", " ms", "ok", &self.slowest(samples), std::convert::identity);
            }
            Trace::Ready(looks) => {
                let [mut ready, mut missing] = [[0.0; BUCKETS]; 2];
                for (at, [found, wanted]) in looks {
                    ready[self.bucket(*at)..].fill(*found as f64);
                    missing[self.bucket(*at)..].fill(wanted.saturating_sub(*found) as f64);
                }
                self.stacks(check, "blue: pods ready\nred: not ready", &[("ok", ready), ("bad", missing)]);
            }
            Trace::History(history) => {
                self.history(check, history, &history.lost());
                let samples = figures::samples(history);
                self.columns("its latency", " ms, log scale", "ok", &self.slowest(&samples), f64::ln_1p);
                let mut errors = [0.0; BUCKETS];
                for sample in samples.iter().filter(|sample| sample.error.is_some()) {
                    errors[self.bucket(sample.at)] += BUCKETS as f64 * 1e6 / self.to as f64;
                }
                self.columns("its errors", " per second", "bad", &errors, std::convert::identity);
            }
        }
    }

    /// A pod's states as a bar, with the faults that hit it and its events above.
    fn pod(&mut self, report: &Report, lane: &Lane) {
        let hits = report.hits(lane).map(|fault| ("fault", [fault.from, fault.to], word(&fault.kind)));
        let mut marks: Vec<_> =
            hits.chain(lane.events.iter().map(|(at, text)| ("event", [*at; 2], format!("{text:.40}")))).collect();
        marks.sort_by_key(|(_, span, _)| *span);
        let mut line_ends = [0.0; POD_LINES];
        for (class, [from, _], label) in &marks {
            let width = label.chars().count() as f64 * CHARACTER;
            let start = self.x(*from).min(LEFT + WIDTH - width);
            // The table of pods has the labels for which there is no room.
            if let Some(line) = line_ends.iter().position(|end| *end <= start) {
                line_ends[line] = start + width;
                self.text(&format!("small {class}"), start, self.y + 14.0 + 13.0 * line as f64, label);
            }
        }
        let top = self.y + 11.0 + 13.0 * line_ends.iter().filter(|end| **end > 0.0).count() as f64;
        let ends = lane.states.iter().skip(1).map(|(at, _)| *at).chain([self.to]);
        for ((from, state), to) in lane.states.iter().zip(ends) {
            let class = match state {
                State::Ready => "ok",
                State::NotReady => "bad",
                State::Terminating => "none",
                State::Gone => continue,
            };
            self.rect(class, [self.x(*from), self.x(to)], top, 9.0);
        }
        for (class, span, _) in marks {
            self.rect(class, span.map(|at| self.x(at)), top - 6.0, if class == "fault" { 5.0 } else { 17.0 });
        }
        // Pods of one workload differ at the end of their names.
        let name = short_name(&lane.pod);
        let end = name.len().checked_sub(POD_NAME).filter(|cut| *cut > 0).and_then(|cut| name.get(cut + 1..));
        self.text("small", 0.0, top + 8.0, &end.map_or_else(|| name.to_owned(), |end| format!("…{end}")));
        self.end_row("", top + 16.0 - self.y);
    }

    fn pods(&mut self, report: &Report) {
        let lanes = report.shown_pods();
        if !lanes.is_empty() {
            self.text("title", 0.0, self.y + 17.0, "pods");
            self.text("dim", LEFT, self.y + 17.0, "blue: ready · red: not ready · grey: terminating · brown: hit by a fault");
            self.y += 22.0;
        }
        lanes.into_iter().for_each(|lane| self.pod(report, lane));
    }

    fn bucket(&self, at: Micros) -> usize {
        (((self.x(at) - LEFT) / WIDTH * BUCKETS as f64) as usize).min(BUCKETS - 1)
    }

    fn finish(mut self, report: &Report, title: &str) -> String {
        let (rows, from, to) = (std::mem::take(&mut self.body), self.from, self.to);
        for fault in report.injections().filter(|fault| fault.to >= from && fault.from <= to) {
            self.rect("band", [self.x(fault.from), self.x(fault.to)], 4.0, self.y - 4.0);
        }
        let mut steps = (3..12).flat_map(|power| [1, 2, 5].map(|digit| digit * 10u64.pow(power)));
        let step = steps.find(|step| (to - from) / step <= 10).unwrap_or(to);
        for at in (from.div_ceil(step)..=to / step).map(|tick| tick * step) {
            self.rect("rule", [self.x(at); 2], self.y, 6.0);
            self.text("dim middle", self.x(at), self.y + 20.0, &format!("{} s", at as f64 / 1e6));
        }
        format!("<svg role=img aria-label=\"{title}\" viewBox=\"0 0 1100 {:.0}\">{}{rows}</svg>", self.y + 28.0, self.body)
    }
}

/// The operations of a counterexample, a lane per client.
pub fn lanes(report: &Report, example: &Counterexample) -> String {
    let operations = &example.operations;
    let from = operations.iter().map(|operation| operation.from).min().unwrap_or(0);
    let to = operations.iter().map(|operation| operation.to).max().unwrap_or(0);
    let span = (to - from).max(2000);
    let mut chart = Chart::new(from.saturating_sub(span / 20), to + span * 3 / 4);
    chart.faults(report);
    for (index, first) in operations.iter().enumerate() {
        if operations[..index].iter().all(|earlier| earlier.lane != first.lane) {
            let own = (1..).zip(operations).filter(|(_, operation)| operation.lane == first.lane).map(|(number, operation)| {
                let (class, sign) = if number == operations.len() { ("bad", "✗ ") } else { ("ok", "") };
                (class, [operation.from, operation.to], format!("{sign}{number}. {:.110}", operation.text))
            });
            chart.bars(&first.lane, own);
        }
    }
    chart.finish(report, "The counterexample's operations in time")
}

/// The numbers of the workload's pods that are ready, and that are starting or terminating, per bucket.
fn pod_counts(chart: &Chart, record: &Record) -> [[f64; BUCKETS]; 2] {
    let (mut counts, mut pods) = ([[0.0; BUCKETS]; 2], HashMap::new());
    for change in &record.changes {
        let name = change.pod_name().and_then(|name| name.strip_prefix(&record.namespace)?.strip_prefix('/'));
        let Some(name) = name.filter(|name| *name != UNREADY) else { continue };
        match &change.object {
            Object::Pod(pod) if !is_terminal(pod) => {
                pods.insert(name, is_ready(pod.as_ref()) && pod.metadata.deletion_timestamp.is_none())
            }
            _ => pods.remove(name),
        };
        let ready = pods.values().filter(|is_ready| **is_ready).count();
        for (row, count) in counts.iter_mut().zip([ready, pods.len() - ready]) {
            row[chart.bucket(change.at)..].fill(count as f64);
        }
    }
    counts
}

/// The whole run: violations, faults, the application's checks; then leaders, operations, latency and pods of the workload.
pub fn timeline(report: &Report) -> String {
    let record = &report.record;
    let mut chart = Chart::new(0, record.end.at);
    let violations = report.counterexamples().filter_map(|(finding, example)| {
        let last = example.operations.last()?;
        Some(("bad", example.began.map_or([last.from, last.to], |began| [began; 2]), format!("✗ {}", finding.check)))
    });
    chart.bars("violations", violations);
    chart.faults(report);
    report.application.iter().for_each(|observed| chart.application(observed));
    chart.pods(report);
    if !report.has_workload() {
        return chart.finish(report, "The run in time");
    }
    let terms = report.terms.iter().map(|term| ("ok", [term.from, term.to], format!("{} ({})", term.leader, term.term)));
    chart.bars("store leader (term)", terms);

    let [mut succeeded, mut failed, mut slowest] = [[0.0f64; BUCKETS]; 3];
    let per_second = BUCKETS as f64 * 1e6 / chart.to as f64;
    for event in record.history.iter().filter(|event| event.outcome != Outcome::Unknown) {
        let bucket = chart.bucket(event.returned);
        succeeded[bucket] += per_second;
        slowest[bucket] = slowest[bucket].max((event.returned - event.called) as f64 / 1000.0);
    }
    recovery::errors(record).for_each(|event| failed[chart.bucket(event.called)] += per_second);
    let linear = std::convert::identity;
    chart.columns("successful operations", " per second", "ok", &succeeded, linear);
    chart.columns("errors and timeouts", " per second", "bad", &failed, linear);
    chart.columns("highest latency", " ms, log scale", "ok", &slowest, f64::ln_1p);
    if record.has_pods {
        let [ready, changing] = pod_counts(&chart, record);
        chart.columns("pods ready", "", "ok", &ready, linear);
        chart.columns("pods not ready", "", "fault", &changing, linear);
    }
    chart.finish(report, "The run in time")
}
