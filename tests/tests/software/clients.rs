//! The built-in clients against real servers on loopback: their operations, their refusals, and a connection that is cut in a commit.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use balsa_databases::{Answer, Client, Level, Login, Outcome, Protocol, Request, Settings};
use balsa_tests::image::Postgres;
use balsa_tests::{Background, run, wait_for, wait_until};
use serde_json::{Value, json};
use tempfile::TempDir;

const PASSWORD: &str = "s3cret";
const LIMIT: Duration = Duration::from_secs(60);
/// The element that is added while the connection is cut.
const CUT: i64 = 424_242;

struct Server {
    protocol: Protocol,
    address: SocketAddr,
    _process: Background,
    folder: TempDir,
}

fn listener() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

impl Server {
    /// The script runs in a new folder with `$PORT` and `$OTHER_PORT`. It does not run as root, which PostgreSQL refuses.
    fn start(protocol: Protocol, path: &str, script: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        std::fs::set_permissions(folder.path(), std::fs::Permissions::from_mode(0o777)).unwrap();
        let [address, other] = [listener(), listener()].map(|(_, address)| address);
        let mut shell = Command::new("setpriv");
        shell.args(["--reuid=65534", "--regid=65534", "--clear-groups", "sh", "-ec", script]).current_dir(folder.path());
        shell.env("PATH", path).env("PORT", address.port().to_string()).env("OTHER_PORT", other.port().to_string());
        let server = Self { protocol, address, _process: Background::start(shell.stdout(Stdio::null())), folder };
        wait_for("the login", LIMIT, || server.client(None, PASSWORD).answer(&Request::LogIn).error.map_or(Ok(()), Err));
        server
    }

    /// The program's own folder may be closed to other users.
    fn start_copy(protocol: Protocol, program: &str, arguments: &str) -> (Self, TempDir) {
        let bin = tempfile::tempdir().unwrap();
        let copy = r#"cp "$(command -v "$0")" "$1/$0"; chmod -R a+rx "$1""#;
        assert!(run(Command::new("sh").args(["-ec", copy, program]).arg(bin.path())).success);
        (Self::start(protocol, &format!("{}:/usr/bin:/bin", bin.path().display()), &format!("exec {program} {arguments}")), bin)
    }

    fn client_at(&self, address: SocketAddr, is_set: bool, user: Option<&str>, password: &str) -> Client {
        let settings =
            Settings { protocol: self.protocol, run: 1 + u32::from(is_set), is_set, level: Level::Serializable, timeout: LIMIT };
        Client::new(
            settings,
            vec![address],
            Login { user: user.map(str::to_owned), password: Some(password.to_owned()), database: None },
        )
    }

    fn client(&self, user: Option<&str>, password: &str) -> Client {
        self.client_at(self.address, true, user, password)
    }

    /// One request through a relay, which passes on the message with `sign` and withholds the answer. It hangs up after `wait`.
    fn cut(&self, is_set: bool, sign: &str, request: &Request, mut wait: impl FnMut()) -> Answer {
        let (relay, address) = listener();
        let is_sent = &AtomicBool::new(false);
        std::thread::scope(|scope| {
            let client = scope.spawn(|| self.client_at(address, is_set, None, PASSWORD).answer(request));
            while !client.is_finished() && !is_sent.load(Ordering::SeqCst) {
                let (mut near, _) = relay.accept().unwrap();
                let mut far = TcpStream::connect(self.address).unwrap();
                let [mut from_near, mut to_far] = [&near, &far].map(|stream| stream.try_clone().unwrap());
                scope.spawn(move || {
                    let mut buffer = [0; 4096];
                    while let Ok(count @ 1..) = from_near.read(&mut buffer) {
                        is_sent.fetch_or(String::from_utf8_lossy(&buffer[..count]).contains(sign), Ordering::SeqCst);
                        to_far.write_all(&buffer[..count]).ok();
                    }
                    to_far.shutdown(Shutdown::Both).ok();
                });
                let mut buffer = [0; 4096];
                while let Ok(count @ 1..) = far.read(&mut buffer)
                    && !is_sent.load(Ordering::SeqCst)
                {
                    near.write_all(&buffer[..count]).ok();
                }
                if is_sent.load(Ordering::SeqCst) {
                    wait();
                }
                near.shutdown(Shutdown::Both).ok();
            }
            client.join().unwrap()
        })
    }

    fn serves_all_its_models(&self) {
        let mut set = self.client(None, PASSWORD);
        let mut registers = self.client_at(self.address, false, None, PASSWORD);
        must(&mut set, json!({"f": "set-up"}));
        must(&mut set, json!({"f": "add", "value": 7}));
        let wait_for_effect = || {
            let look = || must(&mut set, json!({"f": "read"}));
            wait_until("the write without an answer", LIMIT, look, |found| *found == json!([7, CUT]));
        };
        assert_eq!(self.cut(true, &CUT.to_string(), &Request::Add { value: CUT }, wait_for_effect).outcome, Outcome::Info);

        assert_eq!(must(&mut registers, json!({"f": "read", "key": 1})), Value::Null);
        must(&mut registers, json!({"f": "write", "key": 1, "value": 2}));
        must(&mut registers, json!({"f": "cas", "key": 1, "value": [2, 3]}));
        let outdated = registers.answer(&Request::Cas { key: 1, value: (Some(2), 4) });
        assert_eq!((outdated.outcome, outdated.error), (Outcome::Fail, None));
        assert_eq!(must(&mut registers, json!({"f": "read", "key": 1})), 3);
        must(&mut registers, json!({"f": "write", "key": 2, "value": 5}));
        must(&mut registers, json!({"f": "write", "key": 1, "value": null}));
        assert_eq!([1, 2].map(|key| must(&mut registers, json!({"f": "read", "key": key}))), [Value::Null, json!(5)]);

        if self.protocol.is_sql() {
            let append = |element| Request::Txn { value: vec![("append".to_owned(), 5, Some(element))] };
            assert_eq!(registers.answer(&append(1)).outcome, Outcome::Ok);
            assert_eq!(self.cut(false, "INSERT", &append(2), || ()).outcome, Outcome::Fail);
            assert_eq!(self.cut(false, "COMMIT", &append(3), || ()).outcome, Outcome::Info);
            assert_eq!(must(&mut registers, json!({"f": "txn", "value": [["r", 5, null]]})), json!([["r", 5, [1, 3]]]));
        }
        must(&mut set, json!({"f": "tear-down"}));
        must(&mut registers, json!({"f": "tear-down"}));
        assert_eq!(must(&mut set, json!({"f": "read"})), json!([]));
    }

