//! When a row of answers becomes a result.
//!
//! Pure. Only consecutive answers of one kind count; attempts that could not be made count as nothing.

use k8s_openapi::api::core::v1::Probe;

use super::Answer;

/// A row of answers of one kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Row {
    well: bool,
    length: i32,
    result: Option<bool>,
}

impl Row {
    /// Takes in an answer; the result, where the row is now long enough for one.
    pub fn record(&mut self, probe: &Probe, answer: &Answer) -> Option<bool> {
        let well = answer.is_well()?;
        if self.length == 0 || self.well != well {
            (self.well, self.length) = (well, 0);
        }
        self.length = self.length.saturating_add(1);
        let needed = match well {
            true => probe.success_threshold.unwrap_or(1),
            false => probe.failure_threshold.unwrap_or(3),
        };
        (self.length >= needed.max(1)).then_some(well)
    }

    /// Whether a result is the first one, or differs from the one before.
    pub fn is_change(&mut self, result: bool) -> bool {
        self.result.replace(result) != Some(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_result_is_no_change() {
        let (probe, mut row) = (Probe::default(), Row::default());
        let answers = "ssfsffffs".chars().map(|answer| if answer == 's' { Answer::Success } else { Answer::Failure(String::new()) });
        let changes = answers.filter_map(|answer| row.record(&probe, &answer).filter(|result| row.is_change(*result)));
        assert_eq!(Vec::from_iter(changes), [true, false, true]);
    }

    #[test]
    fn only_rows_count() {
        let probe = Probe { failure_threshold: Some(3), success_threshold: Some(2), ..Probe::default() };
        let mut row = Row::default();
        let text: String = "ff?fsfsss?f"
            .chars()
            .map(|answer| {
                let answer = match answer {
                    's' => Answer::Success,
                    'f' => Answer::Failure(String::new()),
                    _ => Answer::Unknown(String::new()),
                };
                match row.record(&probe, &answer) {
                    None => '.',
                    Some(true) => 'S',
                    Some(false) => 'F',
                }
            })
            .collect();
        assert_eq!(text, "...F...SS..");
    }
}
