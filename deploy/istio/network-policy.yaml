# What Istio's ambient mode needs in addition to ../kubernetes/network-policy.yaml. See ../README.md.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: counters-ambient
spec:
  podSelector:
    matchExpressions:
      - { key: app, operator: In, values: [counters, counters-canary] }
  policyTypes: [Ingress, Egress]
  ingress:
    # The tunnel, which carries all traffic from the mesh, to any port of the pod.
    - ports:
        - { port: 15008, protocol: TCP }
    # Istio gives the probes of the kubelet this source address.
    - from:
        - ipBlock: { cidr: 169.254.7.127/32 }
      ports:
        - { port: 3000, protocol: TCP }
        - { port: 9464, protocol: TCP }
        # The database proxy of ../proxy.
        - { port: 9090, protocol: TCP }
  egress:
    # The tunnel to the other nodes. Add your database and your waypoints, if they are in the mesh.
    - to:
        - podSelector:
            matchExpressions:
              - { key: app, operator: In, values: [counters, counters-canary] }
      ports:
        - { port: 15008, protocol: TCP }
