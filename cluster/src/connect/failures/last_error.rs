//! What ended a process's last run, from the engine's record and the end of the log. Pure.

use bollard::models::{ContainerState, ContainerStateStatusEnum as Status};
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;

/// Characters of an error that are kept.
const LENGTH: usize = 600;
/// The exit code after SIGKILL.
const KILLED: i64 = 137;

/// Why a process has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    DamagedData,
    DiskFull,
    /// The data may be sound, so it must not be set aside.
    LaterVersion,
    OutOfMemory,
    Unknown,
}

impl Cause {
    /// By the store's codes (docs/reference/STORE-API.md), and the system's words for a full disk, which any process may meet.
    pub fn of(error: &str) -> Self {
        let signs = [
            ("[cause=later-version]", Self::LaterVersion),
            ("[cause=disk-full]", Self::DiskFull),
            ("no space left on device", Self::DiskFull),
            ("[cause=damaged-data]", Self::DamagedData),
        ];
        let error = error.to_lowercase();
        signs.into_iter().find(|(sign, _)| error.contains(sign)).map_or(Self::Unknown, |(_, cause)| cause)
    }
}

/// The error and its cause. Each line of `log` begins with the engine's timestamp.
pub fn of(process: &ContainerState, log: &str) -> (String, Cause) {
    let is_running = process.status == Some(Status::RUNNING);
    let error = match (process.error.as_deref().unwrap_or_default(), process.exit_code.unwrap_or(0)) {
        _ if is_running => final_report(log, between_runs(process)).unwrap_or_default(),
        ("", 0) => String::new(),
        ("", KILLED) if process.oom_killed == Some(true) => return ("killed by the kernel".to_owned(), Cause::OutOfMemory),
        ("", KILLED) => "killed by SIGKILL".to_owned(),
        ("", code) => final_report(log, Timestamp::MAX).unwrap_or_else(|| format!("exit code {code}")),
        (of_engine, _) => of_engine.to_owned(),
    };
    (error.chars().take(LENGTH).collect(), Cause::of(&error))
}

/// The middle of the pause before this run. The engine stamps lines a little after an end, and before it notes a start.
fn between_runs(process: &ContainerState) -> Timestamp {
    let ended = time(process.finished_at.as_deref());
    ended + time(process.started_at.as_deref()).duration_since(ended) / 2
}

/// A time as the engine writes it.
pub fn time(text: Option<&str>) -> Timestamp {
    text.and_then(|text| text.parse().ok()).unwrap_or_default()
}

fn split_time(line: &str) -> Option<(Timestamp, &str)> {
    let (time, rest) = line.split_once(' ')?;
    Some((time.parse().ok()?, rest))
}

/// What a process printed as it ended. Ordinary log lines do not count: they may quote the errors of other processes.
fn final_report(log: &str, until: Timestamp) -> Option<String> {
    let lines = log.lines().rev().filter_map(split_time).filter(|(at, _)| *at <= until).map(|(_, line)| line.trim());
    let mut report = Vec::new();
    // Ordinary lines have a timestamp of their own.
    for line in lines.filter(|line| !line.is_empty()).take_while(|line| split_time(line).is_none()) {
        if line.eq_ignore_ascii_case("stack backtrace:") {
            report.clear();
            continue;
        }
        report.push(line.strip_prefix("Error: ").unwrap_or(line));
        // How Rust begins the report of an error or a panic, and clap that of a wrong flag.
        if ["Error: ", "thread '", "error: "].iter().any(|start| line.starts_with(start)) {
            report.reverse();
            return Some(report.join(" ").replace(" Caused by:", ":"));
        }
    }
    report.first().map(|last| (*last).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAMAGED: &str = "Error: Corruption [cause=damaged-data]";
    const STARTED: &str = "2026-01-01T00:00:00Z  INFO store started";

    /// Line N is written at second N, and a running process has restarted between the first two.
    fn judge(status: Status, exit_code: i64, lines: &[&str]) -> (String, Cause) {
        let at = |second: usize| format!("2026-01-01T00:00:0{second}Z");
        let log: Vec<String> = lines.iter().enumerate().map(|(second, line)| format!("{} {line}", at(second))).collect();
        let process = ContainerState {
            status: Some(status),
            exit_code: Some(exit_code),
            finished_at: Some(at(0)),
            started_at: Some(at(1)),
            ..ContainerState::default()
        };
        of(&process, &log.join("\n"))
    }

    #[test]
    fn only_the_end_of_the_last_run_names_a_cause() {
        let quoted = "2026-01-01T00:00:00Z  WARN a peer failed: Corruption [cause=damaged-data]";
        for (status, code, lines, cause) in [
            (Status::RESTARTING, 1, &[STARTED, DAMAGED][..], Cause::DamagedData),
            (Status::RUNNING, 0, &[DAMAGED, STARTED], Cause::DamagedData),
            (Status::RESTARTING, 1, &[DAMAGED, "Error: format 2 [cause=later-version]"], Cause::LaterVersion),
            (Status::RESTARTING, 1, &["Error: No space left on device [cause=damaged-data]"], Cause::DiskFull),
            (Status::RESTARTING, 1, &[DAMAGED, "Error: cannot listen"], Cause::Unknown),
            (Status::RESTARTING, 1, &[DAMAGED, STARTED, quoted], Cause::Unknown),
            (Status::EXITED, 0, &[DAMAGED], Cause::Unknown),
            (Status::EXITED, KILLED, &[DAMAGED], Cause::Unknown),
        ] {
            assert_eq!(judge(status, code, lines).1, cause, "{status} {code} {lines:?}");
        }
    }

    #[test]
    fn a_report_becomes_one_line() {
        let error = |lines: &[&str]| judge(Status::EXITED, 1, lines).0;
        assert_eq!(
            error(&["Error: cannot read", "", "Caused by:", "    denied", "Stack backtrace:", "0: main"]),
            "cannot read: denied"
        );
        assert_eq!(
            error(&[STARTED, "thread 'main' panicked at a.rs:1:", "overflow"]),
            "thread 'main' panicked at a.rs:1: overflow"
        );
        assert_eq!(error(&[STARTED]), "exit code 1");
    }
}
