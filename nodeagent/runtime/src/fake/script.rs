//! Derives a fake container's behaviour from its spec. Pure.
//!
//! By environment, then image, then command:
//!
//! - `FAKE_RUN_MS`, `FAKE_EXIT_CODE`, `FAKE_OOM=1`, `FAKE_START_ERROR=words`, `FAKE_IGNORE_TERM=1`, `FAKE_LOG=line`,
//!   `FAKE_CLOSED_PORTS=80,443`
//! - `fake/exit:N` ends with N after a moment, `fake/oom:…` is killed for memory, `fake/nostart:…` does not start
//! - `sleep N`, `echo words`, `true`, `false`, `exit N`, alone or joined by `;`, `&&` or new lines after `sh -c`
//! - `tail -f` and a `while true` without a way out run until they are stopped; anything else follows its [`Role`]

use std::time::Duration;

use crate::ContainerSpec;

/// How long a container runs that ends "after a moment".
const MOMENT: Duration = Duration::from_millis(100);

/// What an unknown program is taken for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It runs until it is stopped.
    Server,
    /// It ends with 0 at once: an init container, a Job, a probe or a hook.
    Task,
}

/// A container's scripted behaviour.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Script {
    /// How long it runs by itself; `None`: until it is stopped.
    pub runs: Option<Duration>,
    /// How it ends by itself.
    pub exit_code: i32,
    /// Whether the exit is an OOM kill.
    pub oom_killed: bool,
    /// Why it does not start.
    pub start_error: Option<String>,
    /// Whether SIGTERM does nothing to it.
    pub ignores_term: bool,
    /// What it prints when it starts.
    pub output: Vec<String>,
    /// The ports at which its probes and hooks are refused.
    pub closed_ports: Vec<u16>,
}

/// What a command that is run in a container does.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Outcome {
    /// How long it takes; `None`: for ever.
    pub takes: Option<Duration>,
    /// Its exit code.
    pub exit_code: i32,
    /// What it prints, line by line.
    pub output: Vec<String>,
}

/// A container's life by its spec.
pub fn of_container(spec: &ContainerSpec) -> Script {
    let words: Vec<&str> = spec.command.iter().chain(&spec.args).map(String::as_str).collect();
    let outcome = of_command(&words, if spec.is_task { Role::Task } else { Role::Server });
    let mut script = Script {
        runs: outcome.takes,
        exit_code: outcome.exit_code,
        oom_killed: false,
        start_error: None,
        ignores_term: false,
        output: outcome.output,
        closed_ports: Vec::new(),
    };
    if spec.is_task {
        // Its postStart hook needs a container that still runs.
        script.runs = script.runs.map(|runs| runs.max(MOMENT));
    }
    apply_image(&mut script, &spec.image);
    for (name, value) in &spec.env {
        apply_variable(&mut script, name, value);
    }
    script
}

fn apply_image(script: &mut Script, image: &str) {
    let name = image.rsplit_once("fake/").map_or("", |(_, name)| name);
    let (kind, tag) = name.split_once(':').unwrap_or((name, ""));
    match kind {
        "exit" => (script.runs, script.exit_code) = (Some(MOMENT), tag.parse().unwrap_or(0)),
        "oom" => (script.runs, script.exit_code, script.oom_killed) = (Some(MOMENT), 137, true),
        "nostart" => script.start_error = Some("exec: \"fake\": executable file not found in $PATH".to_owned()),
        _ => {}
    }
}

fn apply_variable(script: &mut Script, name: &str, value: &str) {
    match name {
        "FAKE_RUN_MS" => script.runs = value.parse().ok().map(Duration::from_millis),
        "FAKE_EXIT_CODE" => {
            script.exit_code = value.parse().unwrap_or(1);
            script.runs.get_or_insert(MOMENT);
        }
        "FAKE_OOM" => (script.runs, script.exit_code, script.oom_killed) = (Some(MOMENT), 137, true),
        "FAKE_START_ERROR" => script.start_error = Some(value.to_owned()),
        "FAKE_IGNORE_TERM" => script.ignores_term = true,
        "FAKE_CLOSED_PORTS" => script.closed_ports = value.split(',').filter_map(|port| port.trim().parse().ok()).collect(),
        "FAKE_LOG" => script.output.push(value.to_owned()),
        _ => {}
    }
}

/// What a command line does.
pub fn of_command(words: &[&str], role: Role) -> Outcome {
    let text = match words {
        [shell, flag, text, ..] if shell.ends_with("sh") && flag.starts_with('-') && flag.ends_with('c') => (*text).to_owned(),
        _ => words.join(" "),
    };
    let mut outcome = Outcome { takes: Some(Duration::ZERO), ..Outcome::default() };
    let script = text.replace("&&", ";");
    let lines = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    let steps: Vec<&str> = lines.flat_map(|line| line.split(';')).map(str::trim).filter(|step| !step.is_empty()).collect();
    let mut next = Next::Unknown;
    let mut unplayed = steps.as_slice();
    while let [step, rest @ ..] = unplayed {
        next = take_step(&mut outcome, step);
        if next != Next::Step {
            break;
        }
        unplayed = rest;
    }
    match next {
        Next::Step | Next::Exit => {}
        // The later steps are not played: an `exit 1` among them may be in a branch that is not taken.
        Next::Unknown if role == Role::Task && !is_endless(unplayed) => outcome.exit_code = 0,
        Next::Unknown | Next::Hang => outcome.takes = None,
    }
    // Minimum run time, so that a poll sees Running.
    outcome.takes = outcome.takes.map(|takes| takes.max(Duration::from_millis(1)));
    outcome
}

