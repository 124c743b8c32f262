//! Reads the end of a container's log: which line states the error, and whether errors still go on.

mod line;
#[cfg(test)]
mod tests;

use jiff::Timestamp;

use crate::upstream;
use crate::words::clipped;
use line::Kind;

/// Lines and bytes that are read at most, from the end.
pub const MAX_LINES: usize = 400;
pub const MAX_BYTES: usize = 256 * 1024;
/// Characters of a line that are kept, and of a line in a sentence.
const LINE_LENGTH: usize = 2000;
const QUOTE_LENGTH: usize = 300;
/// Messages that may follow the error of a program that ends, as it shuts down.
const SHUTDOWN: usize = 40;
/// Messages before an error that may belong to it.
const CHAIN: usize = 6;
/// Fewer errors than one in so many messages are rare.
const RARE: usize = 10;
/// Lines from which a log may have been read without its start.
const LONG: usize = 150;
/// Lines that are shown.
const SHOWN: usize = 5;
/// Seconds after which an error no longer describes a running program.
const RECENT: i64 = 600;
/// Seconds without an error after which errors have ended at the earliest.
const QUIET: i64 = 20;

pattern!(RECOVERY = r"\b([Cc]onnected|[Rr]econnected|established|[Ll]istening|[Rr]ecovered|is up|[Ss]erving|[Rr]eady to)\b");
pattern!(COLOUR = r"\x1b\[[\d;]*[mK]");

#[derive(Debug)]
struct Line {
    /// Unix time in seconds.
    at: i64,
    text: String,
    kind: Kind,
    has_cause: bool,
}

impl Line {
    fn is_failure(&self) -> bool {
        matches!(self.kind, Kind::Error | Kind::Outcome) || self.kind == Kind::Warning && self.has_cause
    }

    /// At any level: many programs log their retries as information.
    fn is_failed_call(&self) -> bool {
        // A warning may only mention a timeout that is set.
        let is_complaint = self.kind == Kind::Error || self.kind == Kind::Warning && line::says_failure(&self.text);
        (self.has_cause || is_complaint) && upstream::is_network_error(&self.text)
    }
}

#[derive(Debug, Default)]
pub struct Log {
    lines: Vec<Line>,
    /// Unix time in seconds.
    read_at: i64,
}

/// The errors of a program that still runs.
pub struct Errors<'l> {
    /// Without repetitions, the most telling first.
    pub lines: Vec<&'l str>,
    /// In how many different seconds one was logged.
    pub times: usize,
    pub last_us: i64,
    /// They repeat, and the next one is not overdue.
    pub is_ongoing: bool,
    /// The program's last message is an error.
    pub is_last: bool,
    /// One of them is more than a warning.
    pub is_severe: bool,
    /// They are few among the messages of their time, and none has a well-known cause.
    pub is_rare: bool,
}

/// A line in quotation marks. A long one loses its middle, because a chain of errors has its cause at the end.
pub fn quote(text: &str) -> String {
    let text = text.trim().replace('\t', " ");
    let length = text.chars().count();
    if length <= QUOTE_LENGTH {
        return format!("\"{text}\"");
    }
    format!("\"{}{}\"", clipped(&text, QUOTE_LENGTH / 2), String::from_iter(text.chars().skip(length - QUOTE_LENGTH / 2)))
}

/// The lines of recorded output that are worth showing.
pub fn excerpt(output: &str) -> Vec<String> {
    let log = Log::new(output, 0);
    log.excerpt(log.error())
}

/// Whether a line adds nothing to another but times and counters.
fn repeats(text: &str, other: &str) -> bool {
    other.replace(char::is_numeric, "").contains(text.replace(char::is_numeric, "").trim())
}

