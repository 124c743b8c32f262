description: >-
  A node sleeps for a minute and wakes with an expired Lease.
  Its pods leave the Service, but its StatefulSet pod is not replaced while it may still run.
for: 62s
steadyState: {nodes: 2}
faults:
  - {at: 1s, fault: node-lost, target: node-of:db-0, for: 60s}
