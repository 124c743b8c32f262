description: >-
  The stores' answers reach an apiserver later than it waits for them.
  Its retries meet writes that were applied and then changed by others, and must neither repeat nor deny them.
for: 24s
steadyState: {apiservers: 2}
workload: {pods: false, apiWrites: true}
faults:
  - {at: 2s, fault: partition-one-way, target: apiserver1, from: store:all, for: 5s}
  - {at: 13s, fault: delay, target: store:all, from: apiserver2, by: 4500ms, for: 6s}
