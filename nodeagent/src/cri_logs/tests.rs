//! Copies of a log that the test writes as Docker does.

use super::*;

const COPY: &str = "/var/log/pods/ns_web_u/c/0.log";

struct Node {
    folder: tempfile::TempDir,
    writer: Writer,
    logs: Logs,
    links: Links,
    now: Timestamp,
}

impl Node {
    fn new(max_bytes: u64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let files = Arc::new(NodeFiles::open(folder.path(), Path::new("/n"), "node1", &[]).unwrap());
        let writer = Writer { files, positions: folder.path().join("positions"), limits: LogLimits { max_bytes, max_files: 3 } };
        let links = [("containers/web.log".into(), COPY.into()), ("pods/ns_web_u/c/0.log".into(), folder.path().join("json"))];
        Self { writer, logs: Logs::new(), links: links.into(), now: Timestamp::UNIX_EPOCH, folder }
    }

    fn print(&self, text: &str) {
        let record = serde_json::json!({"log": text, "stream": "stdout", "time": "T"});
        append(&self.folder.path().join("json"), &format!("{record}\n"));
    }

    fn rotate(&self) {
        for (from, to) in [("json.1", "json.2"), ("json", "json.1")] {
            fs::rename(self.folder.path().join(from), self.folder.path().join(to)).ok();
        }
    }

    /// Lets a second pass, and returns the copy by way of its link.
    fn copy(&mut self) -> String {
        self.now += SignedDuration::from_secs(1);
        let log =
            self.logs.entry(COPY.into()).or_insert_with(|| Log { path: COPY.into(), link: "web.log".into(), ..Log::default() });
        // The test may run in a container, where `on_host` would look elsewhere.
        log.original = self.folder.path().join("json");
        while self.writer.step(&mut self.logs, &self.links, self.now) {}
        fs::read_to_string(self.writer.files.path("/var/log/containers/web.log")).unwrap_or_default()
    }

    fn count(&self, folder: &str) -> usize {
        fs::read_dir(self.writer.files.path(folder)).unwrap().count()
    }
}

fn append(path: &Path, text: &str) {
    File::options().append(true).create(true).open(path).unwrap().write_all(text.as_bytes()).unwrap();
}

#[test]
fn lines_are_tagged_as_whole_or_partial() {
    let mut node = Node::new(1 << 20);
    let long = "x".repeat(16 << 10);
    ["a \"b\"\n", "\n", &long, "tty\r\n", "last"].iter().for_each(|text| node.print(text));
    append(&node.folder.path().join("json"), "damaged\n{\"log\":\"half");
    assert_eq!(node.copy(), format!("T stdout F a \"b\"\nT stdout F \nT stdout P {long}\nT stdout F tty\nT stdout F last\n"));
    append(&node.folder.path().join("json"), "\\n\",\"stream\":\"stderr\",\"time\":\"U\"}\n");
    assert!(node.copy().ends_with("last\nU stderr F half\n"));
}

#[test]
fn an_agent_that_is_killed_at_any_byte_loses_and_repeats_nothing() {
    let second = "T stdout F 2\n";
    for written in 0..=second.len() {
        let mut node = Node::new(1 << 20);
        node.print("1\n");
        node.copy();
        node.print("2\n");
        append(&node.writer.files.path(COPY), &second[..written]);
        for line in ["3\n", "4\n"] {
            node.rotate();
            node.print(line);
        }
        node.logs = node.writer.load();
        assert_eq!(node.copy().replace("T stdout F ", ""), "1\n2\n3\n4\n", "{written}");
    }
}

#[test]
fn the_files_are_bounded_and_outlive_their_container_for_a_while() {
    let mut node = Node::new(5);
    for number in 0..6 {
        node.print(&format!("{number}\n"));
        assert_eq!(node.copy(), format!("T stdout F {number}\n"));
    }
    assert_eq!(node.count("/var/log/pods/ns_web_u/c"), 3);
    node.print("bye\n");
    fs::remove_file(node.folder.path().join("json")).unwrap();
    node.links.clear();
    assert_eq!(node.copy(), "T stdout F bye\n");
    node.now += KEPT;
    node.copy();
    assert_eq!([node.count("/var/log/pods"), node.count("/var/log/containers"), node.writer.load().len()], [0; 3]);
}
