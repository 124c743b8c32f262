description: The operator's answers are lost, its watch lags and breaks, and it is killed between two writes.
for: 36s
checks:
  - name: orders are placed
    when: during
    exec: {pod: customer, command: [python3, /examples/operator/customer.py, order], every: 1s}
  - name: each order has one ticket with its own number
    exec: {pod: customer, command: [python3, /examples/operator/customer.py, verify]}
    expect: {within: 15s}
faults:
  - {at: 1s, fault: api-error, target: serviceaccount/tickets, code: 409, percent: 30, for: 3s}
  - {at: 5s, fault: lost-answer, target: serviceaccount/tickets, percent: 50, for: 5s}
  - {at: 11s, fault: stale-watch, target: serviceaccount/tickets, for: 5s}
  - {at: 19s, fault: broken-watch, target: serviceaccount/tickets, for: 7s}
  - {at: 28s, fault: kill-after-write, target: serviceaccount/tickets, writes: 2, for: 6s}
