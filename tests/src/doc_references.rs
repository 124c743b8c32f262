//! Checks that the paths, links and functions named in the documentation exist.
//!
//! A code span is a path if it starts with a top-level directory of the repository. A function is written as two code spans joined
//! by "in": its name, then its file. Every row of the code index must name one.

use std::fs;
use std::path::{Path, PathBuf};

/// Directories with Markdown pages.
const DIRECTORIES: [&str; 8] =
    ["", "docs", "docs/course", "docs/guides", "docs/internals", "docs/reference", "tests", "tests/peers"];
/// The title of the code index.
const INDEX: &str = "# Where is X decided?";

/// Broken references, each with its page and line.
pub fn findings(root: &Path) -> Vec<String> {
    let mut findings = Vec::new();
    for page in pages(root) {
        let text = fs::read_to_string(&page).unwrap_or_default();
        let name = page.strip_prefix(root).unwrap_or(&page).display();
        let (mut in_index, mut in_fence) = (false, false);
        for (index, line) in text.lines().enumerate() {
            in_fence ^= line.trim_start().starts_with("```");
            if in_fence {
                continue;
            }
            if line.starts_with("# ") {
                in_index = line == INDEX;
            }
            let mut problems = broken(root, &page, line);
            if in_index && line.starts_with("| ") && !line.starts_with("| Question") && functions(line).is_empty() {
                problems.push("the row names no function".to_owned());
            }
            findings.extend(problems.iter().map(|problem| format!("{name}:{}: {problem}", index + 1)));
        }
    }
    findings
}

fn pages(root: &Path) -> Vec<PathBuf> {
    let entries = DIRECTORIES.iter().flat_map(|directory| fs::read_dir(root.join(directory)).into_iter().flatten().flatten());
    let mut pages: Vec<_> = entries.map(|entry| entry.path()).filter(|path| path.extension() == Some("md".as_ref())).collect();
    pages.sort();
    pages
}

fn broken(root: &Path, page: &Path, line: &str) -> Vec<String> {
    let paths = line.split('`').skip(1).step_by(2).filter(|span| is_path(root, span) && !root.join(span).exists());
    let links = line.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
    let links = links.filter(|link| !link.contains("://") && !page.with_file_name(link).exists());
    let mut problems: Vec<_> = paths.chain(links).map(|path| format!("{path} does not exist")).collect();
    for (name, file) in functions(line) {
        if !defines(&fs::read_to_string(root.join(file)).unwrap_or_default(), name) {
            problems.push(format!("{file} has no function {name}"));
        }
    }
    problems
}

/// Patterns (with `*` or `NAME`), commands, build output and hidden directories are not checked.
fn is_path(root: &Path, span: &str) -> bool {
    let top = span.split_once('/').map_or("", |(top, _)| top);
    let literal = span.chars().all(|letter| letter.is_ascii_alphanumeric() || "/._-".contains(letter));
    literal && !span.contains("NAME") && top.starts_with(char::is_alphabetic) && top != "target" && root.join(top).is_dir()
}

/// Pairs of function and file.
fn functions(line: &str) -> Vec<(&str, &str)> {
    let parts: Vec<_> = line.split('`').skip(1).collect();
    let named = parts.windows(3).step_by(2).filter(|parts| parts[1] == " in " && parts[2].ends_with(".rs"));
    named.map(|parts| (parts[0], parts[2])).collect()
}

fn defines(source: &str, function: &str) -> bool {
    let code = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    code.filter_map(|line| line.split_once("fn ")?.1.strip_prefix(function)).any(|rest| rest.starts_with(['(', '<']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_broken_references_are_reported() -> std::io::Result<()> {
        let root = tempfile::tempdir()?;
        fs::create_dir(root.path().join("api"))?;
        fs::write(root.path().join("api/a.rs"), "// fn plan()\npub fn plan_all<T>() {}\n")?;
        let page = [
            INDEX,
            "| good | `plan_all` in `api/a.rs`, `pods/proxy`, `api/*.rs`, [a](api/a.rs#top), [b](#top) |",
            "| renamed | `plan` in `api/a.rs` |",
            "| file only | `api/a.rs` |",
            "# Other",
            "| moved | `api/b.rs`, [c](C.md) |",
        ];
        fs::write(root.path().join("A.md"), page.join("\r\n"))?;
        let expected = [
            "A.md:3: api/a.rs has no function plan",
            "A.md:4: the row names no function",
            "A.md:6: api/b.rs does not exist",
            "A.md:6: C.md does not exist",
        ];
        assert_eq!(findings(root.path()), expected);
        Ok(())
    }
}
