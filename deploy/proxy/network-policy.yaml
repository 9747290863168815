apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: counters-proxy
spec:
  podSelector:
    matchLabels: { app: counters }
  policyTypes: [Egress]
  egress:
    # The API of Cloud SQL, and the database. Add `to`, and a rule for the source of the proxy's
    # credentials.
    - ports:
        - { port: 443, protocol: TCP }
        - { port: 3307, protocol: TCP }
