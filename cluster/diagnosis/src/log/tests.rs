//! The logs in `testcases/logs/`, logs of running programs, and arbitrary text.

use proptest::prelude::*;

use super::*;

/// What is to be quoted, and the output.
fn samples() -> Vec<(&'static str, &'static str)> {
    let files = [include_str!("../../testcases/logs/captured"), include_str!("../../testcases/logs/written")];
    let all = files.into_iter().flat_map(|file| file.split("\n=== ").skip(1));
    all.map(|sample| sample.split_once(": ").and_then(|(_, rest)| rest.split_once('\n')).expect("a heading")).collect()
}

fn quoted(output: &str) -> String {
    let log = Log::new(output, 0);
    log.quote(log.error().expect("a line"))
}

/// A line every 5 s during the first minute, then another, read at this second.
fn repeated(line: &str, read_at: i64) -> Log {
    let text = String::from_iter((0..12).map(|index| format!("1970-01-01T00:00:{:02}Z {line}\n", 5 * index)));
    Log::new(&(text + "1970-01-01T00:00:56Z tick"), read_at * 1_000_000)
}

#[test]
fn the_line_that_states_the_error_is_quoted() {
    let all = samples().into_iter().map(|(expected, output)| (expected.trim(), quoted(output)));
    let wrong = Vec::from_iter(all.filter(|(expected, found)| !found.contains(expected)));
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn repeated_errors_go_on_until_the_next_is_overdue() {
    for line in [
        "wget: server returned error: HTTP/1.1 503 Service Unavailable",
        r#"10.0.0.1 - - [01/Jan/2026:12:00:00 +0000] "GET / HTTP/1.1" 502 157"#,
        "12:00:00 UTC [7] FATAL:  sorry, too many clients already",
        "WARN write /data/x: no space left on device",
        r#"{"level":"ERROR","msg":"fetch","err":"x509: certificate has expired"}"#,
        "Segmentation fault",
        r#"10.0.0.7:42686 [01/Jan/2026:12:00:00.225] f b/<NOSRV> 0/-1/-1/-1/0 503 217 - - SC-- 1/1/0/0/0 0/0 "GET / HTTP/1.1""#,
        "curl: (35) OpenSSL SSL_connect: SSL_ERROR_SYSCALL in connection to app:80",
        "curl: (52) Empty reply from server",
        "sh: curl: not found",
        "(error) NOAUTH Authentication required.",
    ] {
        let is_ongoing = |read_at| repeated(line, read_at).errors().is_some_and(|errors| errors.is_ongoing);
        assert!(is_ongoing(60) && !is_ongoing(90), "{line}");
    }
}

#[test]
fn what_sound_programs_log_is_no_error() {
    for line in [
        r#"10.0.0.1 - - [01/Jan/2026:12:00:00 +0000] "GET /error HTTP/1.1" 404 500"#,
        r#"12:00:00 [error] 7#7: *1 open() "/html/a" failed (2: No such file or directory), client: 10.0.0.1"#,
        "10.0.0.1 - - [01/Jan/2026 12:00:00] code 404, message File not found",
        "INFO last error: none so far, ERROR mails are on",
        "stats: 0 timed out",
        r#"10.0.0.7:42686 [01/Jan/2026:12:00:00.225] f b/s 0/0/1/1/2 200 503 - - ---- 1/1/0/0/0 0/0 "GET /error HTTP/1.1""#,
        "peers=3 unreachable=0",
        "12:00:00 UTC [7] LOG:  could not receive data from client: Connection reset by peer",
        "12:00:00 UTC [7] ERROR:  duplicate key value violates unique constraint",
        "ConnectionResetError: [Errno 104] Connection reset by peer",
        "error rate is 0.0%",
        "12 jobs done, 0 failed",
        "WARN slow query, timeout is 30s",
        r#"{"level":"info","msg":"cannot find a newer version","error":null}"#,
        r#"{"msg":"done","errors":0}"#,
    ] {
        assert!(repeated(line, 60).errors().is_none(), "{line}");
    }
}

#[test]
fn a_few_errors_among_many_successes_are_rare_unless_the_cause_is_well_known() {
    let is_rare = |error: &str| Log::new(&("GET / 200\n".repeat(20) + error).repeat(3), 0).errors().expect("errors").is_rare;
    assert!(is_rare("GET / 500\n") && !is_rare("ERROR no space left on device\n"));
}

#[test]
fn colours_go_and_tabs_stay() {
    let log = Log::new("\x1b[1;31mError: no\x1b[0m\r\n\tat a.B\r\n", 0);
    assert_eq!(log.excerpt(log.error()), ["Error: no", "\tat a.B"]);
}

#[test]
fn only_the_end_of_a_huge_log_is_read() {
    assert_eq!(Log::new(&"é\n".repeat(MAX_BYTES), 0).lines.len(), MAX_LINES);
    assert!(quoted(&format!("{}\nError: {} the cause", "é".repeat(MAX_BYTES), "a".repeat(900))).ends_with(" the cause\""));
}

fn any_line() -> impl Strategy<Value = String> {
    let known = Vec::from_iter(samples().into_iter().flat_map(|(_, output)| output.lines()).map(str::to_owned));
    prop_oneof![prop::sample::select(known), ".{0,400}", "[0-9]{4}-01-01T00:00:00Z ERROR .{0,9}"]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn any_text_gives_a_bounded_answer(lines in prop::collection::vec(any_line(), 0..30)) {
        let log = Log::new(&lines.join("\n"), 0);
        prop_assert_eq!(log.error().is_none(), log.is_empty());
        let recent = [log.errors(), log.failed_calls()].into_iter().flatten().flat_map(|errors| errors.lines);
        for error in recent.chain(log.final_errors()) {
            prop_assert!(log.quote(error).chars().count() < 2 * QUOTE_LENGTH + 20);
            let excerpt = log.excerpt(Some(error));
            prop_assert!(excerpt.len() <= SHOWN + 3 && excerpt.contains(&clipped(error, 2 * QUOTE_LENGTH)));
        }
    }

    #[test]
    fn information_before_and_frames_after_do_not_hide_the_error(
        (expected, output) in prop::sample::select(samples()),
        noise in "(INFO [a-z :]{0,20} error\n){0,50}",
        frames in 0..200_usize,
    ) {
        let found = quoted(&format!("{noise}{output}\n{}", "\tat a.Error.of(Error.java:1)\n".repeat(frames)));
        prop_assert!(found.contains(expected.trim()), "{}", found);
    }
}
