# Limits who connects to the pods. Their own connections are not limited, since agents call models and tools.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "conclave.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 7000, protocol: TCP }]
      from:
        - podSelector:
            matchLabels: {{- include "conclave.labels" . | nindent 14 }}
    - ports: [{ port: 8000, protocol: TCP }]
      {{- if .Values.apiFrom }}
      from: {{- toYaml .Values.apiFrom | nindent 8 }}
      {{- else if eq .Values.serviceType "ClusterIP" }}
      from: [{ podSelector: {} }]
      {{- end }}
    {{- with .Values.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
