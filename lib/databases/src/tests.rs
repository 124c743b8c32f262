//! The clients against scripted servers. `tests/tests/software/clients.rs` has them against real ones.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const PASSWORD: &str = "s3cret";
const ADD: Request = Request::Add { value: 7 };

/// The answer to one request, from a server that sends these bytes and hangs up.
fn answer(protocol: Protocol, script: &[u8], request: &Request) -> Answer {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let settings = Settings { protocol, run: 1, is_set: true, level: Level::Serializable, timeout: Duration::from_secs(30) };
    let login = Login { password: Some(PASSWORD.to_owned()), ..Login::default() };
    let mut client = Client::new(settings, vec![listener.local_addr().expect("an address")], login);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let (mut stream, _) = listener.accept().expect("a client");
            // The client may hang up first.
            stream.write_all(script).and_then(|()| stream.shutdown(Shutdown::Write)).ok();
            stream.read_to_end(&mut Vec::new()).ok();
        });
        let answer = client.answer(request);
        drop(client);
        answer
    })
}

/// A login without a password, and then these messages.
fn postgres(messages: &[&str]) -> Vec<u8> {
    let framed = |message: &&str| {
        let (tag, body) = message.as_bytes().split_at(1);
        [tag, &(body.len() as u32 + 4).to_be_bytes(), body].concat()
    };
    ["R\0\0\0\0", "ZI"].iter().chain(messages).flat_map(framed).collect()
}

/// A login, and then these packets.
fn mysql(packets: &[&[u8]]) -> Vec<u8> {
    let greeting = [b"\x0a8.4\0".as_slice(), &[1; 43], b"\0mysql_native_password\0"].concat();
    let framed = |packet: &&[u8]| [&(packet.len() as u32).to_le_bytes(), *packet].concat();
    [greeting.as_slice(), &[0, 0], &[0, 0]].iter().chain(packets).flat_map(framed).collect()
}

fn mysql_error(code: u16) -> Vec<u8> {
    [[0xff].as_slice(), &code.to_le_bytes(), b"#HY000text"].concat()
}

#[test]
fn only_a_definite_refusal_of_a_write_is_a_failure() {
    let cases = [
        (Protocol::Postgres, postgres(&["CINSERT 0 1\0", "ZI"]), Outcome::Ok),
        (Protocol::Postgres, postgres(&["EC25006\0", "ZI"]), Outcome::Fail),
        (Protocol::Postgres, postgres(&["EC40003\0", "ZI"]), Outcome::Info),
        (Protocol::Postgres, postgres(&["EC57P01\0"]), Outcome::Info),
        (Protocol::Postgres, postgres(&["EC40001\0"]), Outcome::Info),
        (Protocol::Postgres, postgres(&["CINSERT 0 1\0"]), Outcome::Info),
        (Protocol::Postgres, Vec::new(), Outcome::Fail),
        (Protocol::Mysql, mysql(&[&[0, 1]]), Outcome::Ok),
        (Protocol::Mysql, mysql(&[&mysql_error(1290)]), Outcome::Fail),
        (Protocol::Mysql, mysql(&[&mysql_error(1213)]), Outcome::Info),
        (Protocol::Mysql, mysql(&[&mysql_error(1180)]), Outcome::Info),
        (Protocol::Mysql, mysql(&[]), Outcome::Info),
        (Protocol::Redis, b"+PONG\r\n:1\r\n".to_vec(), Outcome::Ok),
        (Protocol::Redis, b"+PONG\r\n-READONLY replica\r\n".to_vec(), Outcome::Fail),
        (Protocol::Redis, b"+PONG\r\n-ERR upstream timeout\r\n".to_vec(), Outcome::Info),
        (Protocol::Redis, b"+PONG\r\n:1".to_vec(), Outcome::Info),
    ];
    for (protocol, script, expected) in cases {
        assert_eq!(answer(protocol, &script, &ADD).outcome, expected, "{}", script.escape_ascii());
    }
}

#[test]
fn a_transaction_is_unknown_only_once_its_commit_is_sent() {
    let transaction = Request::Txn { value: vec![("append".to_owned(), 1, Some(2))] };
    let outcome = |messages: &[&str]| answer(Protocol::Postgres, &postgres(messages), &transaction).outcome;
    assert_eq!(outcome(&["ZT"]), Outcome::Fail);
    assert_eq!(outcome(&["ZT", "ZT"]), Outcome::Info);
    assert_eq!(outcome(&["ZT", "ZT", "EC40001\0", "ZI"]), Outcome::Fail);
    assert_eq!(outcome(&["ZT", "ZT", "CCOMMIT\0", "ZI"]), Outcome::Ok);
}

#[test]
fn a_password_is_not_repeated_in_an_error() {
    let script = format!("-NOAUTH\r\n-ERR unknown command 'AUTH', with args beginning with: '{PASSWORD}'\r\n");
    let error = answer(Protocol::Redis, script.as_bytes(), &Request::LogIn).error.expect("an error");
    assert!(error.ends_with("'***'"), "{error}");
}

#[test]
fn scram_gives_the_proof_of_rfc_7677() {
    let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    let challenge = format!("r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
    let proof = postgres::scram_proof("pencil", "n=user,r=rOprNGfwEbeRWgbNEkqO", &challenge);
    assert_eq!(proof, Some(format!("c=biws,r={nonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")));
}

#[test]
fn a_damaged_answer_causes_no_panic_and_one_that_is_cut_short_is_no_success() {
    let scripts = [
        (Protocol::Postgres, postgres(&["D\0\x01\0\0\0\x017", "CSELECT 1\0", "ZI"])),
        (Protocol::Mysql, mysql(&[&[1], b"column", &[0xfe], b"\x017", &[0xfe]])),
        (Protocol::Redis, b"+PONG\r\n*1\r\n$1\r\n7\r\n".to_vec()),
    ];
    let read = Request::Read { key: 0 };
    let mut rng = StdRng::seed_from_u64(1);
    for (protocol, script) in scripts {
        assert_eq!(answer(protocol, &script, &read).value, json!([7]));
        for length in 0..script.len() {
            assert_eq!(answer(protocol, &script[..length], &read).outcome, Outcome::Fail, "{protocol:?} {length}");
        }
        for _ in 0..300 {
            let mut damaged = script.clone();
            damaged[rng.random_range(0..script.len())] = rng.random();
            assert_ne!(answer(protocol, &damaged, &read).outcome, Outcome::Info);
        }
    }
}
