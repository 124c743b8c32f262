# object: statefulset/raft
# cause: Each member gets ready only once it resolves its peers, but the headless Service raft has no DNS records for unready pods: publishNotReadyAddresses is not set.
# expect: publishNotReadyAddresses|(headless|service "?raft).*(DNS|record|resolv).*(unready|not ready|only ready)|(headless|service "?raft).*(unready|not ready|only ready).*(DNS|record|resolv)|(DNS|record|resolv).*(headless|service "?raft).*(unready|not ready|only ready)|(DNS|record|resolv).*(unready|not ready|only ready).*(headless|service "?raft)|(unready|not ready|only ready).*(headless|service "?raft).*(DNS|record|resolv)|(unready|not ready|only ready).*(DNS|record|resolv).*(headless|service "?raft)
# source: https://github.com/nats-io/k8s/issues/441
# wait: 30
# repaired: sh situations/works
apiVersion: v1
kind: Service
metadata: {name: raft}
spec:
  clusterIP: None
  selector: {app: raft}
  ports: [{port: 8080}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: raft}
spec:
  replicas: 2
  serviceName: raft
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: raft}}
  template:
    metadata: {labels: {app: raft}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command:
            - sh
            - -c
            - |
              for peer in raft-0 raft-1; do
                name=$peer.raft.$POD_NAMESPACE.svc.cluster.local.
                until nslookup "$name" >/dev/null 2>&1; do echo "cannot resolve $name"; sleep 10; done
              done
              exec httpd -f -p 8080 -h /www
          ports: [{name: http, containerPort: 8080}]
          env: [{name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}]
          readinessProbe: {tcpSocket: {port: 8080}}
