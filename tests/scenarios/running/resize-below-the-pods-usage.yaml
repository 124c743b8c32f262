# A pod's memory limit is not lowered below what its containers use together, although each would fit.
- create:
    kind: Pod
    spec:
      resources: {requests: {memory: 16Mi}, limits: {memory: 128Mi}}
      volumes: [{name: v, emptyDir: {medium: Memory}}]
      containers:
      - run: dd if=/dev/zero of=/v/a bs=1M count=24; touch /v/a-done; exec sleep 3600
        volumeMounts: [{name: v, mountPath: /v}]
      - run: dd if=/dev/zero of=/v/b bs=1M count=24; touch /v/b-done; exec sleep 3600
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Ready, seconds: 120}
- {exec: pod/p, run: 'until [ -e /v/a-done ] && [ -e /v/b-done ]; do sleep 1; done'}
# The kubelet's figures of usage are some seconds old.
- sleep: 30
- {patch: pod/p, subresource: resize, with: {spec: {resources: {limits: {memory: 40Mi}}}}}
- {wait: pod/p, until: "status.conditions[?type == 'PodResizeInProgress' && reason == 'Error']", seconds: 120}
- show: pod/p
  fields: "status.conditions[?type == 'PodResizeInProgress'].contains(message, 'attempting to set pod memory limit (41943040) below')"
- {show: pod/p, fields: "status.containerStatuses[].[ready, restartCount]"}
--- # Recorded
kubernetes: v1.37.2
digest: 34f912b64739
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  5 patch pod/p: '200'
  6 wait pod/p: reached
  7 show pod/p:
  - true
  8 show pod/p:
  - - true
    - 0
  - - true
    - 0
