# The image that "conclave image" built, where your Kubernetes nodes can pull it. Required.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# A Secret with the files network.key, join.key and token-public.pem of "conclave keys make". Required.
keysSecret: ""
# A Secret of type kubernetes.io/tls with the certificate of the API, such as that of "conclave keys certificate". Required.
tlsSecret: ""
# In place of tlsSecret: tokens and data cross the network in clear text, unless a service mesh encrypts them.
unsafePlainHttp: false

# Every upgrade sets this number, also after "kubectl scale". null keeps the present one, for an autoscaler.
replicas: 3
# The first so many pods found the cluster, and all others join it. They found another one if they all lose their
# volumes. So raise 1 to 3 when you add pods: a single founder with an empty volume does not look for the others.
founders: 3

# Time for the drain of a pod that is replaced or evicted. Most drains take seconds, and the pod then ends at once.
stopTimeoutSeconds: 300

# "required" refuses to run two pods on one Kubernetes node.
antiAffinity: preferred
nodeSelector: {}
tolerations: []
podAnnotations: {}

# A node offers its limits to agents as resources.
resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 2Gi }

storage:
  size: 10Gi
  # Empty: the default class.
  className: ""

serviceType: ClusterIP
clusterDomain: cluster.local

# Who may connect to the API, as "from" of a NetworkPolicy. Empty: the pods of this namespace, or everybody if serviceType
# is NodePort or LoadBalancer.
apiFrom: []
# Further rules of that policy, such as for the port of sites, or for nodes outside this release.
extraIngress: []

# Further settings of the nodes, such as CONCLAVE_AGENTS_MAX: 200.
settings: {}

# Volumes of each pod, and their mounts in the node's container: for the files that settings name, such as the secrets of
# backups and webhooks or a CA, and for a folder of backups.
extraVolumes: []
extraVolumeMounts: []
