// Informers and watches, which fabric8 opens as WebSockets.

import io.fabric8.kubernetes.api.model.ConfigMap;
import io.fabric8.kubernetes.api.model.ConfigMapBuilder;
import io.fabric8.kubernetes.api.model.GenericKubernetesResource;
import io.fabric8.kubernetes.api.model.GenericKubernetesResourceBuilder;
import io.fabric8.kubernetes.api.model.apiextensions.v1.CustomResourceDefinition;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.Watch;
import io.fabric8.kubernetes.client.Watcher;
import io.fabric8.kubernetes.client.WatcherException;
import io.fabric8.kubernetes.client.dsl.base.CustomResourceDefinitionContext;
import io.fabric8.kubernetes.client.informers.ResourceEventHandler;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

final class Watches {
    private static final String DEFINITION = """
            apiVersion: apiextensions.k8s.io/v1
            kind: CustomResourceDefinition
            metadata: {name: trees.java.balsa.example}
            spec:
              group: java.balsa.example
              scope: Namespaced
              names: {kind: Tree, plural: trees}
              versions:
                - name: v1
                  served: true
                  storage: true
                  schema:
                    openAPIV3Schema: {type: object, properties: {height: {type: integer}}}
            """;

    private static ConfigMap configMap(String name, String app, String value) {
        return new ConfigMapBuilder()
                .withNewMetadata().withName(name).addToLabels("app", app).endMetadata()
                .addToData("value", value).build();
    }

    private static String describe(ConfigMap map) {
        return map.getMetadata().getName() + "=" + map.getData().get("value");
    }

    static void informer(KubernetesClient client) throws InterruptedException {
        BlockingQueue<String> events = new LinkedBlockingQueue<>();
        var handler = new ResourceEventHandler<ConfigMap>() {
            @Override
            public void onAdd(ConfigMap map) {
                events.add("add " + describe(map));
            }

            @Override
            public void onUpdate(ConfigMap before, ConfigMap after) {
                events.add("update " + describe(before) + " to " + describe(after));
            }

            @Override
            public void onDelete(ConfigMap map, boolean wasMissed) {
                // A missed deletion is one that a new list has shown, not the watch.
                events.add((wasMissed ? "missed " : "delete ") + describe(map));
            }
        };
        client.resource(configMap("early", "informed", "0")).create();
        try (var informer = client.configMaps().withLabel("app", "informed").inform(handler)) {
            Support.expectNext(events, "add early=0");
            client.resource(configMap("unselected", "other", "0")).create();
            client.resource(configMap("late", "informed", "1")).create();
            Support.expectNext(events, "add late=1");
            // Larger than a WebSocket frame with a length of 16 bits, and not ASCII.
            String large = "\u00e4".repeat(100_000);
            client.resource(configMap("late", "informed", large)).update();
            Support.expectNext(events, "update late=1 to late=" + large);
            client.configMaps().withName("late").delete();
            Support.expectNext(events, "delete late=" + large);
            Support.expect("the cache", List.of("early=0"), informer.getStore().list().stream().map(Watches::describe).toList());
        }
    }

    private static GenericKubernetesResource tree(int height) {
        return new GenericKubernetesResourceBuilder()
                .withApiVersion("java.balsa.example/v1").withKind("Tree")
                .withNewMetadata().withName("oak").endMetadata()
                .addToAdditionalProperties("height", height).build();
    }

    static void customResource(KubernetesClient client) throws InterruptedException {
        BlockingQueue<String> events = new LinkedBlockingQueue<>();
        var watcher = new Watcher<GenericKubernetesResource>() {
            @Override
            public void eventReceived(Action action, GenericKubernetesResource tree) {
                events.add(action + " " + tree.getMetadata().getName() + " " + tree.getAdditionalProperties().get("height"));
            }

            @Override
            public void onClose(WatcherException cause) {
                events.add("closed: " + cause);
            }
        };
        var manifest = client.getKubernetesSerialization().unmarshal(DEFINITION, CustomResourceDefinition.class);
        var definition = client.resource(manifest);
        definition.serverSideApply();
        try {
            Support.waitFor("the definition is established", () -> isEstablished(definition.get()));
            var trees = client.genericKubernetesResources(CustomResourceDefinitionContext.fromCrd(manifest));
            Watch watch = trees.watch(watcher);
            trees.resource(tree(1)).create();
            Support.expectNext(events, "ADDED oak 1");
            trees.resource(tree(2)).update();
            Support.expectNext(events, "MODIFIED oak 2");
            trees.withName("oak").delete();
            Support.expectNext(events, "DELETED oak 2");
            watch.close();
        } finally {
            definition.delete();
        }
    }

    private static boolean isEstablished(CustomResourceDefinition definition) {
        return definition.getStatus() != null && definition.getStatus().getConditions().stream()
                .anyMatch(condition -> condition.getType().equals("Established") && condition.getStatus().equals("True"));
    }
}