impl Log {
    /// A line may begin with its time, as from `kubectl logs --timestamps`. Others count as written when the log was read.
    pub fn new(text: &str, read_us: i64) -> Self {
        let read_at = read_us / 1_000_000;
        let text = &text[text.ceil_char_boundary(text.len().saturating_sub(MAX_BYTES))..];
        let newest = Vec::from_iter(text.lines().rev().take(MAX_LINES));
        let mut lines: Vec<Line> = Vec::new();
        let mut announced = 0;
        let mut is_in_traceback = false;
        for raw in newest.into_iter().rev() {
            let (first, rest) = raw.split_once(' ').unwrap_or((raw, ""));
            let (at, raw) = first.parse::<Timestamp>().map_or((read_at, raw), |time| (time.as_second(), rest));
            let raw = COLOUR.replace_all(raw.trim_end(), "");
            if raw.trim().is_empty() {
                continue;
            }
            let (text, level) = line::from_json(&raw).unwrap_or_else(|| (raw.to_string(), None));
            let text = clipped(&text, LINE_LENGTH);
            // Rust's anyhow numbers its causes.
            let is_numbered = text.starts_with("    ") && text.trim_start().starts_with(char::is_numeric);
            match lines.last_mut() {
                Some(last) if announced > 0 || is_numbered && last.text.starts_with("Caused by: 0: ") => {
                    last.text = clipped(&format!("{} {}", last.text, text.trim()), LINE_LENGTH);
                    last.kind = Kind::Error;
                    last.has_cause |= line::has_cause(&text);
                    announced = usize::saturating_sub(announced, 1);
                    continue;
                }
                // Node.js quotes the source above a caret.
                Some(last) if text.trim().chars().all(|c| c == '^') => last.kind = Kind::Detail,
                _ => {}
            }
            announced = line::announced(&text);
            // Spring Boot's advice follows its description of the error.
            let is_advice = lines.last().is_some_and(|last| last.text == "Action:");
            let mut kind = if is_advice { Kind::Detail } else { line::kind(&text, level) };
            // A traceback of Python ends with its exception, which may have any name.
            if is_in_traceback && kind != Kind::Detail {
                is_in_traceback = false;
                if line::is_other_exception(&text) {
                    kind = Kind::Error;
                }
            }
            is_in_traceback |= text.starts_with("Traceback ");
            lines.push(Line { at, has_cause: kind != Kind::Detail && line::has_cause(&text), text, kind });
        }
        Self { lines, read_at }
    }

    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    pub fn last(&self) -> Option<&str> {
        self.lines.last().map(|line| line.text.as_str())
    }

    /// The lines without stack frames, with their positions, the newest first.
    fn messages(&self) -> impl Iterator<Item = (usize, &Line)> {
        self.lines.iter().enumerate().rev().filter(|(_, line)| line.kind != Kind::Detail)
    }

    /// The position of the line that best states why the program ended.
    fn position(&self) -> Option<usize> {
        let find = |kind, within| self.messages().take(within).find(|(_, line)| line.kind == kind).map(|(index, _)| index);
        let warning = find(Kind::Warning, SHOWN);
        let ended_at = self.lines.last()?.at;
        // The program went on after such an error: for long, or until another complaint.
        let was_survived = |error: usize| {
            let until_complaint = find(Kind::Warning, 1).and_then(|last| self.lines.get(error..last)).unwrap_or_default();
            ended_at - self.lines[error].at > 3 * QUIET || until_complaint.iter().any(|line| line.kind == Kind::Info)
        };
        let error = find(Kind::Error, SHUTDOWN).filter(|error| !was_survived(*error));
        let last = self.messages().next().map_or(self.lines.len() - 1, |(index, _)| index);
        Some(error.or(warning).unwrap_or(last))
    }

    /// The line that best states why the program ended; its last message if none looks like an error.
    pub fn error(&self) -> Option<&str> {
        Some(&self.lines[self.position()?].text)
    }

    /// The errors directly before a line, the nearest first: the rest of a chain of exceptions.
    fn chain(&self, position: usize) -> impl Iterator<Item = (usize, &Line)> {
        let before = self.messages().skip_while(move |(index, _)| *index >= position).take(CHAIN);
        let before = before.take_while(|(_, line)| matches!(line.kind, Kind::Error | Kind::Outcome));
        before.filter(|(_, line)| line.kind == Kind::Error)
    }

    /// The error of a chain that adds most to its last one. Java prints the root cause last, and Python first.
    fn context(&self, position: usize) -> Option<usize> {
        let error = &self.lines[position];
        pattern!(REFERRAL = r"([Cc]heck|[Ss]ee) (the )?(logs?|above|previous)\b");
        if REFERRAL.is_match(&error.text) {
            return self
                .messages()
                .find(|(index, _)| *index < position)
                .filter(|(_, line)| line.kind != Kind::Info)
                .map(|(index, _)| index);
        }
        let is_root = error.text.starts_with("Caused by");
        let is_new = |line: &Line| !repeats(&line.text, &error.text) && !repeats(&error.text, &line.text);
        let others = Vec::from_iter(self.chain(position).filter(|(_, line)| is_new(line)));
        let found = match is_root {
            true => others.first(),
            false if error.has_cause => None,
            false => others.iter().find(|(_, line)| line.has_cause).or_else(|| others.last()),
        };
        found.map(|(index, _)| *index)
    }

    /// A line of this log in quotation marks, with the error that led to it: `"A", after "B"`.
    pub fn quote(&self, text: &str) -> String {
        let context = self.lines.iter().rposition(|line| line.text == text).and_then(|position| self.context(position));
        quote(text) + &context.map(|index| format!(", after {}", quote(&self.lines[index].text))).unwrap_or_default()
    }

