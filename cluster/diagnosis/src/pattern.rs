//! Regular expressions for the output of other programs.

/// Defines a static that matches any of these expressions, and is compiled on first use.
macro_rules! pattern {
    ($name:ident = $($choice:expr),+) => {
        static $name: std::sync::LazyLock<regex::Regex> = std::sync::LazyLock::new(|| $crate::pattern::compile(&[$($choice),+]));
    };
}

/// `\b`, `\d` and `\w` know only ASCII: their Unicode forms take far longer to compile and to match.
pub fn compile(choices: &[&str]) -> regex::Regex {
    let ascii = choices.join("|").replace(r"\b", r"(?-u:\b)").replace(r"\d", "[0-9]").replace(r"\w", "[0-9A-Za-z_]");
    regex::Regex::new(&ascii).expect("a valid pattern")
}
