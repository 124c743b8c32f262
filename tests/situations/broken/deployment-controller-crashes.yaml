# object: deployment/sealer
# cause: The program needs the token of its ServiceAccount, which is not mounted because the ServiceAccount sealer sets automountServiceAccountToken to false.
# expect: automount|token.*(not|n't|never) (auto-?)?mounted|(not|n't) mount.*token|no (service ?account )?token is mounted
# source: https://github.com/bitnami/sealed-secrets/issues/1161
# wait: 40
# repaired: sh situations/works
apiVersion: v1
kind: ServiceAccount
metadata: {name: sealer}
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: sealer}
spec:
  selector: {matchLabels: {app: sealer}}
  template:
    metadata: {labels: {app: sealer}}
    spec:
      terminationGracePeriodSeconds: 1
      serviceAccountName: sealer
      containers:
        - name: app
          image: balsa/busybox:1
          command:
            - sh
            - -c
            - |
              echo "starting the controller"
              cat /var/run/secrets/kubernetes.io/serviceaccount/token >/dev/null || exit 2
              exec sleep 86400
