//! One running client: a request, its answer, and what it means if none comes.

use std::time::Duration;

use balsa_checks::application::{Access, Model, lines};
use tokio::time::timeout;

use crate::cluster::Cluster;
use crate::exec::Exec;

/// How long a command gets to show that it has ended, after a line that is no answer.
const EXIT: Duration = Duration::from_secs(10);
/// From this exit code on, a command was not started (126, 127) or was ended by a signal.
const NOT_ITS_OWN_EXIT: i64 = 126;

/// Why a session is of no more use.
pub enum End {
    /// Faults cause this. The operation's outcome is unknown, and a new client takes over.
    Interrupted(String),
    /// The client breaks the protocol, so none of its answers can be trusted.
    Nonsense(String),
}

pub struct Session<'a> {
    pub cluster: &'a Cluster,
    pub exec: Exec,
    /// Its number and name in the history.
    pub client: usize,
    pub name: String,
    /// How many lines it has printed.
    pub lines: usize,
}

impl Session<'_> {
    fn nonsense(&self, cause: &str, line: &str) -> End {
        End::Nonsense(format!("line {} of the client in {}: {cause}: {line:.100}", self.lines, self.name))
    }

    /// A line that is no answer need not be the client's mistake: the engine prints its own errors to the same stream, and a kill
    /// can cut an answer short. In both cases the output ends there, and the exit code is not the client's own.
    async fn explain(&mut self, cause: &str, line: &str) -> End {
        let has_ended = matches!(timeout(EXIT, self.exec.line()).await, Ok(None));
        if has_ended && !self.exec.wait(self.cluster).await.is_ok_and(|code| (0..NOT_ITS_OWN_EXIT).contains(&code)) {
            return End::Interrupted(format!("the client did not start, or was killed: {line}"));
        }
        self.nonsense(cause, line)
    }

    /// Sends a request, and ends the operation with its answer.
    pub async fn ask(&mut self, request: &str, limit: Duration, model: Model, access: &mut Access) -> Result<(), End> {
        // If it has exited, its output says more.
        self.exec.send(request).await.ok();
        let Ok(line) = timeout(limit, self.exec.line()).await else {
            return Err(End::Interrupted(format!("the client did not answer within {limit:?}")));
        };
        let Some(line) = line else {
            let tail = self.exec.tail();
            return Err(End::Interrupted(format!("the client exited: {}", tail.lines().next_back().unwrap_or("no message"))));
        };
        self.lines += 1;
        let line = line.map_err(|cause| self.nonsense(&cause, ""))?;
        match lines::answer(model, &line, access) {
            Ok(()) => Ok(()),
            Err(cause) => Err(self.explain(&cause, &line).await),
        }
    }

    /// Waits between two requests, during which the client must be silent.
    pub async fn pause(&mut self, pause: Duration) -> Result<(), End> {
        // A timer takes a millisecond at least.
        if pause.is_zero() {
            return Ok(());
        }
        let Ok(Some(line)) = timeout(pause, self.exec.line()).await else { return Ok(()) };
        self.lines += 1;
        Err(self.explain("it answers no request", &line.unwrap_or_default()).await)
    }
}