    /// The lines that may tell why the program ended, the most telling first.
    pub fn final_errors(&self) -> Vec<&str> {
        let Some(position) = self.position() else { return Vec::new() };
        let error = &self.lines[position];
        // An earlier failed call does not explain an error of another kind.
        let is_vague = error.kind != Kind::Error || error.is_failed_call();
        let calls = self.messages().take(2 * CHAIN).filter(|(_, line)| is_vague && line.is_failed_call());
        let last = self.messages().take(3).filter(|(index, line)| line.kind != Kind::Info && (is_vague || *index > position));
        let others = self.chain(position).chain(last).chain(calls).map(|(_, line)| line);
        [error].into_iter().chain(others).map(|line| line.text.as_str()).collect()
    }

    /// Whether the last message says that something failed.
    pub fn ends_with_error(&self) -> bool {
        self.messages().next().is_some_and(|(_, line)| matches!(line.kind, Kind::Error | Kind::Outcome))
    }

    /// The same, or it is a warning.
    pub fn ends_with_complaint(&self) -> bool {
        self.ends_with_error() || self.messages().next().is_some_and(|(_, line)| line.kind == Kind::Warning)
    }

    /// Whether the program was failing when it was stopped: its last message is an error, or several of its last ones are.
    pub fn is_stuck(&self) -> bool {
        let failures = self.messages().take(CHAIN).filter(|(_, line)| line.is_failure() || line.is_failed_call());
        self.ends_with_error() || failures.count() > 1
    }

    /// Whether only warnings and errors follow a time, and they end with an error or went on for a while.
    pub fn has_only_complaints_after(&self, at_us: i64) -> bool {
        let at = at_us / 1_000_000;
        let later = Vec::from_iter(self.messages().map(|(_, line)| line).take_while(|line| line.at > at + 1));
        let went_on = later.len() > 2 && later[0].at - at > QUIET;
        (went_on || self.ends_with_error()) && later.iter().all(|line| !matches!(line.kind, Kind::Info | Kind::Plain))
    }

    /// Whether nothing was written in so many seconds before the log was read.
    pub fn is_silent_for(&self, seconds: i64) -> bool {
        self.lines.last().is_none_or(|line| self.read_at - line.at >= seconds)
    }

    /// When the current series of an error began. `None` if that may have been before the lines that were read.
    pub fn onset_us(&self, error: &str) -> Option<i64> {
        let mut series = Vec::from_iter(self.messages().filter(|(_, line)| line.is_failure()));
        // An error with the ID of its request never repeats.
        if series.iter().filter(|(_, line)| repeats(&line.text, error)).count() > 1 {
            series.retain(|(_, line)| repeats(&line.text, error));
        }
        series.dedup_by_key(|(_, line)| line.at);
        let gaps = || series.windows(2).map(|pair| pair[0].1.at - pair[1].1.at);
        let patience = QUIET.max(3 * gaps().take(2).max()?);
        let (_, first) = series[gaps().take_while(|gap| *gap <= patience).count()];
        let may_be_cut = self.lines.len() > LONG && first.at - self.lines[0].at <= patience;
        (!may_be_cut).then_some(first.at * 1_000_000)
    }

    /// If the access log ends with a series of only 4xx that still goes on: its start, and its last line.
    pub fn rejections(&self) -> Option<(i64, &str)> {
        let requests = self.messages().filter_map(|(_, one)| Some((one, line::served_status(&one.text)?)));
        let series = Vec::from_iter(requests.take_while(|(_, status)| (400..500).contains(status)).map(|(one, _)| one));
        let [last, _, _, .., first] = series[..] else { return None };
        let goes_on = last.at - first.at >= QUIET && self.read_at - last.at <= 3 * QUIET;
        goes_on.then_some((first.at * 1_000_000, last.text.as_str()))
    }

    /// The lines of the access log with their statuses, the newest first.
    pub fn responses(&self) -> impl Iterator<Item = (&str, u16)> {
        let recent = self.messages().take_while(|(_, one)| self.read_at - one.at < RECENT);
        recent.filter_map(|(_, one)| Some((one.text.as_str(), line::served_status(&one.text)?)))
    }

    /// The last messages of the last minute, each with whether it is an error.
    pub fn last_messages(&self) -> impl Iterator<Item = (&str, bool)> {
        let recent = self.messages().take_while(|(_, line)| self.read_at - line.at < 3 * QUIET).take(SHUTDOWN);
        recent.map(|(_, line)| (line.text.as_str(), line.is_failure()))
    }

