# dnsConfig is all of resolv.conf under the policy None, and is merged into the cluster's settings otherwise.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      dnsPolicy: None
      dnsConfig: {nameservers: [192.0.2.1], searches: [one.test, two.test.], options: [{name: ndots, value: "2"}]}
      containers: [{run: cat /etc/resolv.conf}]
- create:
    kind: Pod
    metadata: {name: merged}
    spec:
      restartPolicy: Never
      dnsConfig: {nameservers: [192.0.2.1], searches: [own.test], options: [{name: ndots, value: "1"}, {name: edns0}]}
      containers:
      - run: |
          awk '/^search/ {print $2, $3, $4, "...", $NF}' /etc/resolv.conf
          grep -c ^nameserver /etc/resolv.conf
          grep ^options /etc/resolv.conf | tr ' ' '\n' | sort
- {wait: pods, until: Succeeded}
- logs: pod/p
- logs: pod/merged
--- # Recorded
kubernetes: v1.37.2
digest: b52d4be41bf1
outcomes:
  1 create Pod: '201'
  2 create Pod: '201'
  3 wait pods: reached
  4 logs pod/p:
  - search one.test two.test.
  - nameserver 192.0.2.1
  - options ndots:2
  5 logs pod/merged:
  - dns-config.svc.cluster.local svc.cluster.local cluster.local ... own.test
  - '2'
  - edns0
  - ndots:1
  - options
