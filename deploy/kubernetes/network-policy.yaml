# Denies all traffic that is not listed. Add egress rules for what your program uses.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: counters
spec:
  podSelector:
    matchLabels: { app: counters }
  policyTypes: [Ingress, Egress]
  ingress:
    # The other nodes.
    - from:
        - podSelector:
            matchLabels: { app: counters }
      ports:
        - { port: 4369, protocol: TCP }
    # Requests, from anywhere.
    - ports:
        - { port: 3000, protocol: TCP }
    # Prometheus. Probes need no rule, because they come from the pod's own machine.
    - from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: monitoring }
      ports:
        - { port: 9464, protocol: TCP }
  egress:
    # The other nodes.
    - to:
        - podSelector:
            matchLabels: { app: counters }
      ports:
        - { port: 4369, protocol: TCP }
    # DNS. If your cluster has a DNS cache on each machine, add its address as an `ipBlock`.
    - to:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: kube-system }
          podSelector:
            matchLabels: { k8s-app: kube-dns }
      ports:
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }
