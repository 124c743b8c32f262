description: >-
  The leader sleeps through an election.
  It wakes with requests in its queue and still believes that it leads.
for: 9s
steadyState: {stores: 3}
workload: {pods: false}
faults:
  - {at: 1s, fault: pause, target: store:leader, for: 5s}
thresholds: {writeOutage: 15s}
