// Assertions, waiting, and the pods that the checks use.

import io.fabric8.kubernetes.api.model.Pod;
import io.fabric8.kubernetes.api.model.PodBuilder;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.dsl.PodResource;
import java.time.Duration;
import java.time.Instant;
import java.util.Objects;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;

final class Support {
    /** How long one step may take. */
    static final Duration LIMIT = Duration.ofSeconds(60L * Integer.getInteger("patience", 1));

    static void expect(String what, Object expected, Object actual) {
        if (!Objects.equals(expected, actual)) {
            throw new AssertionError(what + ": expected <" + expected + ">, got <" + actual + ">");
        }
    }

    static void expectNext(BlockingQueue<String> events, String expected) throws InterruptedException {
        expect("the next event", expected, events.poll(LIMIT.toSeconds(), TimeUnit.SECONDS));
    }

    /** Polls, so that a broken watch fails only the checks of watches. */
    static void waitFor(String what, BooleanSupplier condition) throws InterruptedException {
        Instant deadline = Instant.now().plus(LIMIT);
        while (!condition.getAsBoolean()) {
            if (Instant.now().isAfter(deadline)) {
                throw new AssertionError(what + ": not within " + LIMIT.toSeconds() + " s");
            }
            Thread.sleep(100);
        }
    }

    /** Returns when the pod is ready. Its label `app` is its name. */
    static PodResource startPod(KubernetesClient client, String name, String script) throws InterruptedException {
        Pod manifest = new PodBuilder()
                .withNewMetadata().withName(name).addToLabels("app", name).endMetadata()
                .withNewSpec().withTerminationGracePeriodSeconds(1L)
                .addNewContainer().withName("main").withImage("balsa/busybox:1").withCommand("sh", "-c", script).endContainer()
                .endSpec().build();
        client.pods().resource(manifest).create();
        PodResource pod = client.pods().withName(name);
        waitFor("pod " + name + " is ready", pod::isReady);
        return pod;
    }
}
