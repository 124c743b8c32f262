//! Which lines of a followed log were sent already.
//!
//! Docker may repeat lines when it rotates a log file under a reader. Timestamps identify the duplicates: they have nanosecond
//! resolution and increase within each stream. Pure.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use jiff::Timestamp;

/// Lines that are remembered of each output. Engines were seen to repeat up to 850.
const REMEMBERED: usize = 4096;
/// Maximum timestamp reordering between stdout and stderr.
const SKEW: Duration = Duration::from_secs(1);

/// A line: when it was written, and what it says.
type Line = (Timestamp, u64);

/// What was sent of a log.
#[derive(Debug, Default)]
pub struct Sent {
    /// Standard output, standard error.
    outputs: [Output; 2],
}

#[derive(Debug, Default)]
struct Output {
    lines: VecDeque<Line>,
    /// While lines are repeated: the place of the next one among `lines`.
    replayed: Option<usize>,
    /// How many lines were sent with the last timestamp. Podman gives many the same.
    same: usize,
    /// After reconnecting: the last line sent, and the least number of lines with its timestamp that are still to skip.
    resumed: Option<(Line, usize)>,
}

impl Sent {
    /// Takes a line, or a part of one that the engine has cut; whether it is a repetition.
    pub fn is_repeated(&mut self, is_error: bool, written_at: Timestamp, text: &[u8]) -> bool {
        let mut hasher = DefaultHasher::new();
        text.hash(&mut hasher);
        self.outputs[usize::from(is_error)].is_repeated((written_at, hasher.finish()), text.ends_with(b"\n"))
    }

    /// The timestamp to resume reading from; `None` if nothing was sent yet.
    pub fn resume(&mut self) -> Option<Timestamp> {
        for output in &mut self.outputs {
            output.replayed = None;
            output.resumed = output.lines.back().map(|last| (*last, output.same));
        }
        let latest = self.outputs.iter().filter_map(|output| output.lines.back()).map(|line| line.0).max()?;
        latest.checked_sub(SKEW).ok()
    }
}

impl Output {
    fn is_repeated(&mut self, line: Line, is_whole: bool) -> bool {
        if let Some((last, same)) = self.resumed {
            if line.0 < last.0 {
                return true;
            }
            // A first read with `tail` may have begun amid the lines of one timestamp, so the count alone is not enough.
            let is_last = same <= 1 && line == last;
            self.resumed = (line.0 == last.0 && !is_last).then_some((last, same.saturating_sub(1)));
            if line.0 == last.0 {
                return true;
            }
        }
        if let Some(at) = self.replayed.take()
            && self.lines.get(at) == Some(&line)
        {
            self.replayed = Some(at + 1);
            return true;
        }
        // Parts of a line have the time of their line, and may be equal. So may whole lines if times are in seconds, as Podman 5.4's are.
        let is_unique = is_whole && line.0.subsec_nanosecond() != 0;
        let goes_back = self.lines.back().is_some_and(|last| line.0 < last.0 || is_unique && line == *last);
        if goes_back && let Some(at) = self.lines.iter().position(|known| *known == line) {
            self.replayed = Some(at + 1);
            return true;
        }
        if self.lines.len() == REMEMBERED {
            self.lines.pop_front();
        }
        self.same = if self.lines.back().is_some_and(|last| last.0 == line.0) { self.same + 1 } else { 1 };
        self.lines.push_back(line);
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(nanos: i128) -> Timestamp {
        Timestamp::from_nanosecond(1_700_000_000_000_000_000 + nanos).unwrap()
    }

    /// The lines that are passed on; `12e` is written to standard error at 12.
    fn passed(sent: &mut Sent, lines: &[&str]) -> Vec<String> {
        let new = |line: &&&str| {
            let time = line.trim_end_matches(|letter: char| !letter.is_ascii_digit()).parse().unwrap();
            !sent.is_repeated(line.ends_with('e'), at(time), format!("{line}\n").as_bytes())
        };
        lines.iter().filter(new).map(|line| (*line).to_owned()).collect()
    }

    #[test]
    fn what_an_engine_repeats_at_a_rotation_is_dropped() {
        let mut sent = Sent::default();
        let lines = ["1", "2", "3e", "4", "5", "2", "3e", "4", "5", "6", "6", "7e"];
        assert_eq!(passed(&mut sent, &lines), ["1", "2", "3e", "4", "5", "6", "7e"]);
    }

    #[test]
    fn equal_lines_are_kept_if_times_are_in_seconds() {
        assert_eq!(passed(&mut Sent::default(), &["0", "0", "0"]), ["0", "0", "0"]);
    }

    #[test]
    fn reading_resumes_amid_the_lines_of_one_timestamp() {
        let mut sent = Sent::default();
        passed(&mut sent, &["0"; 2 * REMEMBERED]);
        sent.resume();
        assert_eq!(passed(&mut sent, &["0"; 2 * REMEMBERED + 1]), ["0"]);

        let mut tail = Sent::default();
        passed(&mut tail, &["5c"]);
        tail.resume();
        assert_eq!(passed(&mut tail, &["5a", "5b", "5c", "5d"]), ["5d"]);
    }

    #[test]
    fn lines_of_a_clock_that_was_set_back_are_not() {
        let mut sent = Sent::default();
        assert_eq!(passed(&mut sent, &["100", "101", "1", "2", "101x"]), ["100", "101", "1", "2", "101x"]);
    }

    #[test]
    fn equal_parts_of_a_long_line_are_all_sent() {
        let mut sent = Sent::default();
        let part = [b'a'; 100];
        assert!(!sent.is_repeated(false, at(1), &part) && !sent.is_repeated(false, at(1), &part));
        assert_eq!(sent.resume(), Some(at(1 - 1_000_000_000)));
        assert!(
            sent.is_repeated(false, at(0), b"earlier")
                && sent.is_repeated(false, at(1), &part)
                && sent.is_repeated(false, at(1), &part)
        );
        assert!(!sent.is_repeated(false, at(1), b"its end\n"));
    }

    #[test]
    fn a_log_that_is_read_again_goes_on_where_it_was() {
        let mut sent = Sent::default();
        assert_eq!(sent.resume(), None);
        passed(&mut sent, &["1", "2e", "3"]);
        assert_eq!(sent.resume(), Some(at(3 - 1_000_000_000)));
        assert_eq!(passed(&mut sent, &["1", "2e", "3", "4", "5e"]), ["4", "5e"]);
    }
}
