# When machines are drained, only one pod stops at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: counters
spec:
  maxUnavailable: 1
  # By default, two pods that crash use up the budget, and neither of them can be evicted.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: { app: counters }
