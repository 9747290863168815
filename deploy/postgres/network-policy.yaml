apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: counters-database
spec:
  podSelector:
    matchLabels: { app: counters }
  policyTypes: [Egress]
  egress:
    # Add `to`, with the pods or the `ipBlock` of your database.
    - ports:
        - { port: 5432, protocol: TCP }
