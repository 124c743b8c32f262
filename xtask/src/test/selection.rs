//! Which tests a command line runs. Pure.

use anyhow::{Result, ensure};

use super::catalog::{ALL, CORE, Cluster, EXTENDED, Load, QUICK, ROTATION, SLOW, SUITES, Source, Suite, WITH_SLOW_TESTS};
use super::harness::Program;
use super::marks::{Level, Marks};

/// The targets that have tests with the mark `quick`. README's command compiles no other suite.
const QUICK_TARGETS: [&str; 2] = ["e2e", "chaos"];

/// What the process of a test is.
#[derive(Clone, Debug)]
pub enum Action<'a> {
    /// A test of this program, by the name that the program lists.
    Listed(&'a Program, &'a str),
    Script(&'static str),
}

#[derive(Clone, Debug)]
pub struct Test<'a> {
    pub suite: &'static Suite,
    /// Unique in its group.
    pub name: String,
    pub action: Action<'a>,
    pub level: Level,
    pub marks: Marks,
    /// It repeats, and is to run one round.
    pub is_shortened: bool,
}

impl Test<'_> {
    pub fn load(&self) -> Load {
        if self.marks.is_alone { Load::Alone } else { self.suite.load }
    }

    pub fn cluster(&self) -> Cluster {
        if self.marks.needs_no_cluster { Cluster::None } else { self.suite.cluster }
    }

    /// `GROUP NAME`
    pub fn title(&self) -> String {
        format!("{} {}", self.suite.group, self.name)
    }
}

/// Every test of the catalog that is a script or in one of these programs, in the catalog's order.
pub fn tests_of(programs: &[Program]) -> Result<Vec<Test<'_>>> {
    let mut tests = Vec::new();
    for suite in SUITES {
        let plain = |name: &str, action| Test {
            suite,
            name: name.to_owned(),
            action,
            level: suite.level,
            marks: Marks::default(),
            is_shortened: false,
        };
        if let Source::Scripts(scripts) = suite.source {
            tests.extend(scripts.iter().map(|(name, line)| plain(name, Action::Script(line))));
        }
        let before = tests.len();
        for program in programs {
            for (listed, is_ignored) in &program.tests {
                let (name, marks) = Marks::split(listed)?;
                if !has_test(suite, program, name, *is_ignored) || runs_unchanged(suite, marks) {
                    continue;
                }
                let level = marks.level.unwrap_or(suite.level);
                let level = if suite.is_rerun { level.max(suite.level) } else { level };
                let is_compiled_for_quick = !program.is_suite() || QUICK_TARGETS.contains(&program.target.as_str());
                ensure!(level != Level::Quick || is_compiled_for_quick, "`quick` does not compile {name}: see QUICK_TARGETS");
                let is_slow = marks.repeats || marks.level == Some(Level::Slow);
                ensure!(!is_slow || WITH_SLOW_TESTS.contains(&suite.group), "no workflow runs {name} whole: see WITH_SLOW_TESTS");
                tests.push(Test { level, marks, ..plain(&full_name(suite, program, name), Action::Listed(program, listed)) });
            }
        }
        let is_compiled = programs.iter().any(|program| is_named_by(suite, program));
        ensure!(
            !is_compiled || tests.len() > before,
            "{:?} has no test in `{}`: correct the catalog",
            suite.source,
            suite.module
        );
    }
    Ok(tests)
}

/// Whether a suite that runs tests again on another cluster would make no difference to this one.
fn runs_unchanged(suite: &Suite, marks: Marks) -> bool {
    suite.is_rerun && marks.needs_no_cluster
}

fn full_name(suite: &Suite, program: &Program, name: &str) -> String {
    match suite.cluster {
        Cluster::Released(version) => format!("{version}::{name}"),
        _ if program.is_suite() => name.to_owned(),
        _ => format!("{}::{name}", program.target),
    }
}

fn is_named_by(suite: &Suite, program: &Program) -> bool {
    match suite.source {
        Source::Unit(package) => !program.is_suite() && package == Some(program.package.as_str()),
        Source::Target(target) => program.is_suite() && program.target == target,
        Source::Ignored | Source::Scripts(_) => false,
    }
}

