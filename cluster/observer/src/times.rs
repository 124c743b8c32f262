//! When each revision was heard of, and which were missed. Pure.

use std::fmt;

/// Moments nearer to each other than this are not told apart, milliseconds.
const RESOLUTION: i64 = 250;

/// A revision, and when it was heard of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// The store's revision.
    pub revision: i64,
    /// Unix time in milliseconds.
    pub at: i64,
}

/// Revisions that the store had compacted before they could be read; both ends are missing too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// The first one.
    pub from: i64,
    /// The last one.
    pub to: i64,
}

/// One line of the journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Line {
    /// `REVISION MILLISECONDS`
    Moment(Moment),
    /// `gap FROM TO`
    Gap(Gap),
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Moment(Moment { revision, at }) => write!(f, "{revision} {at}"),
            Self::Gap(Gap { from, to }) => write!(f, "gap {from} {to}"),
        }
    }
}

impl Line {
    /// `None` for a line that was cut off by a crash.
    pub fn parse(text: &str) -> Option<Self> {
        let pair = |text: &str| {
            let (first, second) = text.split_once(' ')?;
            Some((first.parse().ok()?, second.parse().ok()?))
        };
        match text.strip_prefix("gap ") {
            Some(rest) => pair(rest).map(|(from, to)| Self::Gap(Gap { from, to })),
            None => pair(text).map(|(revision, at)| Self::Moment(Moment { revision, at })),
        }
    }
}

/// All moments and gaps, in order.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Times {
    moments: Vec<Moment>,
    gaps: Vec<Gap>,
    /// Came too soon after the last moment to be one; becomes one when something newer comes.
    latest: Option<Moment>,
}

impl Times {
    /// Takes a line of the journal.
    pub fn add(&mut self, line: Line) {
        match line {
            Line::Gap(gap) => self.gaps.push(gap),
            Line::Moment(moment) if self.moments.last().is_none_or(|last| last.revision < moment.revision) => {
                self.moments.push(moment)
            }
            Line::Moment(_) => {}
        }
    }

    /// Notes that a revision was heard of. Returns the lines that the journal gets for it.
    pub fn note(&mut self, moment: Moment) -> Vec<Line> {
        let last = self.latest.or_else(|| self.moments.last().copied());
        if last.is_some_and(|last| moment.revision <= last.revision) {
            return Vec::new();
        }
        // A clock that is set back does not change the order.
        let moment = Moment { at: last.map_or(moment.at, |last| moment.at.max(last.at)), ..moment };
        if self.moments.last().is_some_and(|last| moment.at - last.at < RESOLUTION) {
            self.latest = Some(moment);
            return Vec::new();
        }
        let mut lines = self.settle();
        self.moments.push(moment);
        lines.push(Line::Moment(moment));
        lines
    }

    /// Makes a moment of the latest one, whatever comes. Returns its line for the journal.
    pub fn settle(&mut self) -> Vec<Line> {
        let latest = self.latest.take();
        self.moments.extend(latest);
        latest.map(Line::Moment).into_iter().collect()
    }

    /// The newest revision that had been heard of at a time.
    pub fn at(&self, at: i64) -> Option<Moment> {
        if let Some(latest) = self.latest.filter(|latest| latest.at <= at) {
            return Some(latest);
        }
        let behind = self.moments.partition_point(|moment| moment.at <= at);
        behind.checked_sub(1).map(|index| self.moments[index])
    }

    /// A revision with the time at which it had been heard of.
    pub fn of(&self, revision: i64) -> Option<Moment> {
        let index = self.moments.partition_point(|moment| moment.revision < revision);
        let heard = self.moments.get(index).or(self.latest.as_ref())?;
        Some(Moment { revision, at: heard.at })
    }

    /// The gap that a revision lies in.
    pub fn gap(&self, revision: i64) -> Option<Gap> {
        self.gaps.iter().find(|gap| (gap.from..=gap.to).contains(&revision)).copied()
    }

