// Leader election between two candidates, on a Lease.

import io.fabric8.kubernetes.api.model.coordination.v1.LeaseSpec;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.extended.leaderelection.LeaderCallbacks;
import io.fabric8.kubernetes.client.extended.leaderelection.LeaderElectionConfigBuilder;
import io.fabric8.kubernetes.client.extended.leaderelection.resourcelock.LeaseLock;
import java.time.Duration;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;

final class Election {
    private static final String LEASE = "election";

    private static Future<?> candidate(KubernetesClient client, String name, BlockingQueue<String> events) {
        var callbacks = new LeaderCallbacks(
                () -> events.add("started"), () -> events.add("stopped"), leader -> events.add("the leader is " + leader));
        // The lease outlasts the check, so that a slow machine causes no takeover.
        var config = new LeaderElectionConfigBuilder()
                .withName(LEASE)
                .withLock(new LeaseLock(client.getNamespace(), LEASE, name))
                .withLeaseDuration(Support.LIMIT.multipliedBy(3))
                .withRenewDeadline(Support.LIMIT)
                .withRetryPeriod(Duration.ofMillis(300))
                .withReleaseOnCancel(true)
                .withLeaderCallbacks(callbacks)
                .build();
        return client.leaderElector().withConfig(config).build().start();
    }

    private static LeaseSpec lease(KubernetesClient client) {
        return client.leases().withName(LEASE).require().getSpec();
    }

    static void takeover(KubernetesClient client) throws InterruptedException {
        BlockingQueue<String> ofFirst = new LinkedBlockingQueue<>();
        Future<?> first = candidate(client, "first", ofFirst);
        Support.expectNext(ofFirst, "the leader is first");
        Support.expectNext(ofFirst, "started");

        BlockingQueue<String> ofSecond = new LinkedBlockingQueue<>();
        Future<?> second = candidate(client, "second", ofSecond);
        Support.expectNext(ofSecond, "the leader is first");
        var renewed = lease(client).getRenewTime();
        Support.waitFor("the lease is renewed", () -> lease(client).getRenewTime().isAfter(renewed));
        Support.expect("the holder", "first", lease(client).getHolderIdentity());
        Support.expect("an event of the second candidate", null, ofSecond.peek());

        first.cancel(true);
        Support.waitFor("the first candidate stops", () -> ofFirst.contains("stopped"));
        Support.waitFor("the second candidate starts", () -> ofSecond.contains("started"));
        Support.expect("the holder after the takeover", "second", lease(client).getHolderIdentity());
        Support.expect("the transitions", 1, lease(client).getLeaseTransitions());
        second.cancel(true);
    }
}
