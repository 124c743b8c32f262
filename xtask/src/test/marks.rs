//! The levels of tests, and the marks by which a test differs from its suite. `balsa_mark::mark` puts them into its name.

use anyhow::{Result, bail};

/// Each level runs the tests of the earlier ones too, except the last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// README's command.
    Quick,
    /// Every run of CI.
    Core,
    /// One part of CI's rotation.
    Rotating,
    /// Conformance, and tests that need large outside builds.
    All,
    /// Cold builds, packages, emulated machines and thousands of seeds.
    Slow,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Marks {
    /// `quick`, `core`, `all` or `slow`, in place of the suite's level.
    pub level: Option<Level>,
    /// `alone`: it judges time, restarts the engine, or does not see the ports of other tests' stopped clusters.
    pub is_alone: bool,
    /// `repeats`: it calls `balsa_tests::rounds`. It runs one round at its level, and all of them in `slow`.
    pub repeats: bool,
    /// `no_cluster`: it does not use its suite's cluster.
    pub needs_no_cluster: bool,
}

impl Marks {
    /// Splits the name that a test has in its program into the name in the source and the marks.
    pub fn split(listed: &str) -> Result<(&str, Self)> {
        let mut marks = Self::default();
        let Some((name, words)) = listed.rsplit_once("::marked_") else { return Ok((listed, marks)) };
        for word in words.split("_and_") {
            match word {
                "quick" => marks.level = Some(Level::Quick),
                "core" => marks.level = Some(Level::Core),
                "all" => marks.level = Some(Level::All),
                "slow" => marks.level = Some(Level::Slow),
                "alone" => marks.is_alone = true,
                "repeats" => marks.repeats = true,
                "no_cluster" => marks.needs_no_cluster = true,
                _ => bail!("the test {name} has the unknown mark `{word}`: xtask/src/test/marks.rs lists the marks"),
            }
        }
        Ok((name, marks))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[balsa_mark::mark(quick, no_cluster)]
    #[test]
    fn the_attribute_puts_its_words_into_the_name() -> Result<()> {
        let thread = std::thread::current();
        let (name, marks) = Marks::split(thread.name().unwrap_or_default())?;
        assert!(name.ends_with("tests::the_attribute_puts_its_words_into_the_name"), "{name}");
        assert_eq!(marks, Marks { level: Some(Level::Quick), needs_no_cluster: true, ..Marks::default() });
        Ok(())
    }

    #[test]
    fn a_misspelt_mark_is_refused() {
        let error = Marks::split("a::b::marked_core_and_alnoe").expect_err("there is no such mark");
        assert!(error.to_string().starts_with("the test a::b has the unknown mark `alnoe`"), "{error}");
    }
}
