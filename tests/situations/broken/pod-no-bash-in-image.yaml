# object: pod/setup
# cause: The command starts /bin/bash, which does not exist in the image.
# expect: /bin/bash.*(not found|not exist|n't exist|missing|no such file|not in the image)|(not found|not exist|n't exist|missing|no such file|not in the image).*/bin/bash|no /bin/bash
# source: https://github.com/kubernetes/examples/issues/308
# wait: 20
# repaired: sh situations/works
apiVersion: v1
kind: Pod
metadata: {name: setup, labels: {app: setup}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [/bin/bash, -c, "sleep 3600"]
