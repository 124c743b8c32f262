# A liveness probe whose response body outlasts the timeout gives an event and restarts nothing.
- create:
    kind: Pod
    spec:
      containers:
      - run: |
          mkdir -p /w/cgi-bin
          echo up >/w/up
          cat >/w/cgi-bin/stall <<'END'
          #!/bin/sh
          printf 'Content-Type: text/plain\r\nContent-Length: 100\r\n\r\nthe first part'
          sleep 40
          END
          chmod +x /w/cgi-bin/stall
          exec httpd -f -p 8080 -h /w
        startupProbe: {httpGet: {port: 8080, path: /up}, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 100}
        livenessProbe: {httpGet: {port: 8080, path: /cgi-bin/stall}, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 1}
- {wait: events, until: "[?starts_with(message, 'Liveness probe errored and resulted in failure state: ')]", seconds: 240}
- sleep: 10
- show: pod/p
- {events: pod/p, reasons: [Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: da9a737243bc
outcomes:
  1 create Pod: '201'
  2 wait events: reached
  4 show pod/p:
    conditions:
    - ContainersReady=True
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - Ready=True
    containers:
      c:
        ready: true
        restartCount: 0
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  5 events pod/p: []
