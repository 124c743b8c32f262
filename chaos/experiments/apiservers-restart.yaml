description: >-
  The apiservers are killed in turn.
  Watches resume at the other one from their last resourceVersion, without a gap.
for: 10s
steadyState: {apiservers: 2}
faults:
  - {at: 1s, fault: kill, target: apiserver1}
  - {at: 4s, fault: kill, target: apiserver2}
  - {at: 7s, fault: kill, target: apiserver1}
