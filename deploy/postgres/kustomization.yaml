# Connects the pods of ../kubernetes to your database. See ../README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../kubernetes
  - network-policy.yaml
patches:
  - path: stateful-set.yaml
