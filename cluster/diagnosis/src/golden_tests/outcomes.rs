//! A pod's outcomes in a test case. `testcases/README.md` has the format.

use balsa_outcomes::{Connection, Outcome, Probe, Reply, Report, Request, Table};

fn outcome(words: &[&str]) -> Outcome {
    let status = |word: &str| word.parse().expect("a status");
    match *words {
        [result @ ("found" | "missing"), name] => Outcome::Lookup { name: name.to_owned(), is_found: result == "found" },
        ["request", code, host, path, ref service @ ..] => Outcome::Request(Request {
            host: host.to_owned(),
            path: path.to_owned(),
            service: service.first().map(|name| (*name).to_owned()),
            status: status(code),
            is_loop: code.starts_with('3'),
        }),
        ["probe", kind, code, redirect] => Outcome::Probe(Probe {
            container: "app".to_owned(),
            kind: kind.to_owned(),
            status: status(code),
            redirect: Some(redirect.to_owned()),
        }),
        [reply, to, ref server @ ..] => Outcome::Connection(Connection {
            to: to.trim_end_matches("/udp").parse().expect("an address"),
            is_udp: to.ends_with("/udp"),
            reply: serde_json::from_value::<Reply>(reply.into()).expect("a reply"),
            server: server.first().map(|address| address.parse().expect("an address")),
        }),
        _ => panic!("not an outcome: {words:?}"),
    }
}

/// The outcomes of one line: a lookup of a name without a final dot is one query for each search domain of the namespace `shop`.
fn outcomes(words: &[&str]) -> Vec<Outcome> {
    let ["missing", name] = *words else { return vec![outcome(words)] };
    if let Some(absolute) = name.strip_suffix('.') {
        return vec![outcome(&["missing", absolute])];
    }
    let searches = [".shop.svc.cluster.local", ".svc.cluster.local", ".cluster.local", ""];
    searches.iter().map(|search| outcome(&["missing", &format!("{name}{search}")])).collect()
}

pub fn report(lines: &[String], start_ms: i64) -> Report {
    let mut table = Table::new(256);
    let mut gaps = Vec::new();
    let mut last_ms = start_ms;
    for line in lines {
        if let Some(gap) = line.strip_prefix("gap ") {
            gaps.push(gap.to_owned());
            continue;
        }
        let words = Vec::from_iter(line.split(' '));
        let (first, last) = words[0].split_once('-').unwrap_or((words[0], words[0]));
        let seconds = |word: &str| word.parse::<i64>().expect("seconds");
        for second in (seconds(first)..=seconds(last)).step_by(5) {
            outcomes(&words[1..]).into_iter().for_each(|outcome| table.add(outcome, start_ms + second * 1000));
            last_ms = last_ms.max(start_ms + second * 1000);
        }
    }
    Report { gaps, ..table.report(last_ms) }
}
