# Beside the examples web and redis: a writer that asks the first Sentinel for the primary, and an operator that keeps writing.
apiVersion: v1
kind: Pod
metadata: {name: writer}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: writer
      image: chaos-examples:1
      command:
        - sh
        - -c
        - |
          cat >/primary.sh <<'END'
          ask() { timeout 2 redis-cli -h "$(timeout 2 redis-cli -h redis-0.redis -p 26379 sentinel get-master-addr-by-name shop | head -n 1)" "$@"; }
          END
          cat >/verify.sh <<'END'
          . /primary.sh
          sort /acknowledged >/due
          ask smembers orders | sort >/stored
          missing=$(comm -23 /due /stored | wc -l)
          echo "$missing of $(wc -l </due) orders are missing"
          [ "$missing" = 0 ]
          END
          . /primary.sh
          : >/acknowledged
          for order in $(seq 100000); do
            [ "$(ask sadd orders "$order")" != 1 ] || echo "$order" >>/acknowledged
            sleep 0.2
          done
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: redis-operator}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: redis-operator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: ServiceAccount, name: redis-operator}]
---
apiVersion: v1
kind: Pod
metadata: {name: operator}
spec:
  serviceAccountName: redis-operator
  terminationGracePeriodSeconds: 0
  containers:
    - name: operator
      image: chaos-examples:1
      command: [sh, -c, "while sleep 2; do python3 /examples/operator/customer.py order; done"]
