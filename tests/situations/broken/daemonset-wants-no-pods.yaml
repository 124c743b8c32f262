# object: daemonset/log-agent
# cause: No node has the label logging=enabled that the nodeSelector asks for, so no pod is wanted.
# expect: logging.{1,4}enabled.*(no node|none of|0 of|0/3|n.t match|not match)|(no node|none of|0 of|0/3|n.t match|not match).*logging.{1,4}enabled
# source: https://github.com/ansible-collections/kubernetes.core/pull/756
# wait: 5
# repaired: sh situations/works
# severity: note
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: log-agent}
spec:
  selector: {matchLabels: {app: log-agent}}
  template:
    metadata: {labels: {app: log-agent}}
    spec:
      terminationGracePeriodSeconds: 1
      nodeSelector: {logging: enabled}
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
