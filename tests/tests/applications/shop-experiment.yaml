description: The shop survives lost pods and a cut-off Redis primary.
namespace: shop
for: 90s
workload: none                       # only my application, none of Balsa's clients

checks:                              # each must hold before the first fault, or the verdict is UNKNOWN
  - name: the front page answers
    http: {service: web, port: 80, path: /, every: 100ms, timeout: 1s}
    expect: {success: 99%, longestOutage: 10s}
  - name: Redis is whole again
    ready: statefulset/redis
    expect: {within: 30s}
  - name: no acknowledged order is lost
    when: end
    exec: {pod: writer, command: [sh, /verify.sh]}       # exit code 0 holds; the output goes into the report

faults:
  - {at: 5s, fault: delete, target: {pods: app=web, pick: 1}, every: 10s, for: 60s}
  - {at: 10s, fault: kill, target: {pods: app=redis, pick: 1, container: sentinel}}
  - {at: 20s, fault: partition, target: {pod: redis-0}, from: {pods: app=redis}, for: 15s}
  - {at: 40s, fault: delay, target: {pods: app=web}, from: {pods: app=redis}, by: 200ms, for: 10s}
  - {at: 50s, fault: dns-error, target: {pods: app=web}, for: 5s}
  - {at: 55s, fault: stress, target: {pods: app=web, pick: 50%}, cpu: 1, memory: 200Mi, for: 10s}
  - {at: 65s, fault: drain, target: node-of:redis-1, for: 15s}
  - {at: 70s, fault: api-error, target: {serviceAccount: redis-operator}, code: 409, percent: 30, for: 10s}
