# A long pod name is cut to a host name of 63 characters; a full name as host name is not cut, and gets no sandbox beyond 64.
- create:
    kind: Pod
    metadata: {name: a-name-that-is-longer-than-any-host-name-may-be-and-has-a-dash-at-63, labels: {case: cut}}
    spec: {restartPolicy: Never, containers: [{run: hostname}]}
- create:
    kind: Pod
    spec: {restartPolicy: Never, hostname: own, subdomain: sub, setHostnameAsFQDN: true, containers: [{run: "hostname; tail -n 1 /etc/hosts"}]}
- create:
    kind: Pod
    metadata: {name: too-long}
    spec: {hostname: a-host-name-that-fits-alone, subdomain: sub, setHostnameAsFQDN: true, containers: [{}]}
- {wait: "pods?case=cut", until: Succeeded}
- logs: pods?case=cut
- {wait: pod/p, until: Succeeded}
- logs: pod/p
- {wait: events, until: "[?reason == 'FailedCreatePodSandBox']"}
- {events: pod/too-long, reasons: [FailedCreatePodSandBox]}
--- # Recorded
kubernetes: v1.37.2
digest: a2aa13b182e6
outcomes:
  1 create Pod:
    answer: '201'
    warnings:
    - 'metadata.name: this is used in the Pod''s hostname, which can result in surprising behavior; a DNS label is recommended: [must be no more than 63 characters]'
  2 create Pod: '201'
  3 create Pod: '201'
  4 wait pods?case=cut: reached
  5 logs pods?case=cut:
  - a-name-that-is-longer-than-any-host-name-may-be-and-has-a-dash
  6 wait pod/p: reached
  7 logs pod/p:
  - own.sub.dns-long-host-names.svc.cluster.local
  - "ADDRESS\town.sub.dns-long-host-names.svc.cluster.local\town"
  8 wait events: reached
  9 events pod/too-long:
  - 'Warning FailedCreatePodSandBox: Failed to create pod sandbox: failed to construct FQDN from pod hostname and cluster domain, FQDN a-host-name-that-fits-alone.sub.dns-long-host-names.svc.cluster.local is too long (64 characters is the max, 69 characters requested)'