fn has_test(suite: &Suite, program: &Program, name: &str, is_ignored: bool) -> bool {
    // `None` if the suite does not contain the test at all.
    let exactness = |suite: &Suite| {
        let is_from_source = match suite.source {
            Source::Unit(package) => !program.is_suite() && !is_ignored && package.is_none_or(|own| own == program.package),
            Source::Ignored => !program.is_suite() && is_ignored,
            Source::Target(_) => is_named_by(suite, program),
            Source::Scripts(_) => false,
        };
        let is_in_module = suite.module.is_empty() || name.strip_prefix(suite.module).is_some_and(|rest| rest.starts_with("::"));
        (is_from_source && is_in_module).then(|| (is_named_by(suite, program), suite.module.len()))
    };
    let Some(own) = exactness(suite) else { return false };
    SUITES.iter().filter(|other| !other.is_rerun).filter_map(exactness).all(|other| other <= own)
}

/// The `index`th of `count` parts, from 0.
#[derive(Clone, Copy, Debug)]
pub struct Share {
    pub index: usize,
    pub count: usize,
}

impl Share {
    fn has(self, position: usize) -> bool {
        position % self.count == self.index
    }
}

/// What the command line asks for.
#[derive(Debug, Default)]
pub struct Selection {
    /// Levels and groups.
    pub names: Vec<String>,
    /// Only this group of the levels.
    pub part: Option<String>,
    /// Only tests with this text in their name.
    pub only: Option<String>,
    /// The part of the rotation that `extended` runs, from 0; `None` for all parts.
    pub rotation: Option<usize>,
    pub shard: Option<Share>,
}

impl Selection {
    pub fn has(&self, name: &str) -> bool {
        self.names.iter().any(|own| own == name)
    }

    fn has_core(&self) -> bool {
        self.has(CORE) || self.has(EXTENDED)
    }

    /// Whether this is README's command and no more.
    pub fn is_only_quick(&self) -> bool {
        self.names == [QUICK]
    }

    /// Whether a test of this suite may be selected, so that it has to be compiled.
    pub fn may_run(&self, suite: &Suite) -> bool {
        if self.has(suite.group) {
            return true;
        }
        let has_quick_tests = match suite.source {
            Source::Target(target) => QUICK_TARGETS.contains(&target) && !suite.is_rerun,
            _ => suite.level == Level::Quick,
        };
        match self.part.as_deref() {
            Some(QUICK) => has_quick_tests,
            Some(part) => part == suite.group,
            None if self.has(ALL) || self.has(SLOW) => true,
            None => self.has(QUICK) && has_quick_tests || self.has_core() && suite.level <= Level::Rotating,
        }
    }

    /// Of [`tests_of`]. The rotation deals the tests out in turn, so that each part has some of each suite.
    pub fn choose<'a>(&self, tests: Vec<Test<'a>>) -> Vec<Test<'a>> {
        let mut chosen = Vec::new();
        let mut rotating = 0;
        for mut test in tests {
            let is_its_turn = self.rotation.is_none_or(|index| Share { index, count: ROTATION }.has(rotating));
            rotating += usize::from(test.level == Level::Rotating);
            if !self.allows(&test) {
                continue;
            }
            if self.runs_whole(&test) {
                chosen.push(test);
            } else if self.runs_at_its_level(&test, is_its_turn) {
                test.is_shortened = test.marks.repeats;
                chosen.push(test);
            }
        }
        let in_shard = chosen.into_iter().enumerate().filter(|(position, _)| self.shard.is_none_or(|shard| shard.has(*position)));
        in_shard.map(|(_, test)| test).collect()
    }

    fn allows(&self, test: &Test) -> bool {
        let only = self.only.as_deref().unwrap_or_default();
        if test.suite.is_on_request && !(only.starts_with(test.suite.module) && self.has(test.suite.group)) {
            return false;
        }
        let is_in_part = match self.part.as_deref() {
            None => true,
            Some(QUICK) => test.level == Level::Quick,
            Some(part) => part == test.suite.group,
        };
        is_in_part && test.name.contains(only)
    }

    /// With all its rounds.
    fn runs_whole(&self, test: &Test) -> bool {
        // `all --part GROUP` also takes a group that lies wholly in the last level.
        let is_slow_part = self.part.is_some() && test.suite.level == Level::Slow;
        let is_slow = test.level == Level::Slow || test.marks.repeats;
        self.has(test.suite.group) || is_slow_part || self.has(SLOW) && is_slow
    }

    fn runs_at_its_level(&self, test: &Test, is_its_turn: bool) -> bool {
        match test.level {
            Level::Quick => self.has(ALL) || self.has(QUICK),
            // CI names `lint` by itself.
            Level::Core => self.has(ALL) || self.has_core() && test.suite.group != "lint",
            Level::Rotating => self.has(ALL) || self.has(EXTENDED) && is_its_turn,
            Level::All => self.has(ALL),
            Level::Slow => false,
        }
    }
}

#[cfg(test)]
#[path = "selection_tests.rs"]
mod tests;
