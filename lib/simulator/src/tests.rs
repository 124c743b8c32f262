//! An echo server under each kind of fault.

use std::collections::HashSet;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use balsa_process::{clock, failpoint, net, task};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

use super::network::{Effect, Rule};
use super::*;

const MINUTE: Duration = Duration::from_secs(60);

/// Gives `test` a server, and a connection to it that has worked once.
fn with_server(test: impl AsyncFnOnce(Arc<Process>, net::Stream) + Send) {
    let scenario = async || {
        let server = Machine::new("server", http::Extensions::new()).start();
        let mut listener = server.run(net::listen(([0, 0, 0, 0], 7).into())).await.unwrap().unwrap();
        drop(server.run(async move {
            loop {
                let (mut reader, mut writer) = tokio::io::split(listener.accept().await.0);
                task::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
            }
        }));
        let mut stream = net::connect("server", 7).await.unwrap();
        assert_eq!(echo(&mut stream, 1).await, Some(Ok(1)));
        test(server, stream).await;
    };
    run(Settings::default(), scenario).unwrap();
}

/// `None` if nothing comes for a minute.
async fn echo(stream: &mut net::Stream, byte: u8) -> Option<Result<u8, ErrorKind>> {
    stream.write_u8(byte).await.unwrap();
    timeout(MINUTE, stream.read_u8()).await.ok().map(|read| read.map_err(|error| error.kind()))
}

#[test]
fn a_killed_process_closes_its_connections_and_ports() {
    with_server(async |server, mut stream| {
        server.pause();
        server.end(Exit::Killed);
        assert_eq!(echo(&mut stream, 2).await, Some(Err(ErrorKind::UnexpectedEof)));
        assert_eq!(net::connect("server", 7).await.err().unwrap().kind(), ErrorKind::ConnectionRefused);
    });
}

#[test]
fn a_machine_without_power_is_silent_until_it_starts() {
    with_server(async |server, mut stream| {
        server.end(Exit::PowerLost);
        assert_eq!(echo(&mut stream, 2).await, None);
        server.machine.start();
        assert_eq!(echo(&mut stream, 3).await, Some(Err(ErrorKind::ConnectionReset)));
    });
}

#[test]
fn a_paused_process_answers_after_its_last_pause() {
    with_server(async |server, mut stream| {
        server.pause();
        server.pause();
        server.resume();
        assert_eq!(echo(&mut stream, 2).await, None);
        assert!(net::connect("server", 7).await.is_ok());
        server.resume();
        assert_eq!(echo(&mut stream, 3).await, Some(Ok(2)));
    });
}

#[test]
fn a_stall_delays_a_few_turns() {
    with_server(async |_, mut stream| {
        set_longest_stall(100);
        let mut stalled = 0;
        for _ in 0..200 {
            sleep(MINUTE).await;
            let start = elapsed();
            assert_eq!(echo(&mut stream, 2).await, Some(Ok(2)));
            stalled += usize::from(elapsed() > start + Duration::from_millis(10));
        }
        assert!((5..50).contains(&stalled), "{stalled}");
    });
}

#[test]
fn a_partition_delays_bytes_and_loses_none() {
    with_server(async |_, mut stream| {
        let rule = Rule::add(&[CLIENT.to_owned()], &["server".to_owned()], Effect::Loss(100));
        assert_eq!(echo(&mut stream, 2).await, None);
        assert_eq!(rule.hits(), 9);
        drop(rule);
        let healed = crate::elapsed();
        assert!(crate::retransmissions().is_empty());
        assert_eq!(echo(&mut stream, 3).await, Some(Ok(2)));
        assert!(crate::retransmissions()[0] > healed);
        assert_eq!(stream.read_u8().await.unwrap(), 3);
    });
}

#[test]
fn a_silent_connection_times_out_and_a_new_one_works() {
    with_server(async |server, mut stream| {
        assert_eq!(server.silence(&[CLIENT.to_owned()]), 1);
        assert_eq!(echo(&mut stream, 2).await, None);
        assert_eq!(echo(&mut net::connect("server", 7).await.unwrap(), 3).await, Some(Ok(3)));
        assert_eq!(stream.read_u8().await.unwrap_err().kind(), ErrorKind::TimedOut);
    });
}

#[test]
fn a_refusal_spares_open_connections_and_a_reset_ends_them() {
    with_server(async |server, mut stream| {
        let _rule = Rule::add(&[CLIENT.to_owned()], &["server".to_owned()], Effect::Refusal);
        assert_eq!(net::connect("server", 7).await.err().unwrap().kind(), ErrorKind::ConnectionRefused);
        assert_eq!(echo(&mut stream, 2).await, Some(Ok(2)));
        server.reset(&[CLIENT.to_owned()]);
        assert_eq!(echo(&mut stream, 3).await, Some(Err(ErrorKind::UnexpectedEof)));
    });
}

#[test]
fn a_panic_a_real_socket_or_a_real_thread_ends_the_process() {
    with_server(async |server, _| {
        let machine = &server.machine;
        assert_eq!(server.run(async { panic!("on purpose") }).await, Err::<(), _>(Exit::Panicked));
        assert_eq!(machine.start().run(tokio::net::TcpListener::bind("127.0.0.1:0")).await.err(), Some(Exit::Panicked));
        assert_eq!(machine.start().run(tokio::fs::metadata("/")).await.err(), Some(Exit::Panicked));
    });
}

#[test]
fn all_clocks_are_virtual_and_skew_is_per_machine() {
    with_server(async |server, _| {
        let start = std::time::Instant::now();
        sleep(MINUTE).await;
        assert_eq!(start.elapsed(), MINUTE);
        assert_eq!(SystemTime::now(), UNIX_EPOCH + EPOCH + elapsed());
        server.machine.add_to_failpoint(&failpoint::CLOCK_SKEW, 60_000);
        assert_eq!(server.enter(clock::now), clock::now() + MINUTE);
    });
    assert!(SystemTime::now() > UNIX_EPOCH + EPOCH + 1000 * MINUTE);
}

#[test]
fn the_seed_decides_the_order_of_hash_maps() {
    let order =
        |seed| run(Settings { seed, ..Settings::default() }, async || Vec::from_iter(HashSet::<u8>::from_iter(0..50))).unwrap();
    assert_eq!(order(1), order(1));
    assert_ne!(order(1), order(2));
}

#[test]
fn a_thread_that_has_its_hash_keys_already_cannot_repeat() {
    let thread = std::thread::spawn(|| {
        let _keys = HashSet::<u8>::new();
        on_new_thread(Settings::default(), async || ())
    });
    let error = thread.join().unwrap().unwrap_err();
    assert_eq!(error.to_string(), "this build cannot repeat its runs: it takes the keys of hash maps from the machine");
}
