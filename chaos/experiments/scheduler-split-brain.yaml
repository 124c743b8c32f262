description: >-
  The leading scheduler sleeps for longer than its Lease lasts.
  It wakes with an old view of the nodes while another scheduler binds pods.
for: 26s
faults:
  - {at: 1s, fault: pause, target: scheduler:leader, for: 21s}