    /// A complaint of another kind with which the series of an error began.
    pub fn origin_of(&self, error: &str) -> Option<&str> {
        let onset = self.onset_us(error)? / 1_000_000;
        let is_complaint = |line: &&Line| matches!(line.kind, Kind::Error | Kind::Warning);
        let first = self.lines.iter().filter(|line| (onset - QUIET..=onset).contains(&line.at)).find(is_complaint)?;
        let times = self.lines.iter().filter(|line| repeats(&line.text, &first.text)).count();
        (times < 3 && !repeats(&first.text, error)).then_some(&first.text)
    }

    /// The newest of the last lines that fits, details included.
    pub fn find(&self, fits: impl Fn(&str) -> bool) -> Option<&str> {
        self.lines.iter().rev().take(SHUTDOWN).map(|line| line.text.as_str()).find(|text| fits(text))
    }

    /// The recent errors.
    pub fn errors(&self) -> Option<Errors<'_>> {
        self.recent(Line::is_failure)
    }

    /// The recent errors of the network.
    pub fn failed_calls(&self) -> Option<Errors<'_>> {
        self.recent(Line::is_failed_call)
    }

    /// The recent refusals by an API server.
    pub fn refusals(&self) -> Option<Errors<'_>> {
        self.recent(|line| line.has_cause && upstream::forbidden(&line.text).is_some())
    }

    fn recent(&self, counts: fn(&Line) -> bool) -> Option<Errors<'_>> {
        let last_errors = self.messages().take_while(|(_, line)| line.is_failure());
        let is_last = self.ends_with_error() && last_errors.take(CHAIN).any(|(_, line)| counts(line));
        // A program that has been silent since an error may still be stuck with it.
        let until = if is_last { self.lines.last()?.at } else { self.read_at };
        let mut found =
            Vec::from_iter(self.messages().map(|(_, line)| line).filter(|line| until - line.at < RECENT && counts(line)));
        let newest = found.first()?.at;
        let gaps = Vec::from_iter(found.windows(2).map(|pair| pair[0].at - pair[1].at).filter(|gap| *gap > 0));
        // A busy program fills all that is read within a second.
        let is_flood = self.lines.len() > SHUTDOWN && self.read_at - self.lines[0].at < 3;
        let times = if is_flood { found.len() } else { gaps.len() + 1 };
        // A back-off doubles its pauses.
        let patience = gaps.iter().take(CHAIN).max().map_or(QUIET, |gap| (3 * gap).clamp(QUIET, RECENT));
        // A program that connects before each error has not recovered.
        let is_error = |(_, line): &(usize, &Line)| counts(line);
        let is_recovery = |(_, line): (usize, &Line)| !counts(line) && RECOVERY.is_match(&line.text);
        let oldest = found.last()?.at;
        let mut between = self.messages().skip_while(|one| !is_error(one)).take_while(|(_, line)| line.at > oldest);
        let has_recovered = self.messages().take_while(|one| !is_error(one)).any(is_recovery) && !between.any(is_recovery);
        let is_severe = found.iter().any(|line| line.kind == Kind::Error);
        let has_cause = found.iter().any(|line| line.has_cause && line.kind != Kind::Outcome);
        let is_rare = !has_cause && self.messages().filter(|(_, line)| line.at >= oldest).count() > RARE * found.len();
        // Errors of another kind may have ended long before.
        found.retain(|line| newest - line.at <= patience);
        found.sort_by_key(|line| line.kind == Kind::Outcome);
        let mut lines: Vec<&str> = Vec::new();
        for line in found.into_iter().take(3 * CHAIN) {
            if !lines.contains(&line.text.as_str()) {
                lines.push(&line.text);
            }
        }
        let is_ongoing = times > 1 && self.read_at - newest <= patience && !has_recovered;
        Some(Errors { lines, times, last_us: newest * 1_000_000, is_ongoing, is_last, is_severe, is_rare })
    }

    /// A few lines to show: the last ones, or else this error with what follows it. `…` marks a gap.
    pub fn excerpt(&self, error: Option<&str>) -> Vec<String> {
        let Some(last) = self.lines.len().checked_sub(1) else { return Vec::new() };
        let position = self.lines.iter().rposition(|line| Some(line.text.as_str()) == error).unwrap_or(last);
        let start = position.min(self.lines.len().saturating_sub(SHOWN));
        let context = self.context(position).filter(|index| *index < start);
        let mut shown = Vec::new();
        for index in context.into_iter().chain((start..=last).take(SHOWN)) {
            shown.push(clipped(&self.lines[index].text, 2 * QUOTE_LENGTH));
            if index + 1 < start || index + 1 == start + SHOWN && index < last {
                shown.push("…".to_owned());
            }
        }
        shown
    }
}
