# A template for your secret manager. ../README.md shows how to create the Secret by hand.
apiVersion: v1
kind: Secret
metadata:
  name: counters
stringData:
  # One secret per line, the current one first. Nodes refuse this placeholder: it is too short.
  secret: replace-me
