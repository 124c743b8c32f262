# While an init container crashes the pod stays Pending, and an ephemeral container can start.
- create:
    kind: Pod
    spec:
      initContainers: [{run: exit 5}]
      containers: [{}]
- {wait: events, until: "length([?reason == 'BackOff']) > `0`", seconds: 180}
- patch: pod/p
  subresource: ephemeralcontainers
  with: {spec: {ephemeralContainers: [{name: d, image: 'balsa/busybox:1', command: [echo, debugged]}]}}
- {wait: pod/p, until: "status.ephemeralContainerStatuses[0].state.terminated != `null`", seconds: 120}
- {logs: pod/p, container: d}
- show: pod/p
  fields: "[status.phase, status.containerStatuses[0].state, status.conditions[?type == 'Initialized'].[status, reason, message]]"
- {events: pod/p, reasons: [BackOff]}
--- # Recorded
kubernetes: v1.37.2
digest: d98c366980df
outcomes:
  1 create Pod: '201'
  2 wait events: reached
  3 patch pod/p: '200'
  4 wait pod/p: reached
  5 logs pod/p:
  - debugged
  6 show pod/p:
  - Pending
  - waiting:
      reason: PodInitializing
  - - - 'False'
      - ContainersNotInitialized
      - 'containers with incomplete status: [i]'
  7 events pod/p:
  - 'Warning BackOff: Back-off restarting failed container i in pod p_init-crashes-and-is-debugged(UID)'
