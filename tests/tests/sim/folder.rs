//! A folder in which `balsa sim` runs, and what the short and the long tests both ask of it.

use std::fs;

use balsa_tests::{Said, program, run};
use serde_json::Value;
use tempfile::TempDir;

pub struct Folder(pub TempDir);

pub fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

pub fn text(value: &Value) -> &str {
    value.as_str().expect("text")
}

impl Folder {
    pub fn new() -> Self {
        Self(tempfile::tempdir().expect("a folder"))
    }

    pub fn write(&self, file: &str, content: &str) {
        fs::write(self.0.path().join(file), content).expect(file);
    }

    pub fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).expect(file)
    }

    pub fn balsa(&self, line: &str) -> Said {
        run(program().args(line.split(' ')).current_dir(&self.0).env("XDG_DATA_HOME", self.0.path()))
    }

    /// The result of a command that has to exit with this code.
    pub fn json(&self, line: &str, code: i32) -> Value {
        let said = self.balsa(&format!("{line} -o json"));
        assert_eq!(said.code, code, "{line}\n{}\n{:.3000}", said.err, said.out);
        serde_json::from_str(&said.out).expect(&said.err)
    }

    /// Searches until a run fails, checks that the printed command repeats its shrunk form, and returns that form.
    pub fn find_and_shrink(&self, line: &str) -> Value {
        let result = self.json(&format!("{line} --report found"), 1);
        let failure = list(&result["runs"]).iter().find(|run| run["verdict"] == "FAIL").expect("a failure");
        let shrunk = &failure["shrunk"];
        assert!(failure["repeats"] == true && list(&shrunk["failedChecks"]).contains(&failure["failedChecks"][0]), "{failure}");
        let command = text(&shrunk["command"]).trim_start_matches("balsa ");
        assert_eq!(self.json(&format!("{command} --no-shrink"), 1)["hash"], shrunk["hash"], "{command}");
        shrunk.clone()
    }
}
