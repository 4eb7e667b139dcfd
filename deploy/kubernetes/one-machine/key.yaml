# Holds the key that the pods prove to each other. The first pod that starts makes it, so no secret is in these files.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: quartet-key
  labels:
    app.kubernetes.io/name: quartet
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 1Gi