/// Whether the first or the last of these steps is a usual way to keep a container running. Those between may be text for a file.
fn is_endless(steps: &[&str]) -> bool {
    let waits = |step: &&str| {
        let words: Vec<&str> = step.split_whitespace().skip_while(|word| *word == "exec").collect();
        is_simple(step) && matches!(words[..], ["while", "true" | ":"] | ["tail", "-f" | "-F", ..] | ["sleep", "infinity"])
    };
    let has_way_out = steps.iter().flat_map(|step| step.split_whitespace()).any(|word| ["break", "exit", "&"].contains(&word));
    (steps.first().is_some_and(waits) || steps.last().is_some_and(waits)) && !has_way_out
}

/// Whether a step is one whole command: no pipe, no background job, and not a part of a quoted text.
fn is_simple(step: &str) -> bool {
    let is_piped = step.contains('|') || step.split_whitespace().any(|word| word.ends_with('&'));
    !is_piped && ['"', '\''].iter().all(|quote| step.matches(*quote).count().is_multiple_of(2))
}

/// What follows a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    Step,
    Exit,
    /// The step never ends.
    Hang,
    /// The step is not one of the scripted commands.
    Unknown,
}

/// The argument of `sleep`, in seconds; `infinity` is a number too.
fn seconds(word: &str) -> Option<f64> {
    let units = [('s', 1.0), ('m', 60.0), ('h', 3600.0), ('d', 86400.0)];
    let with_unit = units.into_iter().find_map(|(unit, factor)| Some((word.strip_suffix(unit)?, factor)));
    let (number, factor) = with_unit.unwrap_or((word, 1.0));
    number.parse::<f64>().ok().map(|number| number * factor)
}

fn take_step(outcome: &mut Outcome, step: &str) -> Next {
    if !is_simple(step) {
        return Next::Unknown;
    }
    let mut words = step.split_whitespace();
    let program = words.next().unwrap_or_default();
    let rest: Vec<&str> = words.collect();
    match program.rsplit('/').next().unwrap_or(program) {
        "sleep" => match rest.first().and_then(|word| seconds(word)) {
            Some(seconds) if (0.0..1e9).contains(&seconds) => {
                let takes = outcome.takes.unwrap_or_default();
                outcome.takes = Some(takes + Duration::from_secs_f64(seconds));
            }
            Some(_) => return Next::Hang,
            None => return Next::Unknown,
        },
        "exit" => {
            outcome.exit_code = rest.first().and_then(|code| code.parse().ok()).unwrap_or(0);
            return Next::Exit;
        }
        "echo" => outcome.output.push(rest.join(" ").trim_matches(['\'', '"']).to_owned()),
        "true" => outcome.exit_code = 0,
        "false" => outcome.exit_code = 1,
        _ => return Next::Unknown,
    }
    Next::Step
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_do_what_they_say() {
        for (words, seconds, code, output) in [
            (&["sh", "-c", "echo hi; sleep 2; exit 3"][..], Some(2.0), 3, "hi"),
            (&["/bin/sh", "-ec", "true && false"], Some(0.001), 1, ""),
            (&["sleep", "0.5"], Some(0.5), 0, ""),
            (&["sleep", "infinity"], None, 0, ""),
            (&["nginx"], None, 0, ""),
            (&["sh", "-c", "echo hello | nc -lk 80"], None, 0, ""),
            (&[], None, 0, ""),
        ] {
            let outcome = of_command(words, Role::Server);
            assert_eq!(outcome.takes, seconds.map(Duration::from_secs_f64), "{words:?}");
            assert_eq!((outcome.exit_code, outcome.output.join("|").as_str()), (code, output), "{words:?}");
        }
    }

    #[test]
    fn a_task_ends_with_0_unless_its_script_says_otherwise() {
        for (script, code) in [
            ("", Some(0)),
            ("./migrate", Some(0)),
            ("sleep $DELAY", Some(0)),
            ("until nslookup db; do sleep 2; done", Some(0)),
            ("if ! pg_isready; then\n exit 1\nfi", Some(0)),
            ("while true; do nc -z db 5432 && break; done", Some(0)),
            ("# no need to tail -f here\nchown 1 /d", Some(0)),
            ("cat >/run.sh <<EOF\ntail -f /log\nEOF", Some(0)),
            ("w(){ while true; do nc -z a 1 && return; done; }; w", Some(0)),
            ("timeout 5 tail -f /log | grep -m1 ready", Some(0)),
            ("tail -f /log &\nmigrate", Some(0)),
            ("echo \"failed; exit 1\"", Some(0)),
            ("echo a; exit 3", Some(3)),
            ("false", Some(1)),
            ("sleep infinity", None),
            ("./prepare; sleep infinity", None),
            ("tail -f /dev/null", None),
            ("while true; do sleep 1; done", None),
        ] {
            let outcome = of_command(&["sh", "-c", script], Role::Task);
            assert_eq!(outcome.takes.map(|_| outcome.exit_code), code, "{script}");
        }
        assert_eq!(of_command(&["sleep", "2m"], Role::Task).takes, Some(Duration::from_secs(120)));
    }
}
