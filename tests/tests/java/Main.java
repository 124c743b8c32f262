// Runs all checks at once in the namespace that is its argument, and prints one line for each.

import io.fabric8.kubernetes.client.Config;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientBuilder;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

final class Main {
    private interface Check {
        void run(KubernetesClient client) throws Exception;
    }

    public static void main(String[] args) {
        // The client's threads would keep the JVM alive after an exception.
        try {
            System.exit(run(args[0]) ? 0 : 1);
        } catch (Throwable error) {
            error.printStackTrace(System.out);
            System.exit(1);
        }
    }

    private static Map<String, Check> checks() {
        Map<String, Check> checks = new LinkedHashMap<>();
        checks.put("informer", Watches::informer);
        checks.put("watch of a custom resource", Watches::customResource);
        checks.put("exec", Streams::exec);
        checks.put("upload of a small file", client -> Streams.uploadFile(client, "small", 3));
        checks.put("upload of a large file", client -> Streams.uploadFile(client, "large", 8_000_000));
        checks.put("upload of a directory", Streams::uploadDirectory);
        checks.put("download", Streams::download);
        checks.put("logs", Streams::logs);
        checks.put("port-forward", Streams::portForward);
        checks.put("eviction", Evictions::allowed);
        checks.put("eviction against a budget", Evictions::refused);
        checks.put("leader election", Election::takeover);
        return checks;
    }

    private static boolean run(String namespace) throws InterruptedException {
        Config config = Config.autoConfigure(null);
        config.setNamespace(namespace);
        config.setRequestTimeout((int) Support.LIMIT.toMillis());
        KubernetesClient client = new KubernetesClientBuilder().withConfig(config).build();
        Support.startPod(client, Streams.POD, Streams.SCRIPT);

        ExecutorService threads = Executors.newCachedThreadPool();
        Map<String, Future<?>> results = new LinkedHashMap<>();
        checks().forEach((name, check) -> results.put(name, threads.submit(() -> {
            check.run(client);
            return null;
        })));

        // Some of fabric8's calls have no time limit of their own.
        long deadline = System.nanoTime() + 2 * Support.LIMIT.toNanos();
        boolean allPassed = true;
        for (var result : results.entrySet()) {
            try {
                result.getValue().get(deadline - System.nanoTime(), TimeUnit.NANOSECONDS);
                System.out.println("ok: " + result.getKey());
            } catch (ExecutionException error) {
                System.out.println("FAILED: " + result.getKey() + ": " + error.getCause());
                error.getCause().printStackTrace();
                allPassed = false;
            } catch (TimeoutException error) {
                System.out.println("FAILED: " + result.getKey() + ": it did not end");
                allPassed = false;
            }
        }
        if (allPassed) {
            System.out.println("all good");
        }
        return allPassed;
    }
}
