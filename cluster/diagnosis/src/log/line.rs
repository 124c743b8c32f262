//! What one line of a program's output is: an error, a warning, a stack frame. It knows the common formats of logs.

use serde_json::{Map, Value};

use super::Log;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A stack frame, or other text that only accompanies a message.
    Detail,
    /// Its level is below warning, or it records a request that the server did not fail.
    Info,
    /// It has no level, and no word that suggests an error.
    Plain,
    /// A warning, or a line without a level that may state an error.
    Warning,
    /// It says that something failed, but not why: `exit status 1`, or the status 502 in an access log.
    Outcome,
    Error,
}

// These three see the line as it is; the others see it in lower case.
pattern!(
    LEVEL = r"(^|[ \t\[|<.])(TRACE|DEBUG|INFO|INF|DBG|NOTICE|WARN|WARNING|WRN|ERROR|ERR|FATAL|FTL|SEVERE|CRITICAL|PANIC)\b",
    r"(^|[\[\t:]|\b(level|lvl|severity)=.?)(debug|[Ii]nfo|notice|Note|System|[Ww]arn(ing)?|error|fatal|crit|alert|emerg)\b",
    r"^[IWEF]\d{4} |^fail:"
);
pattern!(EXCEPTION = r"^(\[cause\]: |cause: |---> |Caused by: )?[\w.$]*(Error|Exception)( \[\w+\]| \(\w+\))?(: |$)|^Caused by: ");
pattern!(
    DETAIL = r"^(at |#\d+ |goroutine \d|created by |\[signal |Traceback |During handling of|The above exception|Node\.js v)",
    r"^(Emitted '|Require stack|- /|[Ss]tack ?(back)?trace:|note: run with|\(Background on|[Uu]sage)",
    r"^[\w./*()\[\]-]+\((\.\.\.|[{0].*)?\)$|^[ -/:-@\[-`{-~]+$|\b(DETAIL|HINT|STATEMENT|CONTEXT):  "
);
pattern!(
    CAUSE = r"connection (refused|reset)|\be(conn(refused|reset)|notfound|timedout|ai_again|hostunreach|acces|nospc)\b",
    r"timed out|i/o timeout|timeout( after|$)|deadline exceeded|no such (host|file)|unknownhost|bad address|not resolve|service not known",
    r"name resolution|no route to|unreachable|(permission|access) denied|not permitted|read-only file|no space left",
    r"disk (is )?full|out of memory|too many (conn|clients|open)|already in use|authentication failed|wrongpass|noauth ",
    r"is forbidden|cannot \w+ resource|x509:|certificate (has expired|verify failed)|service unavailable|bad gateway|internal server error"
);
pattern!(
    FAILURE = r"(error|exception|fatal|panic)(:|!|\))|^error (\d|from|in|on|during)|exception (in|on) |unhandled |uncaught |panicked at",
    r"^segmentation fault|core dumped|^killed$|: (command )?not found$|not reachable|is unavailable|\b(request|call|connection) failed",
    r"^curl: \(\d+\)|\bssl_error_|wrong.version.number|handshake failure|no (healthy|live) upstream",
    r"\berror (while|[a-z]+ing)\b|\bfailed( to | with | \(|:|$)|\b(cannot|can't|could not|couldn't|unable to) "
);
pattern!(
    SUSPECT = r"error|fail|invalid|unknown|unrecognized|missing|required|expired|timeout|must be|not (set|found|defined|exist)"
);
pattern!(
    OUTCOME = r"^exit status \d|^npm (err!|error) |^make.*\*\*\*|worker failed to boot|exited with (code|status) \d+\.?$",
    r"(^|[\]:] +|(error|fatal) +)(exiting|aborting|giving up|shutting down)[^:]{0,30}(: master)?$|application (run|startup) failed[^:]*$",
    r"^application failed to start|failureanalysisreporter|^error starting applicationcontext|exception in worker process",
    r"contains errors$|could not create (any tcp|listen socket)|still could not bind|failed listening on port"
);
pattern!(
    REQUEST = r#"(http/[\d.]+"?|\b(get|post|put|patch|delete|head) /[^ ]*( ->| -)?| (-?\d+/){4}\+?\d+) \d\d\d\b|\bstatus(_?code)?=\d\d\d\b"#
);
// Sound servers log these: a count of no errors, a request for a missing file, a probe that only connects, a write conflict.
pattern!(
    HARMLESS = r"(^|[ (])(0|no|without) (errors?|failed|timed out|unreachable)\b|\b(errors?|failed|timed out|unreachable)[:=] ?(0|none|null|<nil>|false)($|[ ,])",
    r#"(no such file or directory\)|is forbidden), client: |tls handshake error.*eof|role "root" does not exist"#,
    r"the object has been modified|(from|to) client: |\] error:  duplicate key"
);

/// A level is near the start of its line, bytes.
const LEVEL_WITHIN: usize = 100;

fn level(word: &str) -> Kind {
    match word.to_ascii_lowercase().as_str() {
        "w" | "wrn" | "warn" | "warning" | "40" => Kind::Warning,
        "e" | "f" | "err" | "error" | "fail" | "ftl" | "fatal" | "severe" | "50" | "60" => Kind::Error,
        "crit" | "critical" | "alert" | "emerg" | "panic" => Kind::Error,
        _ => Kind::Info,
    }
}