    /// The revision that halves those recorded from `first` to `last`. Gaps do not count: a restore skips billions.
    pub fn middle(&self, first: i64, last: i64) -> i64 {
        let gaps = || self.gaps.iter().filter(|gap| first < gap.from && gap.to < last);
        let length = |gap: &Gap| gap.to - gap.from + 1;
        let recorded = last - first - gaps().map(length).sum::<i64>();
        gaps()
            .fold(first + recorded.max(0) / 2, |middle, gap| if gap.from <= middle { middle + length(gap) } else { middle })
            .min(last)
    }

    /// Forgets what was before a revision, but the moment that holds there. Returns how many lines went.
    pub fn forget(&mut self, before: i64) -> usize {
        let lines = self.moments.len() + self.gaps.len();
        let index = self.moments.partition_point(|moment| moment.revision <= before);
        self.moments.drain(..index.saturating_sub(1));
        self.gaps.retain(|gap| gap.to >= before);
        lines - self.moments.len() - self.gaps.len()
    }

    /// The journal as it would be written now.
    pub fn lines(&self) -> impl Iterator<Item = Line> + '_ {
        self.gaps.iter().copied().map(Line::Gap).chain(self.moments.iter().copied().map(Line::Moment))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(moments: &[(i64, i64)]) -> Times {
        let mut times = Times::default();
        for (revision, at) in moments {
            times.note(Moment { revision: *revision, at: *at });
        }
        times
    }

    #[test]
    fn a_time_leads_to_the_newest_revision_then() {
        let times = times(&[(5, 1000), (6, 1100), (9, 1200), (12, 5000)]);
        let revision_at = |at| times.at(at).map(|moment| moment.revision);
        assert_eq!(
            [999, 1000, 1199, 1200, 4999, 5000, 9000].map(revision_at),
            [None, Some(5), Some(5), Some(9), Some(9), Some(12), Some(12)]
        );
        assert_eq!(
            [5, 7, 10, 13].map(|revision| times.of(revision).map(|moment| moment.at)),
            [Some(1000), Some(1200), Some(5000), None]
        );
    }

    #[test]
    fn the_latest_counts_before_it_is_written() {
        let mut times = times(&[(5, 1000), (6, 1100)]);
        assert_eq!(times.at(1100).map(|moment| moment.revision), Some(6));
        assert_eq!(times.of(6).map(|moment| moment.at), Some(1100));
        assert_eq!(times.settle(), [Line::Moment(Moment { revision: 6, at: 1100 })]);
        assert!(times.settle().is_empty() && times.note(Moment { revision: 6, at: 9000 }).is_empty());
    }

    #[test]
    fn a_clock_that_is_set_back_keeps_the_order() {
        let times = times(&[(5, 9000), (6, 1000), (7, 9500)]);
        assert_eq!(times.at(9000).map(|moment| moment.revision), Some(6));
        assert_eq!(times.at(9500).map(|moment| moment.revision), Some(7));
    }

    #[test]
    fn the_journal_comes_back_and_is_trimmed() {
        let mut written = times(&[(5, 1000), (6, 2000), (7, 3000), (8, 4000)]);
        written.add(Line::Gap(Gap { from: 2, to: 3 }));
        written.add(Line::Gap(Gap { from: 6, to: 6 }));
        let text: Vec<String> = written.lines().map(|line| line.to_string()).collect();
        let mut read = Times::default();
        text.iter().filter_map(|line| Line::parse(line)).for_each(|line| read.add(line));
        assert_eq!(read, written);
        assert_eq!((read.gap(3), read.gap(4)), (Some(Gap { from: 2, to: 3 }), None));
        assert_eq!(read.forget(6), 2, "a gap, and the moment before the one that holds at 6");
        assert_eq!((read.at(1500), read.at(2500).map(|moment| moment.revision)), (None, Some(6)));
        assert_eq!((Line::parse("12 "), Line::parse("gap 1"), Line::parse("")), (None, None, None));
    }
}
