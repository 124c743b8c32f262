# A container's own policy and rule come before the pod's policy Always.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {}}]
      containers:
      - run: if [ ! -e /v/tried ]; then touch /v/tried; exit 42; fi
        restartPolicy: Never
        restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Succeeded, seconds: 120}
- show: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: b4173eeb94c3
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
    conditions:
    - ContainersReady=False PodCompleted
    - Initialized=True PodCompleted
    - 'PodReadyToStartContainers=False PodSandboxNotReady: pod sandbox is not ready'
    - PodScheduled=True
    - Ready=False PodCompleted
    containers:
      c:
        lastState: terminated Error 42
        ready: false
        restartCount: 1
        started: false
        state: terminated Completed 0
    phase: Succeeded
    qosClass: BestEffort
