//! What the golden scripts of planners share: their commands, and the run of a folder.

use std::error::Error;

/// A command, from a script or made up.
#[derive(Debug, Clone)]
pub struct Line {
    pub name: String,
    /// Positional ones have no key.
    pub args: Vec<(Option<String>, String)>,
}

impl TryFrom<&goldenscript::Command> for Line {
    type Error = Box<dyn Error>;

    fn try_from(command: &goldenscript::Command) -> Result<Self, Self::Error> {
        let args = command.args.iter().map(|argument| match argument {
            goldenscript::Argument::KeyValue(key, value) => (Some(key.clone()), value.clone()),
            goldenscript::Argument::Positional(value) => (None, value.clone()),
            other => (None, other.to_string()),
        });
        Ok(Self { name: command.name.clone(), args: args.collect() })
    }
}

impl Line {
    pub fn get(&self, key: &str) -> Option<&str> {
        self.args.iter().find(|(name, _)| name.as_deref() == Some(key)).map(|(_, value)| value.as_str())
    }

    pub fn positional(&self) -> impl Iterator<Item = &str> {
        self.args.iter().filter(|(key, _)| key.is_none()).map(|(_, value)| value.as_str())
    }

    pub fn keyed(&self) -> impl Iterator<Item = (&str, &str)> {
        self.args.iter().filter_map(|(key, value)| Some((key.as_deref()?, value.as_str())))
    }

    pub fn first(&self) -> Result<&str, String> {
        self.positional().next().ok_or_else(|| format!("{}: of what?", self.name))
    }
}

/// Runs every script of a folder, each with a fresh runner. Says how many there were.
pub fn run_all<R: goldenscript::Runner>(folder: &str, fresh: impl Fn() -> R) -> usize {
    let mut told = 0;
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        goldenscript::run(&mut fresh(), &path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        told += 1;
    }
    told
}
