image: images.example/conclave:1
imagePullPolicy: Always
imagePullSecrets: [{ name: login }]
keysSecret: keys
unsafePlainHttp: true
apiFrom: [{ namespaceSelector: { matchLabels: { team: trading } } }]
extraIngress: [{ ports: [{ port: 7100 }] }]
replicas: null
founders: 5
stopTimeoutSeconds: 600
antiAffinity: required
nodeSelector: { pool: agents }
tolerations: [{ key: agents, operator: Exists }]
podAnnotations: { team: trading }
storage: { size: 1Gi, className: fast }
serviceType: NodePort
clusterDomain: example.internal
settings: { CONCLAVE_AGENTS_MAX: 200, CONCLAVE_SITE: eu-west, CONCLAVE_BACKUP_SECRETS_FILE: /files/backup.env }
extraVolumes: [{ name: files, secret: { secretName: conclave-files, defaultMode: 288 } }]
extraVolumeMounts: [{ name: files, mountPath: /files, readOnly: true }]
