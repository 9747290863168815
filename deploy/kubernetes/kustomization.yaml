apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# secret.yaml is left out, so that applying these files never overwrites the real secret.
resources:
  - stateful-set.yaml
  - headless-service.yaml
  - service.yaml
  - network-policy.yaml
  - disruption-budget.yaml
