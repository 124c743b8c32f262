# The log of a pod that has ended can be read while a finalizer delays its deletion.
- create:
    kind: Pod
    metadata: {finalizers: [example.com/hold]}
    spec:
      restartPolicy: Never
      containers: [{run: echo result}]
- {wait: pod/p, until: Succeeded}
# The kubelet needs some seconds after the last status to finish the pod, and nothing in the API shows when it has.
- sleep: 30
- delete: pod/p
- sleep: 10
- logs: pod/p
- show: pod/p
- {patch: pod/p, with: {metadata: {finalizers: null}}}
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: d7059e90b3b9
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  4 delete pod/p: '200'
  6 logs pod/p:
  - result
  7 show pod/p:
    conditions:
    - ContainersReady=False PodCompleted
    - Initialized=True PodCompleted
    - 'PodReadyToStartContainers=False PodSandboxNotReady: pod sandbox is not ready'
    - PodScheduled=True
    - Ready=False PodCompleted
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: terminated Completed 0
    phase: Succeeded
    qosClass: BestEffort
  8 patch pod/p: '200'
  9 wait pod/p: reached
