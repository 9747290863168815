apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: counters
spec:
  template:
    spec:
      # Under `containers`, the proxy would get SIGTERM even before the node.
      initContainers:
        - name: proxy
          # This makes it a sidecar: it runs beside the node, and is stopped when the node has ended.
          restartPolicy: Always
          image: gcr.io/cloud-sql-connectors/cloud-sql-proxy:2.18.2
          args:
            - --port=5432
            - --health-check
            - --http-address=0.0.0.0
            - --http-port=9090
            - PROJECT:REGION:INSTANCE
          # The node starts when this probe has succeeded.
          startupProbe:
            httpGet: { path: /startup, port: 9090 }
            periodSeconds: 1
            failureThreshold: 60
          resources:
            requests: { cpu: 100m, memory: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
      containers:
        - name: service
          env:
            # The proxy encrypts the connection to the database.
            - name: NOEX_STORE
              value: postgres://auction@127.0.0.1:5432/auction?sslmode=disable
