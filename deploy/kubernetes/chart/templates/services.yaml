# The nodes find each other by this name.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
  labels: {{- include "conclave.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # A node is ready only once it has found the others.
  publishNotReadyAddresses: true
  selector: {{- include "conclave.labels" . | nindent 4 }}
  ports:
    - { name: peer, port: 7000, targetPort: peer }
---
# Every ready node serves the whole API.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
spec:
  type: {{ .Values.serviceType }}
  selector: {{- include "conclave.labels" . | nindent 4 }}
  ports:
    - { name: api, port: 8000, targetPort: api }
