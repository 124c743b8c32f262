# In the command of a postStart or preStop hook, $(NAME) is not replaced, though the hook has the variable in its environment.
# Report: https://github.com/kubernetes/kubernetes/issues/129502
- create:
    kind: Pod
    metadata: {finalizers: [example.com/keep]}
    spec:
      terminationGracePeriodSeconds: 40
      containers:
      - env: [{name: COLOUR, value: green}]
        lifecycle:
          postStart: {exec: {command: [sh, -c, 'echo "postStart $1 $COLOUR" >> /dev/termination-log', sh, "$(COLOUR)"]}}
          preStop: {exec: {command: [sh, -c, 'echo "preStop $1 $COLOUR" >> /dev/termination-log', sh, "$(COLOUR)"]}}
- {wait: pod/p, until: Ready, seconds: 120}
- delete: pod/p
- {wait: pod/p, until: "status.containerStatuses[0].state.terminated", seconds: 120}
- {show: pod/p, fields: "status.containerStatuses[0].state.terminated.message"}
- {patch: pod/p, type: merge, with: {metadata: {finalizers: null}}}
--- # Recorded
kubernetes: v1.37.2
digest: f09328f7de8a
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 delete pod/p: '200'
  4 wait pod/p: reached
  5 show pod/p: 'postStart $(COLOUR) green

    preStop $(COLOUR) green

    '
  6 patch pod/p: '200'
