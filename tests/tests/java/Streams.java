// exec, copies, logs and port-forward, all on one pod. Local files go into the current folder.

import static java.nio.charset.StandardCharsets.UTF_8;

import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.dsl.PodResource;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.HexFormat;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.TimeUnit;

final class Streams {
    static final String POD = "streams";
    static final String SCRIPT = "httpd -p 8080 -h /www; echo first; echo second; exec sleep 3600";

    private record Result(int code, String out, String err) {}

    private static PodResource pod(KubernetesClient client) {
        return client.pods().withName(POD);
    }

    private static Result shell(KubernetesClient client, String line) throws Exception {
        var out = new ByteArrayOutputStream();
        var err = new ByteArrayOutputStream();
        try (var exec = pod(client).writingOutput(out).writingError(err).exec("sh", "-c", line)) {
            int code = exec.exitCode().get(Support.LIMIT.toSeconds(), TimeUnit.SECONDS);
            return new Result(code, out.toString(UTF_8), err.toString(UTF_8));
        }
    }

    private static void shellOk(KubernetesClient client, String line) throws Exception {
        Support.expect(line, new Result(0, "", ""), shell(client, line));
    }

    private static byte[] randomBytes(int size) {
        byte[] bytes = new byte[size];
        new Random(size).nextBytes(bytes);
        return bytes;
    }

    private static void expectInPod(KubernetesClient client, String path, byte[] content) throws Exception {
        var expected = new Result(0, sha256(content) + "  " + path + "\n", "");
        Support.expect("the checksum in the pod", expected, shell(client, "sha256sum '" + path + "'"));
    }

    private static String sha256(byte[] content) throws NoSuchAlgorithmException {
        return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(content));
    }

    static void exec(KubernetesClient client) throws Exception {
        Support.expect("a success", new Result(0, POD + "\n", ""), shell(client, "hostname"));
        Support.expect("a failure", new Result(7, "out\n", "err\n"), shell(client, "echo out; echo err >&2; exit 7"));
    }

    static void uploadFile(KubernetesClient client, String name, int size) throws Exception {
        byte[] content = randomBytes(size);
        Path file = Files.write(Path.of(name), content);
        Support.expect("the upload's result", true, pod(client).file("/tmp/" + name).upload(file));
        expectInPod(client, "/tmp/" + name, content);
    }

    static void uploadDirectory(KubernetesClient client) throws Exception {
        var sizes = Map.of("empty", 0, "with space", 100, "deep/er/file", 1_500_000);
        Path folder = Path.of("folder");
        for (var entry : sizes.entrySet()) {
            Path file = folder.resolve(entry.getKey());
            Files.createDirectories(file.getParent());
            Files.write(file, randomBytes(entry.getValue()));
        }
        Support.expect("the upload's result", true, pod(client).dir("/tmp/folder").upload(folder));
        for (var entry : sizes.entrySet()) {
            expectInPod(client, "/tmp/folder/" + entry.getKey(), randomBytes(entry.getValue()));
        }
    }

    static void download(KubernetesClient client) throws Exception {
        shellOk(client, "mkdir /tmp/made && head -c 3000000 /dev/urandom >/tmp/made/file");
        Path file = Path.of("downloaded").toAbsolutePath();
        Support.expect("the result for a file", true, pod(client).file("/tmp/made/file").copy(file));
        expectInPod(client, "/tmp/made/file", Files.readAllBytes(file));
        Path folder = Path.of("downloads").toAbsolutePath();
        Support.expect("the result for a directory", true, pod(client).dir("/tmp/made").copy(folder));
        expectInPod(client, "/tmp/made/file", Files.readAllBytes(folder.resolve("tmp/made/file")));
    }

    static void logs(KubernetesClient client) throws Exception {
        Support.waitFor("the log has two lines", () -> pod(client).getLog().equals("first\nsecond\n"));
        Support.expect("the tail", "second\n", pod(client).tailingLines(1).getLog());
        try (var follow = pod(client).watchLog()) {
            var lines = new BufferedReader(new InputStreamReader(follow.getOutput(), UTF_8));
            Support.expect("line 1", "first", lines.readLine());
            Support.expect("line 2", "second", lines.readLine());
            shellOk(client, "echo third >/proc/1/fd/1");
            Support.expect("a line that was written later", "third", lines.readLine());
        }
    }

    static void portForward(KubernetesClient client) throws Exception {
        shellOk(client, "head -c 1000000 /dev/urandom >/www/file; until nc -z 127.0.0.1 8080; do sleep 0.1; done");
        try (var forward = pod(client).portForward(8080, InetAddress.getByName("127.0.0.1"), 0)) {
            var url = URI.create("http://127.0.0.1:" + forward.getLocalPort() + "/file").toURL();
            // Each connection is a WebSocket of its own.
            for (int connection = 0; connection < 2; connection++) {
                try (var body = url.openStream()) {
                    expectInPod(client, "/www/file", body.readAllBytes());
                }
            }
        }
    }
}