    #[track_caller]
    fn refuses(&self, user: Option<&str>, password: &str, cause: &str) {
        let answer = self.client(user, password).answer(&Request::SetUp);
        assert!(answer.is_final && answer.error.as_ref().is_some_and(|error| error.contains(cause)), "{answer:?}");
    }

    /// Runs a shell line in its folder.
    #[track_caller]
    fn shell(&self, path: &str, line: &str) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-ec", line]).current_dir(self.folder.path()).env("PATH", path).env("PORT", self.address.port().to_string());
        run(&mut shell).expect_success().out
    }
}

#[track_caller]
fn must(client: &mut Client, request: Value) -> Value {
    let answer = client.answer(&serde_json::from_value(request).unwrap());
    assert_eq!(answer.outcome, Outcome::Ok, "{answer:?}");
    answer.value
}

#[test]
fn postgres_is_served_and_a_foreign_table_stays() {
    let Some(Postgres { path, .. }) = Postgres::find() else { return };
    let script = format!(
        "echo {PASSWORD} >password; initdb data --username=postgres --pwfile=password --auth=md5 --no-sync
        exec postgres -D data -h 127.0.0.1 -p $PORT -k ''"
    );
    let server = Server::start(Protocol::Postgres, &path, &script);
    let sql = |text: &str| {
        server.shell(&path, &format!(r#"PGPASSWORD={PASSWORD} psql -h 127.0.0.1 -p $PORT -U postgres -Atc "{text}""#))
    };
    server.serves_all_its_models();
    server.refuses(None, "wrong", "password authentication failed");
    sql("SET password_encryption = 'scram-sha-256'; CREATE USER reader PASSWORD 'r'; REVOKE CREATE ON SCHEMA public FROM PUBLIC");
    server.refuses(Some("reader"), "r", "permission denied");
    sql("CREATE TABLE balsa_chaos AS SELECT 1 AS mine");
    server.refuses(None, PASSWORD, "that Balsa has not made");
    must(&mut server.client(None, PASSWORD), json!({"f": "tear-down"}));
    assert_eq!(sql("SELECT mine FROM balsa_chaos").trim(), "1");
}

#[test]
fn mariadb_is_served() {
    if !std::path::Path::new("/usr/sbin/mariadbd").exists() {
        return balsa_skip::skip("MariaDB is not installed");
    }
    let script = format!(
        r#"echo "ALTER USER root@127.0.0.1 IDENTIFIED BY '{PASSWORD}';" >init.sql
        echo "CREATE USER reader@127.0.0.1 IDENTIFIED BY 'r';" >>init.sql
        mariadb-install-db --no-defaults --datadir=$PWD/data --auth-root-authentication-method=normal --skip-test-db
        exec mariadbd --no-defaults --datadir=$PWD/data --socket=$PWD/socket --skip-name-resolve --bind-address=127.0.0.1 --port=$PORT --init-file=$PWD/init.sql"#
    );
    let server = Server::start(Protocol::Mysql, "/usr/sbin:/usr/bin:/bin", &script);
    server.serves_all_its_models();
    assert!(!server.folder.path().join("data/balsa_chaos").exists(), "its database is removed too");
    server.refuses(None, "wrong", "the password is wrong");
    server.refuses(Some("reader"), "r", "Access denied");
}

#[test]
fn redis_is_served() {
    if !crate::has_programs(&["redis-server"]) {
        return;
    }
    let arguments = format!("--bind 127.0.0.1 --port $PORT --requirepass {PASSWORD} --user reader on '>r' '~*' +@read +ping");
    let (server, _bin) = Server::start_copy(Protocol::Redis, "redis-server", &arguments);
    server.serves_all_its_models();
    server.refuses(None, "wrong", "WRONGPASS");
    server.refuses(Some("reader"), "r", "NOPERM");
}

#[test]
fn etcd_is_served() {
    if !crate::has_programs(&["etcd", "etcdctl"]) {
        return;
    }
    let arguments = "--listen-client-urls=http://127.0.0.1:$PORT --advertise-client-urls=http://127.0.0.1:$PORT \
        --listen-peer-urls=http://127.0.0.1:$OTHER_PORT";
    let (server, _bin) = Server::start_copy(Protocol::Etcd, "etcd", arguments);
    server.serves_all_its_models();
    let enable =
        format!(r#"for words in "user add root:{PASSWORD}" "auth enable"; do etcdctl --endpoints=127.0.0.1:$PORT $words; done"#);
    server.shell(&std::env::var("PATH").unwrap(), &enable);
    server.serves_all_its_models();
    server.refuses(None, "wrong", "authentication failed");
}
