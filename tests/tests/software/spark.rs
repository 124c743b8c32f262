//! A job of PyPI's `pyspark` in cluster mode: `spark-submit` creates and watches the driver's pod, and the driver its executors.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use balsa_tests::image::Image;
use balsa_tests::{Background, Cluster, repository, run, wait_for, wait_until};
use serde_json::{Value, json};

const VERSION: &str = "4.3.0";
const IMAGE: &str = "balsa-test-spark:1";
const NAMESPACE: &str = "spark";
const NUMBERS: u64 = 100_000;

/// Spark's folder, installed under target/ once; `None` if the test has to be skipped.
fn spark_home() -> Option<PathBuf> {
    let folder = repository().join(format!("target/pyspark-{VERSION}"));
    let home = folder.join("pyspark");
    if !home.exists() {
        let mut pip = Command::new("python3");
        pip.args(["-m", "pip", "install", "--quiet", "--no-deps", &format!("pyspark=={VERSION}"), "--target"]);
        let said = run(pip.arg(&folder));
        if !said.success {
            balsa_skip::skip(format!("pip cannot install pyspark: {}", said.err.lines().last().unwrap_or_default()));
            return None;
        }
    }
    Some(home)
}

/// It has nearly 1 GB.
fn build_image(spark: &Path) -> Image {
    let sources = repository().join("tests/tests/software");
    run(Command::new("sh").arg("spark-image.sh").arg(spark).arg(IMAGE).current_dir(sources)).expect_success();
    Image(IMAGE.to_owned())
}

fn submit_command(cluster: &Cluster, spark: &Path) -> Command {
    let server = cluster.kubectl_ok(&["config", "view", "--minify", "-o", "jsonpath={.clusters[0].cluster.server}"]);
    let mut command = Command::new(spark.join("bin/spark-submit"));
    command.env("SPARK_HOME", spark).env("KUBECONFIG", cluster.state.join("kubeconfig"));
    command.args(["--master", &format!("k8s://{server}"), "--deploy-mode", "cluster", "--name", "squares"]);
    for (name, value) in [
        ("kubernetes.namespace", NAMESPACE),
        ("kubernetes.container.image", IMAGE),
        ("kubernetes.container.image.pullPolicy", "Never"),
        ("kubernetes.driver.pod.name", "driver"),
        ("executor.instances", "2"),
        // The defaults ask for three cores and 4 GiB.
        ("kubernetes.driver.request.cores", "100m"),
        ("kubernetes.executor.request.cores", "100m"),
        ("driver.memory", "512m"),
        ("executor.memory", "512m"),
    ] {
        command.arg("--conf").arg(format!("spark.{name}={value}"));
    }
    command.arg("local:///opt/job.py").arg(NUMBERS.to_string());
    command
}

fn driver_log(cluster: &Cluster) -> String {
    cluster.kubectl(&["logs", "-n", NAMESPACE, "driver"]).out
}

/// Returns when `spark-submit` has seen the driver end.
fn submit(cluster: &Cluster, spark: &Path) {
    let log = tempfile::NamedTempFile::new().expect("a file");
    let logs = || format!("{}\nThe driver:\n{}", fs::read_to_string(&log).unwrap_or_default(), driver_log(cluster));
    let mut submit = Background::start(submit_command(cluster, spark).stderr(File::create(&log).expect("the log")));
    let status = wait_for("spark-submit ends", Duration::from_secs(300), || {
        std::thread::sleep(Duration::from_secs(2));
        submit.0.try_wait().expect("spark-submit's status").ok_or_else(logs)
    });
    assert!(status.success(), "spark-submit: {status}\n{}", logs());
}

#[test]
fn a_job_runs_in_cluster_mode_to_its_end() {
    if !crate::has_programs(&["java", "bash", "python3", "/usr/bin/python3"]) {
        return;
    }
    let Some(spark) = spark_home() else { return };
    let _image = build_image(&spark);
    let cluster = Cluster::under_test();
    let _namespace = cluster.namespace(NAMESPACE);
    // The binding that Spark's manual asks for.
    let account = format!("--serviceaccount={NAMESPACE}:default");
    cluster.kubectl_ok(&["create", "rolebinding", "spark", "-n", NAMESPACE, "--clusterrole=edit", &account]);

    submit(&cluster, &spark);

    let log = driver_log(&cluster);
    let driver = cluster.get(&["pod", "driver", "-n", NAMESPACE]).expect("the driver's pod stays");
    assert_eq!(driver["status"]["phase"], "Succeeded", "{log}");
    let result = log.lines().find_map(|line| line.strip_prefix("RESULT ")).unwrap_or_else(|| panic!("no result in:\n{log}"));
    let result: Value = serde_json::from_str(result).expect("JSON");
    let sums = [0, 1, 2].map(|remainder| (remainder..NUMBERS).step_by(3).map(|number| number * number).sum::<u64>());
    assert_eq!(result["sums"], json!(sums));
    let hosts: Vec<String> = serde_json::from_value(result["hosts"].clone()).expect("a list of names");
    assert!(hosts.len() == 4 && hosts.iter().all(|host| host.contains("-exec-")), "executors did not do the work: {hosts:?}");
    let look = || cluster.kubectl_ok(&["get", "pods", "-n", NAMESPACE, "-o", "name"]);
    wait_until("the driver has deleted its executors", Duration::from_secs(90), look, |pods| pods == "pod/driver\n");
    // Docker keeps an image while a container has it.
    cluster.kubectl_ok(&["delete", "pod", "driver", "-n", NAMESPACE]);
}
