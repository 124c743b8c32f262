//! Shifts the clock of a child process, `reader.c`.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use nix::unistd::Pid;

use super::shifter::{Shifter, now};
use super::vdso::{Patch, Shift};

const TENTH: i64 = 100_000_000;

/// It exits at the end of its input.
struct Reader {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Reader {
    fn start(program: &Path) -> Self {
        let mut child = Command::new(program).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the reader");
        let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
        lines.next();
        Self { child, lines }
    }

    #[track_caller]
    fn expect(&mut self, request: &str, tenths: i64) {
        writeln!(self.child.stdin.as_mut().expect("piped"), "{request}").expect("the reader runs");
        let clocks = ["realtime", "coarse", "tai", "gettimeofday", "time"].map(|clock| format!("{clock} {tenths}")).join(" ");
        assert_eq!(self.lines.next().and_then(Result::ok), Some(format!("{clocks} monotonic 0 signals 1")), "after {request}");
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.child.wait().ok();
    }
}

/// The end of the thread ends the tracing.
fn with_shifter(work: impl FnOnce(Shifter) + Send) {
    let run = || work(Shifter::new(Patch::new().expect("a patch")));
    std::thread::scope(|scope| scope.spawn(run).join()).expect("no panic");
}

/// Runs `work` while the processes are shifted.
fn during(shifter: &mut Shifter, processes: &BTreeSet<Pid>, shift: Shift, work: impl FnOnce() + Send) {
    let mut advance = || shifter.advance(processes, shift).expect("a shift");
    let deadline = Instant::now() + Duration::from_secs(60);
    while !advance().was_complete {
        assert!(Instant::now() < deadline, "the processes are not shifted");
    }
    std::thread::scope(|scope| {
        let work = scope.spawn(work);
        while !work.is_finished() {
            advance();
        }
    });
}

/// One test, because a process can have only one tracer.
#[test]
fn the_wall_clocks_of_one_busy_process_are_shifted_and_healed() {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("reader.c"), include_str!("reader.c")).expect("the source");
    let built = Command::new("cc").args(["reader.c", "-o", "reader", "-pthread", "-lm"]).current_dir(&folder).status();
    assert!(built.expect("a C compiler").success());
    let program = folder.path().join("reader");
    let mut reader = Reader::start(&program);
    let processes = BTreeSet::from([Pid::from_raw(reader.child.id().cast_signed())]);
    let by = |tenths| Shift { offset: tenths * TENTH, until: i64::MAX };

    for tenths in [36_000, -864_000, 7, -13].repeat(5) {
        with_shifter(|mut shifter| {
            during(&mut shifter, &processes, by(tenths), || {
                ["read", "fork", "exec"].into_iter().for_each(|request| reader.expect(request, tenths));
            });
            assert_eq!(shifter.finish(|| processes.clone()).expect("the removal"), 1);
        });
        reader.expect("read", 0);
    }

    // As if the injector was killed: the patch stays until it is healed, or expires.
    with_shifter(|mut shifter| during(&mut shifter, &processes, by(600), || Reader::start(&program).expect("read", 0)));
    reader.expect("read", 600);
    with_shifter(|shifter| assert_eq!(shifter.heal(|| processes.clone()).expect("the removal"), 1));
    reader.expect("read", 0);
    with_shifter(|mut shifter| during(&mut shifter, &processes, Shift { until: now(), ..by(600) }, || reader.expect("read", 0)));
}
