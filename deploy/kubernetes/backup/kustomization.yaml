# A backup every night, onto a volume of its own. It is for `production`.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [backup.yaml]