fn level_in(text: &str) -> Option<Kind> {
    let found = LEVEL.find(text).filter(|found| found.start() < LEVEL_WITHIN)?;
    // Only a word of a sentence, as in "error rate is low".
    if found.as_str() == "error" && text.starts_with("error ") {
        return None;
    }
    found.as_str().split(|c: char| !c.is_ascii_alphabetic()).rfind(|word| !word.is_empty()).map(level)
}

/// Whether it names a well-known reason for a failure, such as a refused connection or a full disk.
pub fn has_cause(text: &str) -> bool {
    CAUSE.is_match(&text.to_ascii_lowercase())
}

pub fn says_failure(text: &str) -> bool {
    FAILURE.is_match(&text.to_ascii_lowercase())
}

/// Whether a line can be an exception that [`kind`] does not know by its name, as `psycopg2.errors.UndefinedTable: …`.
pub fn is_other_exception(text: &str) -> bool {
    pattern!(CLASS = r"^(\w+\.)*[A-Z][a-z]\w+(: |$)");
    CLASS.is_match(text) && !EXCEPTION.is_match(text) && !text.contains("HaltServer") && !text.starts_with("SystemExit")
}

/// The status in a line of an access log, unless the request is one of a probe, a scraper or a browser's search for an icon.
pub fn served_status(text: &str) -> Option<u16> {
    pattern!(ROUTINE = r"kube-probe|/(health|ready|live|ping|metrics|favicon|apple-touch|robots)|error:");
    let lower = text.to_ascii_lowercase();
    let end = REQUEST.find(&lower).filter(|_| !ROUTINE.is_match(&lower))?.end();
    lower.get(end - 3..end)?.parse().ok()
}

/// `level` is that of a JSON record.
pub fn kind(text: &str, level: Option<Kind>) -> Kind {
    let trimmed = text.trim();
    if level.is_none() && EXCEPTION.is_match(trimmed) {
        // Python's servers print these when a client closes its connection early.
        let is_hang_up = text.starts_with("ConnectionResetError") || text.starts_with("BrokenPipeError");
        return if text.contains("HaltServer") {
            Kind::Outcome
        } else if is_hang_up {
            Kind::Plain
        } else {
            Kind::Error
        };
    }
    if level.is_none() && (text.starts_with('\t') || text.starts_with("  ") || DETAIL.is_match(trimmed)) {
        return Kind::Detail;
    }
    let lower = trimmed.to_ascii_lowercase();
    let status_class = REQUEST.find(&lower).map(|found| lower.as_bytes()[found.end() - 3]);
    // A client's complaint has a status too: "server returned error: HTTP/1.1 404".
    let is_served = status_class.is_some() && !lower.contains("error:");
    let kind = match level.or_else(|| level_in(trimmed)) {
        Some(Kind::Error) => Kind::Error,
        _ if is_served && status_class == Some(b'5') => return Kind::Outcome,
        Some(Kind::Info) => return Kind::Info,
        Some(level) => level,
        None if is_served => return Kind::Info,
        None if CAUSE.is_match(&lower) || FAILURE.is_match(&lower) => Kind::Error,
        None if SUSPECT.is_match(&lower) => Kind::Warning,
        None if lower.starts_with("exit status ") => return Kind::Outcome,
        None => return Kind::Plain,
    };
    if HARMLESS.is_match(&lower) {
        Kind::Info
    } else if OUTCOME.is_match(&lower) && !CAUSE.is_match(&lower) {
        Kind::Outcome
    } else {
        kind
    }
}

/// How many of the following lines hold the error that this line announces.
pub fn announced(text: &str) -> usize {
    match text {
        // Spring Boot, and Rust's anyhow.
        "Description:" | "Caused by:" => 1,
        _ if text.starts_with("thread '") && text.ends_with(':') => 1,
        // .NET
        _ if (text.starts_with("fail: ") || text.starts_with("crit: ")) && text.ends_with(']') => 1,
        _ if text.starts_with("pydantic") && text.contains(" validation error") => 2,
        // Redis
        _ if text.starts_with("*** FATAL CONFIG") => 3,
        _ => 0,
    }
}

/// A JSON record as `message: error key=value`, and its level.
pub fn from_json(text: &str) -> Option<(String, Option<Kind>)> {
    let record: Map<String, Value> = serde_json::from_str(text).ok()?;
    let mut messages = Vec::new();
    let mut fields = String::new();
    let mut found = None;
    for (key, value) in &record {
        let inner = ["stack", "message", "error"].iter().find_map(|key| value.get(key)).unwrap_or(value);
        let text = match inner {
            Value::String(text) if text.contains('\n') => Log::new(text, 0).error().unwrap_or_default().to_owned(),
            Value::String(text) if !text.is_empty() => text.clone(),
            Value::Number(number) => number.to_string(),
            _ => continue,
        };
        match key.to_ascii_lowercase().trim_start_matches('@') {
            "level" | "levelname" | "level_name" | "loglevel" | "log.level" | "lvl" | "severity" | "s" | "l" => {
                found = Some(level(&text))
            }
            "msg" | "message" | "event" | "m" | "mt" => messages.insert(0, text),
            "err" | "error" | "error.message" | "exception" | "exc_info" | "stack" | "stack_trace" | "attr" | "x" => {
                messages.push(text)
            }
            "time" | "timestamp" | "ts" | "t" | "pid" | "hostname" | "caller" | "stacktrace" | "logger" | "service" | "app" => {}
            _ => fields += &format!(" {key}={text}"),
        }
    }
    let text = messages.join(": ") + &fields;
    (!text.trim().is_empty()).then(|| (text.trim().to_owned(), found))
}
