apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: counters
spec:
  template:
    spec:
      containers:
        - name: service
          image: auction:1
          env:
            - name: NOEX_STORE
              value: postgres://auction@db.example.com/auction?sslmode=verify-full&sslrootcert=/etc/database/ca.crt
            - name: PGPASSWORD
              valueFrom:
                secretKeyRef: { name: database, key: password }
          volumeMounts:
            - { name: database, mountPath: /etc/database, readOnly: true }
      volumes:
        - name: database
          secret: { secretName: database }
