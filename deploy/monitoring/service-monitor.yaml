# For the Prometheus Operator. Add the labels by which your Prometheus selects its monitors.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: counters
spec:
  # The alerts need one job for each cluster.
  jobLabel: app
  selector:
    matchLabels: { app: counters }
  endpoints:
    # Only the headless Service has this port. It lists each pod once, even if it is not ready.
    # With `honorLabels`, no label of the target replaces one that the alerts use.
    - { port: metrics, interval: 15s, honorLabels: true }
