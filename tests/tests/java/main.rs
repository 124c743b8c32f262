//! A Java program on fabric8, the client of Spark, Strimzi and Jenkins, with its default HTTP client. Unlike client-go it watches
//! by WebSocket, ends the input of an exec by closing the socket, and sends Evictions of policy/v1beta1.

use std::fs;
use std::path::Path;
use std::process::Command;

use balsa_tests::{Cluster, patience, repository, run};

/// A program on the JVM. For runs as short as these, the optimising compiler would double the CPU time.
fn jvm(program: &str) -> Command {
    let mut command = Command::new(program);
    let inherited = std::env::var("JAVA_TOOL_OPTIONS").unwrap_or_default();
    command.env("JAVA_TOOL_OPTIONS", format!("-XX:TieredStopAtLevel=1 {inherited}"));
    command
}

/// The libraries of `pom.xml`, which Maven downloads once.
fn class_path(sources: &Path, scratch: &Path) -> String {
    let file = scratch.join("class-path");
    let mut maven = jvm("mvn");
    maven.args(["--batch-mode", "--quiet", "dependency:build-classpath"]).current_dir(sources);
    run(maven.arg(format!("-Dmdep.outputFile={}", file.display()))).expect_success();
    fs::read_to_string(file).expect("Maven has written the class path")
}

#[test]
fn fabric8_watches_execs_copies_evicts_and_elects() {
    if let Some(missing) = ["mvn", "javac", "java"].into_iter().find(|program| !balsa_host::run::exists(program)) {
        return balsa_skip::skip(format!("{missing} is not installed"));
    }
    let sources = repository().join("tests/tests/java");
    let scratch = tempfile::tempdir().expect("a folder");
    let libraries = class_path(&sources, scratch.path());

    let mut javac = jvm("javac");
    javac.args(["-Xlint:all", "-Werror", "-proc:none", "-cp", &libraries, "-sourcepath", ".", "-d"]).arg(scratch.path());
    run(javac.arg("Main.java").current_dir(&sources)).expect_success();

    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("fabric8");
    let mut java = jvm("java");
    java.arg("-cp").arg(format!(".:{libraries}")).arg(format!("-Dpatience={}", patience())).args(["Main", &namespace.name]);
    let said = run(java.env("KUBECONFIG", cluster.state.join("kubeconfig")).current_dir(scratch.path()));
    println!("{}{}", said.out, said.err);
    assert!(said.success && said.out.ends_with("all good\n"), "{}", said.out);
}
