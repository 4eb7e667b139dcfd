# The common part of all clusters on Kubernetes. Do not apply it alone: an overlay adds the configuration, which decides who may connect.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - statefulset.yaml
  - services.yaml
  - disruption-budget.yaml
  - network-policy.yaml
images:
  - name: quartet
    newTag: 0.9.0
