# Lets the canary and the pods of the StatefulSet form one cluster.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: counters-nodes
  labels: { track: canary }
spec:
  podSelector:
    matchExpressions:
      - { key: app, operator: In, values: [counters, counters-canary] }
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector:
            matchExpressions:
              - { key: app, operator: In, values: [counters, counters-canary] }
      ports:
        - { port: 4369, protocol: TCP }
  egress:
    - to:
        - podSelector:
            matchExpressions:
              - { key: app, operator: In, values: [counters, counters-canary] }
      ports:
        - { port: 4369, protocol: TCP }
