# A scheduled pod that its node rejects has a start time, but no conditions, containers or host address.
- create:
    kind: Pod
    spec:
      securityContext: {sysctls: [{name: kernel.msgmax, value: "4096"}]}
- {wait: pod/p, until: Failed}
- show: pod/p
- {show: pod/p, fields: "{hostIP: status.hostIP, hostIPs: status.hostIPs, startTime: status.startTime}"}
--- # Recorded
kubernetes: v1.37.2
digest: 60bf386cf22f
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
    message: 'Pod was rejected: forbidden sysctl: "kernel.msgmax" not allowlisted'
    phase: Failed
    qosClass: BestEffort
    reason: SysctlForbidden
  4 show pod/p:
    hostIP: null
    hostIPs: null
    startTime: TIME
