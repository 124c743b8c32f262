// Evictions, which fabric8's `evict()` sends as policy/v1beta1.

import io.fabric8.kubernetes.api.model.IntOrString;
import io.fabric8.kubernetes.api.model.policy.v1.PodDisruptionBudgetBuilder;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.dsl.PodResource;

final class Evictions {
    static void allowed(KubernetesClient client) throws InterruptedException {
        expectEvicted(Support.startPod(client, "unguarded", "exec sleep 3600"));
    }

    static void refused(KubernetesClient client) throws InterruptedException {
        PodResource pod = Support.startPod(client, "guarded", "exec sleep 3600");
        var budget = client.resource(new PodDisruptionBudgetBuilder()
                .withNewMetadata().withName("guarded").endMetadata()
                .withNewSpec().withMinAvailable(new IntOrString(1))
                .withNewSelector().addToMatchLabels("app", "guarded").endSelector()
                .endSpec().build());
        budget.create();
        Support.waitFor("the budget counts the pod", () -> {
            var status = budget.get().getStatus();
            return status != null && Integer.valueOf(1).equals(status.getCurrentHealthy());
        });
        // fabric8 returns false for 429 alone, and throws for other errors.
        Support.expect("the result against the budget", false, pod.evict());
        Support.expect("the pod's deletionTimestamp", null, pod.get().getMetadata().getDeletionTimestamp());
        budget.delete();
        expectEvicted(pod);
    }

    private static void expectEvicted(PodResource pod) throws InterruptedException {
        Support.expect("the eviction's result", true, pod.evict());
        Support.waitFor("the evicted pod is gone", () -> pod.get() == null);
    }
}
