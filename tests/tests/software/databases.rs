//! PostgreSQL and an etcd of three members are saved and restored while clients write. `BALSA_TEST_ROUNDS` sets how often.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use balsa_tests::image::{Image, Postgres};
use balsa_tests::laptop::Laptop;
use balsa_tests::snapshot::{Snapshot, claim, pod_with_claim};
use balsa_tests::{repository, wait_for};
use serde_json::json;

const IMAGE: &str = "balsa-test-databases:1";
/// New commits that each database has before a save.
const COMMITS: usize = 20;

/// A database, as shell lines for its client's pod.
struct Database {
    client: &'static str,
    /// Commits random keys, and prints each one when it is acknowledged. It is repeated when it ends.
    write: &'static str,
    /// Commits the key `late`.
    write_late: &'static str,
    /// Prints the keys that `$member` has.
    read: &'static str,
    members: &'static [&'static str],
}

const DATABASES: [Database; 2] = [
    Database {
        client: "postgres-client",
        write: r"echo 'CREATE TABLE IF NOT EXISTS commits (key text PRIMARY KEY);
            INSERT INTO commits VALUES (gen_random_uuid()) RETURNING key \watch 0.01' | psql -qAt -h postgres postgres",
        write_late: r#"psql -h postgres postgres -c "INSERT INTO commits VALUES ('late') ON CONFLICT DO NOTHING""#,
        read: "psql -At -h $member postgres -c 'SELECT key FROM commits'",
        members: &["postgres"],
    },
    Database {
        client: "etcd-client",
        write: "read key </proc/sys/kernel/random/uuid
            etcdctl --endpoints=etcd-$((RANDOM % 3)).etcd:2379 put $key value >/dev/null && echo $key",
        write_late: "etcdctl --endpoints=etcd-0.etcd:2379 put late value",
        read: "etcdctl --endpoints=$member.etcd:2379 get '' --from-key --keys-only",
        members: &["etcd-0", "etcd-1", "etcd-2"],
    },
];

/// `None` if the test has to be skipped.
fn image() -> Option<Image> {
    let postgres = Postgres::find()?;
    let content: Vec<&str> = postgres.files.iter().map(String::as_str).chain(["etcd", "etcdctl"]).collect();
    Some(Image::build(IMAGE, &content, &format!("ENV PATH={} PGCONNECT_TIMEOUT=3\nUSER 65534", postgres.path)))
}

fn install(laptop: &Laptop) {
    let etcd = fs::read_to_string(repository().join("docs/chaos/etcd/etcd.yaml")).unwrap();
    let manifest = laptop.home.join("etcd.yaml");
    fs::write(&manifest, etcd.replace("chaos-examples:1", IMAGE)).unwrap();
    laptop.until(&["apply", "-f", manifest.to_str().unwrap()], "");

    // With checksums, reading a torn page is an error.
    let script = "[ -d /v/data ] || { initdb --data-checksums /v/data && echo 'host all all all trust' >>/v/data/pg_hba.conf; }
        exec postgres -D /v/data -h '*' -k /tmp";
    let mut pod = pod_with_claim(script, "postgres");
    pod["containers"][0]["image"] = json!(IMAGE);
    pod["containers"][0]["readinessProbe"] =
        json!({"exec": {"command": ["pg_isready", "-h", "/tmp", "-d", "postgres"]}, "periodSeconds": 2, "timeoutSeconds": 10});
    laptop.apply(&claim("postgres"));
    laptop.deploy("postgres", &pod);
    laptop.until(&["expose", "deployment/postgres", "--port=5432"], "");
    laptop.until(&["rollout", "status", "statefulset/etcd", "--timeout=15s"], "");

    for database in &DATABASES {
        let script = format!("trap exit TERM; while sleep 0.05; do {}; done 2>/dev/null & wait", database.write);
        laptop.deploy(database.client, &json!({"containers": [{"name": "c", "image": IMAGE, "command": ["sh", "-c", script]}]}));
    }
}

impl Database {
    /// The keys that were acknowledged since the client's start, in order, as soon as there are this many.
    fn acknowledged(&self, laptop: &Laptop, at_least: usize) -> Vec<String> {
        wait_for(&format!("{at_least} commits of {}", self.client), Duration::from_secs(120), || {
            let said = laptop.kubectl(&["logs", &format!("deployment/{}", self.client)]);
            let keys: Vec<String> = said.out.split_whitespace().map(str::to_owned).collect();
            if keys.len() >= at_least { Ok(keys) } else { Err(format!("{} commits; {}", keys.len(), said.err)) }
        })
    }

    /// Each member has the `required` keys, and of those `in_order` the ones up to the same moment.
    fn check(&self, laptop: &Laptop, required: &BTreeSet<String>, in_order: &[String]) {
        let mut ends = BTreeSet::new();
        for member in self.members {
            let listed = laptop.exec(self.client, &format!("member={member}; {}", self.read));
            let keys: BTreeSet<String> = listed.split_whitespace().map(str::to_owned).collect();
            let lost: Vec<_> = required.difference(&keys).collect();
            assert!(lost.is_empty(), "{member} has lost {lost:?}");
            assert!(!keys.contains("late"), "{member} has a commit from after the save");
            let end = in_order.iter().take_while(|key| keys.contains(*key)).count();
            assert!(!in_order[end..].iter().any(|key| keys.contains(key)), "{member} has a gap at {}", in_order[end]);
            ends.insert(end);
        }
        assert_eq!(ends.len(), 1, "the members differ: {ends:?}");
    }
}

#[balsa_tests::mark(repeats, no_cluster)]
#[test]
fn every_commit_from_before_a_save_is_there_after_the_restore() {
    if !crate::has_programs(&["etcd", "etcdctl"]) {
        return;
    }
    let Some(_image) = image() else { return };
    let laptop = Laptop::new("balsa-test-databases");
    // Two nodes, so that the moment has to be the same on both.
    laptop.ok("up", &["--stores=1", "--apiservers=1", "--nodes=2"]);
    install(&laptop);

    let rounds = balsa_tests::rounds(20);
    let mut required = [BTreeSet::new(), BTreeSet::new()];
    for round in 1..=rounds {
        let snapshot = Snapshot::reserve(&laptop, "round");
        for database in &DATABASES {
            database.acknowledged(&laptop, COMMITS);
        }
        let before = DATABASES.map(|database| database.acknowledged(&laptop, COMMITS));
        laptop.snapshot(&["save", &snapshot.name]);

        let mut after = Vec::new();
        for (database, before) in DATABASES.iter().zip(&before) {
            laptop.exec(database.client, database.write_late);
            after.push(database.acknowledged(&laptop, before.len() + 1));
        }
        laptop.snapshot(&["restore", &snapshot.name]);

        for (index, database) in DATABASES.iter().enumerate() {
            assert!(!required[index].contains(&before[index][0]), "the log of {} is from the last round", database.client);
            required[index].extend(before[index].iter().cloned());
            database.check(&laptop, &required[index], &after[index]);
        }
        println!("round {round} of {rounds}: PostgreSQL has all {} commits, etcd all {}", required[0].len(), required[1].len());
    }
}
