// Workloads for the pictures and the recording, in a namespace of their own.
import { kubectl } from "./server";

const NAMESPACE = "shop";
const REPLICAS = { web: 4, api: 3, worker: 2 };
const RESOURCES = { requests: { cpu: "200m", memory: "256Mi" } };

export function podSpec(script: string, more: object = {}) {
  return {
    terminationGracePeriodSeconds: 1,
    containers: [{ name: "app", image: "balsa/busybox:1", command: ["sh", "-c", script], resources: RESOURCES }],
    ...more,
  };
}

export function createPod(name: string, spec: object, namespace = NAMESPACE) {
  kubectl(["create", "-f", "-"], { apiVersion: "v1", kind: "Pod", metadata: { namespace, name }, spec });
}

export function deletePods(names: string[], namespace = NAMESPACE) {
  kubectl(["delete", "pod", "-n", namespace, "--ignore-not-found", ...names]);
}

/** Runs `use` while a few Deployments are available. It fails if the namespace exists, so it deletes only what it made. */
export async function withDeployments(use: () => Promise<void>) {
  kubectl(["create", "namespace", NAMESPACE]);
  try {
    for (const [name, replicas] of Object.entries(REPLICAS)) {
      const labels = { app: name };
      const template = { metadata: { labels }, spec: podSpec("trap 'exit 0' TERM; httpd -f -p 80 -h /www & wait") };
      const spec = { replicas, selector: { matchLabels: labels }, template };
      kubectl(["create", "-f", "-"], {
        apiVersion: "apps/v1",
        kind: "Deployment",
        metadata: { namespace: NAMESPACE, name },
        spec,
      });
    }
    for (const name of ["web", "api"]) kubectl(["expose", "-n", NAMESPACE, "deployment", name, "--port=80"]);
    kubectl(["wait", "-n", NAMESPACE, "--for=condition=Available", "deployment", "--all", "--timeout=100s"]);
    await use();
  } finally {
    kubectl(["delete", "namespace", NAMESPACE]);
  }
}
