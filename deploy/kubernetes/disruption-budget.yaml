# When machines are drained, only one pod stops at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: counters
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: counters }
