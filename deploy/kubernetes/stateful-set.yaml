apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: counters
  labels: { app: counters }
spec:
  # There is no `replicas`, because each `kubectl apply` would undo `kubectl scale`.
  serviceName: counters-headless
  # A first pod that starts alone would wait for the others until its join time-out. Updates still
  # replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: counters }
  template:
    metadata:
      labels: { app: counters }
    spec:
      # Up to 70 s for preStop, 60 s for jobs, 25 s for the node to stop, and 5 s to spare.
      terminationGracePeriodSeconds: 160
      # Nodes find each other by DNS, and need no variables for the Services of the namespace.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: counters }
      containers:
        - name: service
          image: counters:1
          ports:
            - { name: http, containerPort: 3000 }
            - { name: cluster, containerPort: 4369 }
            - { name: metrics, containerPort: 9464 }
          env:
            - name: HTTP_ADDR
              value: 0.0.0.0:3000
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            - name: NOEX_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            # After a restart, the DNS name of a pod leads to its old address until caches expire.
            - name: NOEX_ADVERTISE
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            - name: NOEX_CLUSTER_NAME
              value: counters
            - name: NOEX_SEEDS
              value: counters-headless.$(POD_NAMESPACE).svc.cluster.local:4369
            # Longer than DNS answers are cached, usually 30 s. A node that has not found the others
            # in this time runs alone, with its own copy of each counter.
            - name: NOEX_JOIN_TIMEOUT
              value: 60s
            - name: NOEX_SECRET_FILE
              value: /etc/noex/secret
            - name: NOEX_HTTP
              value: 0.0.0.0:9464
            # Without a token, the dashboard refuses all requests for data, and preStop can't drain.
            - name: NOEX_HTTP_TOKEN
              valueFrom:
                secretKeyRef: { name: counters-dashboard, key: token, optional: true }
            # How long a stop waits for the running steps of jobs. See "Long jobs" in README.md.
            - name: NOEX_JOB_STOP_TIMEOUT
              value: 60s
            # Idle durable entities are stopped before they fill the memory of the container.
            - name: NOEX_MEMORY_LIMIT
              value: 80%
            # With these two, the queues of up to five pods fit into the memory limit.
            - name: NOEX_MEMORY_BUDGET
              value: 96Mi
            - name: NOEX_SEND_QUEUE_SIZE_MAX
              value: 16Mi
            - name: NOEX_LOG
              value: json
            # A stalled log collector costs log lines, instead of stopping every pod.
            - name: NOEX_LOG_OVERFLOW
              value: drop
          volumeMounts:
            # With `subPath`, the file would not be updated when the Secret changes.
            - { name: secret, mountPath: /etc/noex, readOnly: true }
          # This port is open before the node joins, so a slow join does not cause a restart.
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 3
            # preStop also runs after this probe has failed, but a blocked node can't drain or stop.
            terminationGracePeriodSeconds: 5
          # This port is only open when the service can answer requests.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 1
            timeoutSeconds: 1
            failureThreshold: 3
          lifecycle:
            # A deleted pod gets requests until all proxies have removed it, so it sleeps. Then it is
            # drained. That needs a limit, because some entities never end.
            preStop:
              exec:
                command:
                  - /bin/sh
                  - -c
                  - |
                    sleep 5
                    /noex share 0% --node "$NOEX_NAME" --wait --unless-last --timeout 60s
          # There is no CPU limit, because a throttled node sends its heartbeats late.
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            # 256 MiB for the program, and 160 MiB for each other pod. See "Memory" in ../README.md.
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
      volumes:
        - name: secret
          secret: { secretName: counters }
