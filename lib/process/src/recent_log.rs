//! The end of this process's own log, kept in memory so that it can be served where there is no journal.

use std::collections::VecDeque;
use std::io::{self, Write};

use parking_lot::Mutex;

/// Bytes that are kept.
const CAPACITY: usize = 128 << 10;

static RECENT: Mutex<VecDeque<u8>> = Mutex::new(VecDeque::new());

/// Writes to standard error and keeps a copy.
pub(crate) struct Tee;

impl Write for Tee {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        append(&mut RECENT.lock(), lines, CAPACITY);
        io::stderr().write_all(lines).map(|()| lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// Makes room by dropping whole lines from the front. An entry larger than the buffer is not kept.
fn append(kept: &mut VecDeque<u8>, lines: &[u8], capacity: usize) {
    let Some(room) = capacity.checked_sub(lines.len()) else { return };
    while kept.len() > room {
        let first_line = kept.iter().position(|byte| *byte == b'\n').map_or(kept.len(), |end| end + 1);
        kept.drain(..first_line);
    }
    kept.extend(lines);
}

/// The newest log lines, oldest first; each entry starts with its time in RFC 3339.
pub fn text() -> String {
    String::from_utf8_lossy(RECENT.lock().make_contiguous()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_lines_are_dropped() {
        let mut kept = VecDeque::new();
        for line in ["one\n", "two\n", "longer than the buffer\n", "three\n"] {
            append(&mut kept, line.as_bytes(), 12);
        }
        assert_eq!(kept.make_contiguous(), b"two\nthree\n");
    }
}
