//! Which operations met a fault. A check says nothing about a fault during which it tried none.

use std::fmt;
use std::ops::RangeInclusive;

use serde::Serialize;

use super::History;
use crate::counted;
use crate::record::Micros;

/// Operations that were tried, whatever came of them. A transaction can be both.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Tried {
    pub reads: usize,
    pub writes: usize,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Exposure {
    pub on_victims: Tried,
    pub on_others: Tried,
}

impl fmt::Display for Tried {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} and {}", counted(self.reads, "read"), counted(self.writes, "write"))
    }
}

impl fmt::Display for Exposure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on its victims, {} on others", self.on_victims, self.on_others)
    }
}

/// The operations that overlap a time of the run. `is_victim` gets the name of a replica.
pub fn count(history: &History, time: &RangeInclusive<Micros>, is_victim: &dyn Fn(&str) -> bool) -> Exposure {
    let mut exposure = Exposure::default();
    for access in history.accesses.iter().take_while(|access| access.called <= history.origin + time.end()) {
        if access.returned < history.origin + time.start() && !access.is_open() {
            continue;
        }
        let tried = if is_victim(history.replica(access)) { &mut exposure.on_victims } else { &mut exposure.on_others };
        tried.reads += usize::from(access.is_read());
        tried.writes += usize::from(access.is_write());
    }
    exposure
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::super::{Access, Function};
    use super::*;

    #[test]
    fn an_operation_meets_a_fault_if_their_times_overlap() {
        let access =
            |client, function, called, returned| Access { returned, ..Access::new(client, function, Value::Null, called) };
        let accesses = vec![
            access(0, Function::Read, 101, 102),
            access(0, Function::Write, 103, 103),
            access(1, Function::Write, 104, 111),
            access(1, Function::Read, 115, 116),
            access(1, Function::Read, 121, 122),
        ];
        let history = History { clients: vec!["a".into(), "b".into()], accesses, origin: 100, ..History::default() };
        let exposure = count(&history, &(10..=20), &|replica| replica == "a");
        assert_eq!(exposure.to_string(), "0 reads and 1 write on its victims, 1 read and 1 write on others");
    }
}
