//! Promise 2: the events of a watch are a prefix of the archive's changes. That watchers catch up is part of promise 10.

use crate::record::{Change, Record, Watch, WatchEvent, short};
use crate::{Checked, Operation, Problem};

pub fn complete(record: &Record, cases: &mut usize) -> Checked {
    let archive = record.archive()?;
    for watch in &record.watches {
        let mut expected = archive.iter().filter(|change| change.revision > watch.after && change.key.starts_with(&watch.prefix));
        for (index, event) in watch.events.iter().enumerate() {
            *cases += 1;
            let due = expected.next();
            if !due.is_some_and(|due| is_event_of(event, due)) {
                return Err(explain(watch, index, due));
            }
        }
    }
    Ok(())
}

fn is_event_of(event: &WatchEvent, change: &Change) -> bool {
    event.revision == change.revision && event.key == change.key
}

/// The watch got its event at `index` where the change `due` should have come.
fn explain(watch: &Watch, index: usize, due: Option<&Change>) -> Problem {
    let received = |event: &WatchEvent| {
        Operation::at(event.at, &watch.watcher, format!("event for {} of revision {}", short(&event.key), event.revision))
    };
    let (before, event, later) = (&watch.events[..index], &watch.events[index], &watch.events[index + 1..]);
    let previous = before.last().map(received).into_iter();
    if let Some(first) = before.iter().find(|first| first.revision == event.revision && first.key == event.key) {
        return Problem::violated(format!("revision {} was delivered twice", event.revision), [first, event].map(received));
    }
    let Some(due) = due.filter(|due| due.revision < event.revision) else {
        let reason = format!("revision {} was delivered to one watch, but not to the observer's", event.revision);
        return Problem::violated(reason, previous.chain([received(event)]));
    };
    if let Some(late) = later.iter().find(|late| is_event_of(late, due)) {
        let reason = format!("revision {} was delivered after revision {}", due.revision, event.revision);
        return Problem::violated(reason, previous.chain([event, late].map(received)));
    }
    let skipped = due.operation(format_args!("{} changes", short(&due.key)));
    Problem::violated(format!("revision {} was never delivered", due.revision), previous.chain([skipped, received(event)]))
}
