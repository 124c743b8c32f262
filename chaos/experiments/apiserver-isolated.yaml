description: >-
  An apiserver is cut off from the stores.
  Its cache grows stale, so it must fail consistent reads instead of answering from it.
for: 10s
steadyState: {apiservers: 2}
workload: {pods: false}
faults:
  - {at: 1s, fault: partition, target: apiserver1, from: store:all, for: 7s}
thresholds: {writeOutage: 5s}
