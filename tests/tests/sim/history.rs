//! `--run`: what a saved run answers, and what it refuses.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::Stdio;
use std::time::Duration;

use balsa_tests::{Background, kubectl_program, program};

use crate::folder::{Folder, list};

/// The lines of the answer to a call of the page.
fn call(host: &str, token: &str, path: &str) -> impl Iterator<Item = String> {
    let mut stream = TcpStream::connect(host).expect("the page listens");
    stream.set_read_timeout(Some(Duration::from_secs(60))).expect("a timeout");
    let headers =
        format!("Host: {host}\r\nOrigin: http://{host}\r\nAuthorization: Bearer {token}\r\nContent-Type: application/json");
    let request = format!("POST /api/{path} HTTP/1.0\r\n{headers}\r\nContent-Length: 2\r\n\r\n{{}}");
    stream.write_all(request.as_bytes()).expect("sent");
    // A stream has a line each second, and no end.
    BufReader::new(stream).lines().map_while(Result::ok).take(100)
}

fn check_page(link: &str) {
    let (host, token) = link.trim_start_matches("http://").split_once("/#token=").expect(link);
    let token = token.split('&').next().expect("a token");
    let status = |token, path| call(host, token, path).next().expect("an answer");
    for path in ["demo", "demo/delete", "fault", "heal", "raft/write"] {
        assert!(status(token, path).contains("409") && status("wrong", path).contains("401"), "{path}");
    }
    assert!(status("wrong", "stream").contains("401"));
    for expected in [r#""simulated":true"#, r#""name":"web-2""#, r#""text":"partition node2"#, "is elected leader"] {
        assert!(call(host, token, "stream").any(|line| line.contains(expected)), "{expected}");
    }
}

#[test]
fn a_run_is_read_by_several_commands_at_once_and_says_what_it_lacks() {
    let folder = Folder::new();
    let refuses = |line: &str, cause: &str| {
        let said = folder.balsa(line);
        assert!(!said.success && said.err.contains(cause), "{line}: {}", said.err);
    };
    assert!(folder.balsa("sim incident 1 run --fixed").success);
    let mut open = program();
    open.args(["open", "--run", "run"]).current_dir(&folder.0).env("TMPDIR", folder.0.path()).stdout(Stdio::piped());
    let mut page = Background(open.spawn().expect("started"));
    check_page(&BufReader::new(page.0.stdout.as_mut().expect("piped")).lines().next().expect("a link").expect("text"));

    for line in ["why --run run", "why web-1 --run run"] {
        let gaps = folder.json(line, 0)["not_checked"].to_string();
        assert!(gaps.contains("a simulation runs none") && gaps.contains("the cluster's processes"), "{gaps}");
    }
    folder.write("run/result.json", r#"{"verdict": "FA"#);
    assert!(folder.balsa("why --run run").err.contains("cannot read the verdict"));
    folder.write("run/result.json", r#"{"verdict": "FAIL"}"#);
    assert!(folder.balsa("why --run run").err.contains("the verdict of this run is FAIL"));
    let during = folder.json("why --at -35s --run run", 3);
    assert!(during.to_string().contains("partition node2"), "{during}");
    assert!(list(&during["findings"]).iter().all(|finding| finding["command"].is_null()), "{during}");

    refuses(&format!("at now --run run -- {} delete pod web-1", kubectl_program().display()), "can be read, and nothing else");
    refuses("diff -1h --run run", "no history at -1h");
    refuses("why --run missing", "no such folder");
    refuses("why --run .", "it has no history");
    folder.write("run/history/observer/times", "");
    refuses("why --run run", "their times are missing");
    fs::remove_file(folder.0.path().join("run/history/simulated-run.json")).expect("removed");
    refuses("why --run run", "simulated-run.json");
    refuses("sim incident 3 run", "is not the history of a run");
}
