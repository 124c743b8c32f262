//! The worker's end of the connection to its command: its standard input and output.

use std::io::{self, Read, Write, stdin, stdout};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use balsa_cluster::disk::preflight::{ROOM, free_bytes};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::de::DeserializeOwned;

use crate::manifest::megabytes;
use crate::protocol::Message;

/// Progress is reported, and the disk checked, after this time or this many bytes.
const INTERVAL: Duration = Duration::from_millis(200);
const INTERVAL_BYTES: u64 = 8 << 20;

pub fn send(message: &Message) -> io::Result<()> {
    writeln!(stdout(), "{}", serde_json::to_string(message)?)
}

/// The next line; `None` when the command has ended.
pub fn receive<T: DeserializeOwned>() -> io::Result<Option<T>> {
    let mut line = String::new();
    stdin().read_line(&mut line)?;
    if line.ends_with('\n') { Ok(Some(serde_json::from_str(&line)?)) } else { Ok(None) }
}

/// Fails if the command was killed: the engine has then closed our input.
pub fn check_command() -> Result<()> {
    let input = stdin();
    let mut watched = [PollFd::new(&input, PollFlags::HUP)];
    poll(&mut watched, Some(&Timespec::default()))?;
    ensure!(watched[0].revents().is_empty(), "the command was interrupted");
    Ok(())
}

/// Fails before the disk is so full that nodes evict their pods.
pub fn check_room(folder: &Path, needed: u64) -> Result<()> {
    let free = free_bytes(folder)?;
    ensure!(
        free >= ROOM + needed + 2 * INTERVAL_BYTES,
        "the disk is too full for a copy: {} are left, and clusters need {} to stay free. Nothing was changed: free space on the \
         engine's machine, for example by deleting a snapshot",
        megabytes(free),
        megabytes(ROOM)
    );
    Ok(())
}

/// The `Tick` of long work, which `writes_to` this folder.
pub fn progress(writes_to: Option<&Path>) -> impl FnMut(u64) -> Result<()> {
    let mut total = 0;
    let mut due = Instant::now();
    let mut due_bytes = 0;
    move |bytes| {
        total += bytes;
        if total < due_bytes && Instant::now() < due {
            return Ok(());
        }
        due = Instant::now() + INTERVAL;
        due_bytes = total + INTERVAL_BYTES;
        check_command()?;
        if let Some(folder) = writes_to {
            check_room(folder, 0)?;
        }
        Ok(send(&Message::Progress(total))?)
    }
}

/// The file that the command writes.
pub struct Export;

impl Write for Export {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        send(&Message::Piece(bytes.len()))?;
        stdout().write_all(bytes)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        stdout().flush()
    }
}

/// The file that the command reads.
#[derive(Default)]
pub struct Import(io::Cursor<Vec<u8>>);

impl Read for Import {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.0.position() == self.0.get_ref().len() as u64 {
            send(&Message::WantsPiece)?;
            self.0.get_mut().resize(receive()?.unwrap_or(0), 0);
            self.0.set_position(0);
            stdin().read_exact(self.0.get_mut())?;
        }
        self.0.read(buffer)
    }
}
