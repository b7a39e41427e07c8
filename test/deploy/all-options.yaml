# Rendered from the chart by scripts/manifests.ts (c80fd592b3d4d638).
---
# Source: conclave/templates/network-policy.yaml
# Limits who connects to the pods. Their own connections are not limited, since agents call models and tools.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: conclave
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: conclave
      app.kubernetes.io/instance: "conclave"
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 7000, protocol: TCP }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: conclave
              app.kubernetes.io/instance: "conclave"
    - ports: [{ port: 8000, protocol: TCP }]
      from:
        - namespaceSelector:
            matchLabels:
              team: trading
    - ports:
      - port: 7100

---
# Source: conclave/templates/disruption-budget.yaml
# The state of an agent has three replicas, and needs two of them.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: conclave
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: conclave
      app.kubernetes.io/instance: "conclave"

---
# Source: conclave/templates/services.yaml
# The nodes find each other by this name.
apiVersion: v1
kind: Service
metadata:
  name: conclave-peers
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
spec:
  clusterIP: None
  # A node is ready only once it has found the others.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
  ports:
    - { name: peer, port: 7000, targetPort: peer }
---
# Source: conclave/templates/services.yaml
# Every ready node serves the whole API.
apiVersion: v1
kind: Service
metadata:
  name: conclave
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
spec:
  type: NodePort
  selector:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
  ports:
    - { name: api, port: 8000, targetPort: api }

---
# Source: conclave/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: conclave
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
spec:
  serviceName: conclave-peers
  # No pod is ready before a majority runs, so none may wait for the one before it. Updates still go one by one.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels:
      app.kubernetes.io/name: conclave
      app.kubernetes.io/instance: "conclave"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: conclave
        app.kubernetes.io/instance: "conclave"
      annotations:
        team: trading
    spec:
      terminationGracePeriodSeconds: 610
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
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: conclave
                  app.kubernetes.io/instance: "conclave"
      nodeSelector:
        pool: agents
      tolerations:
        - key: agents
          operator: Exists
      imagePullSecrets:
        - name: login
      containers:
        - name: node
          image: "images.example/conclave:1"
          imagePullPolicy: Always
          ports:
            - { name: peer, containerPort: 7000 }
            - { name: api, containerPort: 8000 }
          env:
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: CONCLAVE_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: CONCLAVE_MACHINE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: CONCLAVE_FOUNDERS, value: "conclave-0,conclave-1,conclave-2,conclave-3,conclave-4" }
            - { name: CONCLAVE_JOIN, value: "conclave-peers.$(POD_NAMESPACE).svc.example.internal:7000" }
            # The address works before DNS has it, and the name after the pod got another address.
            - name: CONCLAVE_ANNOUNCE
              value: /ip4/$(POD_IP)/tcp/7000,/dns4/$(CONCLAVE_NAME).conclave-peers.$(POD_NAMESPACE).svc.example.internal/tcp/7000
            - { name: CONCLAVE_ADMIN_URL, value: "http://$(CONCLAVE_NAME).conclave-peers.$(POD_NAMESPACE).svc.example.internal:8000" }
            - { name: CONCLAVE_NETWORK_KEY_FILE, value: /keys/network.key }
            - { name: CONCLAVE_JOIN_KEY_FILE, value: /keys/join.key }
            - { name: CONCLAVE_TOKEN_PUBLIC_KEY_FILE, value: /keys/token-public.pem }
            # SIGTERM starts the drain, so the pod needs no token for it.
            - { name: CONCLAVE_STOP_TIMEOUT, value: "600" }
            - { name: CONCLAVE_UNSAFE_PLAIN_HTTP, value: "on" }
            - { name: "CONCLAVE_AGENTS_MAX", value: "200" }
            - { name: "CONCLAVE_BACKUP_SECRETS_FILE", value: "/files/backup.env" }
            - { name: "CONCLAVE_SITE", value: "eu-west" }
          # A node verifies its whole store before it listens.
          startupProbe:
            httpGet: { path: /health/live, port: api, scheme: HTTP }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          # A restart does not help a node that lacks a majority, so this probe does not ask for one.
          livenessProbe:
            httpGet: { path: /health/live, port: api, scheme: HTTP }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # An update goes on to the next pod only when this one has its replicas back.
          readinessProbe:
            httpGet: { path: /health/settled, port: api, scheme: HTTP }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          # A drain may be over before the service has stopped sending new connections to the pod.
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: keys, mountPath: /keys, readOnly: true }
            - mountPath: /files
              name: files
              readOnly: true
      volumes:
        - { name: tmp, emptyDir: { sizeLimit: 64Mi } }
        - name: keys
          secret:
            secretName: "keys"
            # 0440. The signing key stays out of the pods, even if the Secret has it.
            defaultMode: 288
            items:
              - { key: network.key, path: network.key }
              - { key: join.key, path: join.key }
              - { key: token-public.pem, path: token-public.pem }
        - name: files
          secret:
            defaultMode: 288
            secretName: conclave-files
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: "fast"
        resources: { requests: { storage: "1Gi" } }
