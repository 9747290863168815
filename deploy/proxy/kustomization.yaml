# Lets the pods of ../postgres reach their database through a proxy in the pod. See ../README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../postgres
  - network-policy.yaml
patches:
  - path: stateful-set.yaml
