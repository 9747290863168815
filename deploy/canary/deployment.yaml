# How the canary differs from the StatefulSet. Apply it with `kubectl apply -k`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: counters
  labels: { app: counters-canary }
spec:
  serviceName: null
  podManagementPolicy: null
  selector:
    matchLabels: { app: counters-canary }
  template:
    metadata:
      # With another `app`, neither the StatefulSet nor the clients' Service selects these pods.
      labels: { app: counters-canary, track: canary }
    spec:
      containers:
        - name: service
          image: counters:2
          env:
            # After each start, the pod takes nothing until `noex share` says so.
            - name: NOEX_SHARE
              value: 0%
            # For `noex share --version canary`, which then never reaches the other pods.
            - name: NOEX_PROGRAM_VERSION
              value: canary
            # In a network partition, canaries must not outnumber the pods that have the clients.
            - name: NOEX_COUNTS_IN_PARTITION
              value: "false"
