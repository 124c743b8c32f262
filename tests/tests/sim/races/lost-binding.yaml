description: Bindings take long to arrive, and all API servers go down meanwhile, but not for as long as the scheduler's Lease lasts.
for: 40s
faults:
  - {at: 1s, fault: delay, target: 'scheduler:leader', by: 300ms, for: 38s}
  - {at: 5s, fault: kill, target: apiserver1, for: 2s, every: 9s, times: 4}
  - {at: 5s, fault: kill, target: apiserver2, for: 2s, every: 9s, times: 4}
