//! What a container has said at its end: its termination message, or the tail of its log.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;

use balsa_process::task;

use super::Worker;
use crate::pod::report;
use crate::runtime::ContainerState;
use crate::view;

/// A termination message is at most this long, bytes.
const MESSAGE_LIMIT: u64 = 4096;

/// The end of a file, which may be of any size: its container writes to it. Nothing where it cannot be read.
fn end_of(path: &Path) -> Vec<u8> {
    let read = || -> std::io::Result<Vec<u8>> {
        let mut file = File::open(path)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(MESSAGE_LIMIT)))?;
        let mut text = Vec::new();
        file.take(MESSAGE_LIMIT).read_to_end(&mut text)?;
        Ok(text)
    };
    read().unwrap_or_default()
}

impl Worker {
    /// Reads the last words of instances that have ended.
    pub(super) async fn note_messages(&mut self) {
        let ended: Vec<_> = self
            .seen
            .containers
            .iter()
            .filter(|instance| !self.seen.memory.messages.contains_key(&instance.id))
            .filter_map(|instance| match instance.state {
                ContainerState::Exited { exit_code, .. } => Some((instance.clone(), exit_code)),
                ContainerState::Created | ContainerState::Running { .. } => None,
            })
            .collect();
        for (instance, exit_code) in ended {
            let path = self.shared.layout.termination_log(view::uid(&self.pod), &instance.name, instance.attempt);
            let mut text = match self.shared.hollow {
                true => Vec::new(),
                false => task::spawn_blocking(move || end_of(&path)).await.unwrap_or_default(),
            };
            let units = view::units(&self.pod);
            let falls_back = units.iter().any(|unit| {
                unit.name() == instance.name
                    && unit.container.termination_message_policy.as_deref() == Some("FallbackToLogsOnError")
            });
            if text.is_empty() && exit_code != 0 && falls_back {
                text = report::log_tail(self.shared.runtime.as_ref(), &instance.id, 80, 2048).await;
            }
            let text = String::from_utf8_lossy(&text).into_owned();
            self.seen.memory.messages.insert(instance.id, text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_long_message_counts() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("message");
        std::fs::write(&path, "short").unwrap();
        assert_eq!(end_of(&path), b"short");
        std::fs::write(&path, format!("{}end", "x".repeat(10_000))).unwrap();
        let text = end_of(&path);
        assert!(text.len() == 4096 && text.ends_with(b"xend"));
        assert!(end_of(&folder.path().join("none")).is_empty());
    }
}
