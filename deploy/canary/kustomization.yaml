# A Deployment with the pods of the StatefulSet, but with a new image. See ../README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  # The folder that you have deployed: ../kubernetes, ../postgres or ../proxy.
  - ../kubernetes
  - network-policy.yaml
# All objects are the canary's own, so applying or deleting them changes nothing else.
nameSuffix: -canary
patches:
  - path: deployment.yaml
    target: { kind: StatefulSet, name: counters }
    options: { allowKindChange: true }
  # The canary gets a copy of each NetworkPolicy of the other pods, with your own rules.
  - target: { kind: NetworkPolicy, labelSelector: "!track" }
    patch: |
      - { op: replace, path: /spec/podSelector/matchLabels/app, value: counters-canary }
  # Prometheus finds the canary through a copy of the headless Service. Its label `app` stays, so
  # the ServiceMonitor puts all pods into one job.
  - target: { kind: Service, name: counters-headless }
    patch: |
      - { op: replace, path: /spec/selector/app, value: counters-canary }
  # The canary has no clients and no disruption budget.
  - target: { kind: Service|PodDisruptionBudget, name: counters }
    patch: "{ $patch: delete, kind: any, metadata: { name: any } }"
