//! Status writes with a late answer, or none.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_worker_rests_after_a_failed_write_that_was_applied() {
    let bench = Bench::new(json!({ "containers": [{ "name": "c", "image": "fake/run:1" }] })).await;
    bench.live(Duration::from_secs(5)).await;
    let right = bench.api.status.lock().clone();
    *bench.api.down.lock() = true;
    for status in [PodStatus { phase: Some("Pending".to_owned()), ..right.clone() }, right] {
        bench.desired.send_replace(Desired { pod: Arc::new(Pod { status: Some(status), ..bench.pod.clone() }), gone: false });
        bench.live(Duration::from_millis(100)).await;
    }
    // Paused time advances only while all tasks wait, so the deadline needs the real clock.
    let (expire, expired) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        std::thread::sleep(Duration::from_secs(30));
        expire.send(())
    });
    tokio::select! {
        () = bench.live(Duration::from_secs(5)) => {}
        _ = expired => panic!("the worker is in a busy loop"),
    }
    assert!(!bench.worker.is_finished(), "the worker has ended");
}

#[tokio::test(start_paused = true)]
async fn a_late_answer_does_not_hide_a_newer_status() {
    corrects_what_is_watched_before_the_answer("api", "2").await;
}

#[tokio::test(start_paused = true)]
async fn a_late_answer_does_not_hide_the_real_result_of_its_patch() {
    corrects_what_is_watched_before_the_answer("api", "1").await;
    corrects_what_is_watched_before_the_answer("file", "0").await;
}

/// The worker's first correction gets revision 1.
async fn corrects_what_is_watched_before_the_answer(source: &str, watched_revision: &str) {
    let bench = Bench::new(json!({ "containers": [{ "name": "c", "image": "fake/run:1" }] })).await;
    bench.live(Duration::from_secs(5)).await;
    let held = bench.api.answers.lock().await;
    for (revision, wrong_phase) in [("0", "Pending"), (watched_revision, "Unknown")] {
        let mut pod = bench.pod.clone();
        pod.metadata.annotations = Some([("kubernetes.io/config.source".to_owned(), source.to_owned())].into());
        bench.api.status.lock().phase = Some(wrong_phase.to_owned());
        pod.status = Some(bench.api.status.lock().clone());
        pod.metadata.resource_version = Some(revision.to_owned());
        bench.desired.send_replace(Desired { pod: Arc::new(pod), gone: false });
        bench.live(Duration::from_millis(100)).await;
    }
    drop(held);
    bench.until("the second correction", phase("Running")).await;
}
