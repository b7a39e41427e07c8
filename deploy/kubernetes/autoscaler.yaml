# Adds a pod each minute while agents wait for capacity. It needs an adapter that serves the Prometheus query
# max(conclave_agents_waiting_for_room) as an external metric.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: conclave
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: StatefulSet, name: conclave }
  minReplicas: 3
  maxReplicas: 10
  metrics:
    - type: External
      external:
        metric: { name: conclave_agents_waiting_for_room }
        # Below 1, so that a single waiting agent exceeds it.
        target: { type: Value, value: 500m }
  behavior:
    scaleUp:
      stabilizationWindowSeconds: 60
      policies: [{ type: Pods, value: 1, periodSeconds: 60 }]
    # The metric is also 0 in a cluster that is exactly full.
    scaleDown: { selectPolicy: Disabled }
