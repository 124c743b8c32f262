# A downward API volume rounds fractions of a CPU up to 1 unless a divisor is given.
# Report: https://github.com/kubernetes/kubernetes/issues/64579
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes:
      - name: info
        downwardAPI:
          items:
          - {path: cpu-request, resourceFieldRef: {containerName: c, resource: requests.cpu}}
          - {path: cpu-limit, resourceFieldRef: {containerName: c, resource: limits.cpu}}
          - {path: cpu-limit-milli, resourceFieldRef: {containerName: c, resource: limits.cpu, divisor: 1m}}
          - {path: memory-request, resourceFieldRef: {containerName: c, resource: requests.memory}}
          - {path: memory-limit-mi, resourceFieldRef: {containerName: c, resource: limits.memory, divisor: 1Mi}}
      containers:
      - run: "grep . /info/*"
        resources: {requests: {cpu: 20m, memory: 20M}, limits: {cpu: 700m, memory: 150M}}
        volumeMounts: [{name: info, mountPath: /info}]
- {wait: pod/p, until: Succeeded, seconds: 120}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 7fa299ae7e98
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - /info/cpu-limit:1
  - /info/cpu-limit-milli:700
  - /info/cpu-request:1
  - /info/memory-limit-mi:144
  - /info/memory-request:20000000
