description: The controllers lose 71 s before a rollout of a Deployment with minReadySeconds.
for: 27s
faults:
  - {at: 3627ms, fault: pause, target: node3, for: 5800ms}
  - {at: 6808ms, fault: clock-skew, target: node3, for: 1600ms, by: 1s}
  - {at: 8122ms, fault: delay, target: node2, for: 3ms, from: apiserver1, by: 20ms}
  - {at: 8132ms, fault: pause, target: apiserver1, for: 5953ms}
  - {at: 11412ms, fault: pause, target: node3, for: 5800ms}
  - {at: 12845ms, fault: clock-skew, target: node3, for: 1600ms, by: 1s}
  - {at: 12865ms, fault: clock-skew, target: controllers1, for: 14135ms, by: "-71s"}
  - {at: 17137ms, fault: clock-skew, target: node3, for: 9863ms, by: "-3s"}
  - {at: 18026ms, fault: clock-skew, target: node3, for: 1600ms, by: 1s}
  - {at: 19293ms, fault: pause, target: node1, for: 6725ms}
  - {at: 20214ms, fault: kill, target: apiserver2}
  - {at: 22206ms, fault: pause, target: apiserver2, for: 3442ms}
  - {at: 24675ms, fault: clock-skew, target: node3, for: 1600ms, by: 1s}
  - {at: 26999ms, fault: pause, target: apiserver2, for: 1ms}
  - {at: 26999ms, fault: delay, target: scheduler:leader, for: 1ms, by: 140ms}
thresholds: {converge: 120s}
