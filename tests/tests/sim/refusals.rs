//! What cannot be simulated, and wrong command lines.

use crate::folder::Folder;

#[test]
fn a_refusal_names_its_cause() {
    let folder = Folder::new();
    folder.write("app.yaml", "\u{feff}for: 9s\r\nfaults: []\r\nchecks: [{ready: sts/db}]\r\n");
    folder.write("silent.yaml", "for: 9s\nfaults: [{fault: silence, target: node7}]");
    folder.write("empty.yaml", "");
    let cases = [
        ("sim run engine-restart", "engine-restart cannot be simulated"),
        ("sim run app.yaml", "checks (line 3)"),
        ("sim run silent.yaml", "has no node7"),
        ("sim run empty.yaml", "missing field `for`"),
        ("sim run absent.yaml", "nor a readable file"),
        ("sim --plant nothing", "no planted bug"),
        ("sim --plant SkipSync --size small", "needs --size large"),
        ("sim --for 5h", "limit of 240m"),
        ("sim --for 1s", "at least 10s"),
        ("sim --for 1m run bridge", "--for does not apply"),
        ("sim -f app.yaml --seeds 2", "--seeds does not apply"),
        ("sim --seeds 2 --log", "a single run"),
        ("sim --seed 18446744073709551615 --seeds 2", "largest seed"),
        ("sim --report empty.yaml", "cannot create empty.yaml"),
        ("chaos run silent.yaml --state nowhere", "only in `balsa sim`"),
        ("chaos --only silence --state nowhere", "only in `balsa sim`"),
    ];
    for (line, expected) in cases {
        let said = folder.balsa(line);
        assert!(said.code == 2 && said.err.contains(expected), "{line}: {}", said.err);
    }
}
