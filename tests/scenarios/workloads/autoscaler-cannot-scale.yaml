# An autoscaler says that its external metric has no adapter, or that its target is missing.
- create: {kind: Deployment, spec: {replicas: 2, template: {spec: {schedulerName: none}}}}
- {wait: deployment/x, until: "status.replicas == `2`"}
- create:
    apiVersion: autoscaling/v2
    kind: HorizontalPodAutoscaler
    spec:
      scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: x}
      maxReplicas: 4
      metrics: [{type: External, external: {metric: {name: queue}, target: {type: AverageValue, averageValue: "5"}}}]
- create:
    apiVersion: autoscaling/v2
    kind: HorizontalPodAutoscaler
    metadata: {name: lost}
    spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: lost}, maxReplicas: 4}
- {wait: horizontalpodautoscaler/x, until: FailedGetExternalMetric, seconds: 90}
- {wait: horizontalpodautoscaler/lost, until: FailedGetScale, seconds: 90}
- show: horizontalpodautoscaler/x
- show: horizontalpodautoscaler/lost
- events: horizontalpodautoscaler/x
- events: horizontalpodautoscaler/lost
--- # Recorded
kubernetes: v1.37.2
digest: e69e50bd90d1
outcomes:
  1 create Deployment: '201'
  2 wait deployment/x: reached
  3 create HorizontalPodAutoscaler: '201'
  4 create HorizontalPodAutoscaler: '201'
  5 wait horizontalpodautoscaler/x: reached
  6 wait horizontalpodautoscaler/lost: reached
  7 show horizontalpodautoscaler/x:
    conditions:
    - 'AbleToScale=True SucceededGetScale: the HPA controller was able to get the target''s current scale'
    - 'ScalingActive=False FailedGetExternalMetric: the HPA was unable to compute the replica count: unable to get external metric autoscaler-cannot-scale/queue/nil: unable to fetch metrics from external metrics API: the server could not find the requested resource (get queue.external.metrics.k8s.io)'
    currentMetrics:
    - type: ''
    currentReplicas: 2
    desiredReplicas: 0
    observedGeneration: 1
  8 show horizontalpodautoscaler/lost:
    conditions:
    - 'AbleToScale=False FailedGetScale: the HPA controller was unable to get the target''s current scale: deployments.apps "lost" not found'
    currentMetrics: null
    desiredReplicas: 0
  9 events horizontalpodautoscaler/x:
  - 'Warning FailedComputeMetricsReplicas: invalid metrics (1 invalid out of 1), first error is: failed to get queue external metric value: failed to get queue external metric: unable to get external metric autoscaler-cannot-scale/queue/nil: unable to fetch metrics from external metrics API: the server could not find the requested resource (get queue.external.metrics.k8s.io)'
  - 'Warning FailedGetExternalMetric: unable to get external metric autoscaler-cannot-scale/queue/nil: unable to fetch metrics from external metrics API: the server could not find the requested resource (get queue.external.metrics.k8s.io)'
  10 events horizontalpodautoscaler/lost:
  - 'Warning FailedGetScale: deployments.apps "lost" not found'
---
known: Autoscaling
outcomes:
  8 show horizontalpodautoscaler/lost:
    conditions:
    - 'AbleToScale=False FailedGetScale: the HPA controller was unable to get the target''s current scale: deployments.apps "lost" not found'
    currentMetrics: null
    desiredReplicas: 0
    observedGeneration: 1
