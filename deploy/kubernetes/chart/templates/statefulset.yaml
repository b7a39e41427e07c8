{{- $name := .Release.Name }}
{{- $peers := printf "%s-peers.$(POD_NAMESPACE).svc.%s" $name .Values.clusterDomain }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.tlsSecret) }}
{{- if and .Values.tlsSecret .Values.unsafePlainHttp }}
{{- fail "tlsSecret and unsafePlainHttp exclude each other. Set one of them." }}
{{- else if not (or .Values.tlsSecret .Values.unsafePlainHttp) }}
{{- fail "tlsSecret is missing: name a Secret of type kubernetes.io/tls, such as one with the files of \"conclave keys certificate\"" }}
{{- end }}
{{- $founders := list }}
{{- range until (int .Values.founders) }}{{ $founders = append $founders (printf "%s-%d" $name .) }}{{ end }}
{{- if and .Values.replicas (lt (int .Values.replicas) (int .Values.founders)) }}
{{- fail "replicas is less than founders, so the cluster would never be founded. Lower founders as well." }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "conclave.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-peers
  {{- /* Kubernetes would take a number that an upgrade leaves out for 1, so null keeps the present one. */}}
  {{- with .Values.replicas | default (dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name)) }}
  replicas: {{ . }}
  {{- end }}
  # No pod is ready before a majority runs, so none may wait for the one before it. Updates still go one by one.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels: {{- include "conclave.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "conclave.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ add .Values.stopTimeoutSeconds 10 }}
      automountServiceAccountToken: false
      # The variables for a service named conclave-admin would replace CONCLAVE_ADMIN_PORT.
      enableServiceLinks: false
      # The pod's first process then reaps the processes that agents leave behind.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "conclave.labels" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "conclave.labels" . | nindent 20 }}
          {{- end }}
      {{- range $field := list "nodeSelector" "tolerations" "imagePullSecrets" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      containers:
        - name: node
          image: {{ required "image is missing: build one with \"conclave image\", and push it" .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          ports:
            - { name: peer, containerPort: 7000 }
            - { name: api, containerPort: 8000 }
          env:
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: CONCLAVE_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: CONCLAVE_MACHINE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: CONCLAVE_FOUNDERS, value: {{ join "," $founders | quote }} }
            - { name: CONCLAVE_JOIN, value: "{{ $peers }}:7000" }
            # The address works before DNS has it, and the name after the pod got another address.
            - name: CONCLAVE_ANNOUNCE
              value: /ip4/$(POD_IP)/tcp/7000,/dns4/$(CONCLAVE_NAME).{{ $peers }}/tcp/7000
            - { name: CONCLAVE_ADMIN_URL, value: "{{ lower $scheme }}://$(CONCLAVE_NAME).{{ $peers }}:8000" }
            - { name: CONCLAVE_NETWORK_KEY_FILE, value: /keys/network.key }
            - { name: CONCLAVE_JOIN_KEY_FILE, value: /keys/join.key }
            - { name: CONCLAVE_TOKEN_PUBLIC_KEY_FILE, value: /keys/token-public.pem }
            # SIGTERM starts the drain, so the pod needs no token for it.
            - { name: CONCLAVE_STOP_TIMEOUT, value: {{ .Values.stopTimeoutSeconds | quote }} }
            {{- if .Values.tlsSecret }}
            - { name: CONCLAVE_TLS_CERT_FILE, value: /tls/tls.crt }
            - { name: CONCLAVE_TLS_KEY_FILE, value: /tls/tls.key }
            {{- else }}
            - { name: CONCLAVE_UNSAFE_PLAIN_HTTP, value: "on" }
            {{- end }}
            {{- range $variable, $value := .Values.settings }}
            - { name: {{ $variable | quote }}, value: {{ $value | quote }} }
            {{- end }}
          # A node verifies its whole store before it listens.
          startupProbe:
            httpGet: { path: /health/live, port: api, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          # A restart does not help a node that lacks a majority, so this probe does not ask for one.
          livenessProbe:
            httpGet: { path: /health/live, port: api, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # An update goes on to the next pod only when this one has its replicas back.
          readinessProbe:
            httpGet: { path: /health/settled, port: api, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          # A drain may be over before the service has stopped sending new connections to the pod.
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: keys, mountPath: /keys, readOnly: true }
            {{- if .Values.tlsSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: { sizeLimit: 64Mi } }
        - name: keys
          secret:
            secretName: {{ required "keysSecret is missing: name a Secret with the files of \"conclave keys make\"" .Values.keysSecret | quote }}
            # 0440. The signing key stays out of the pods, even if the Secret has it.
            defaultMode: 288
            items:
              - { key: network.key, path: network.key }
              - { key: join.key, path: join.key }
              - { key: token-public.pem, path: token-public.pem }
        {{- with .Values.tlsSecret }}
        - { name: tls, secret: { secretName: {{ quote . }}, defaultMode: 288 } }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size | quote }} } }
