# The address for clients. It leads to the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: counters
  labels: { app: counters }
spec:
  selector: { app: counters }
  ports:
    - { name: http, port: 80, targetPort: http }
