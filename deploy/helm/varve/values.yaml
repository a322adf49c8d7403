# docs/operations/kubernetes.md explains how to install this chart.

# The number of brokers. Pod NAME-1 is broker 1. Decommission a broker before you lower the number.
replicas: 3

# The name of the StatefulSet, with which all other names begin. If empty, it follows from the release's name. It cannot change later.
fullnameOverride: ""

image:
  # Build deploy/docker/Dockerfile and push it to a registry of yours.
  repository: varve
  # If empty, it is the chart's appVersion.
  tag: ""
  # Instead of a tag: sha256:...
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

upgrade:
  # Keeps the feature level after an upgrade until 'varve cluster finalize-upgrade', so that the previous image can be put back.
  hold: true
  # Leaves out the Job that refuses an upgrade or a rollback that cannot succeed.
  skipChecks: false

tls:
  # A secret with tls.crt, tls.key and ca.crt. It turns on TLS for every port.
  secretName: ""

auth:
  # A secret whose key "password" is the first password of the super user admin. It makes logins required, and needs TLS.
  adminPasswordSecret: ""
  # Lets anyone who reaches a broker read, write and delete everything. Together with adminPasswordSecret it makes logins optional,
  # and clients without one have what ACLs allow to the user ANONYMOUS.
  allowAnonymous: false
  # Logins with the tokens of an OpenID Connect provider. They need adminPasswordSecret (here or under external.auth), an issuer and an audience.
  oidc:
    issuer: ""
    audience: ""
    # If empty, the claims are sub and groups.
    userClaim: ""
    groupsClaim: ""
    # A secret whose ca.crt signs the provider's certificate. If empty, the public authorities apply.
    caSecret: ""

# A secret whose key "secret" has at least 16 random characters. Without TLS between the brokers, one with an empty volume proves it to join.
# If empty, the password of admin from adminPasswordSecret serves.
peerSecret: ""

networkPolicy:
  # Adds a NetworkPolicy that lets only brokers reach the peer port. The default is false. It is not set here, because an
  # upgrade deletes the policy of chart 0.8.0 only if you set false yourself.
  # enabled: false
  # Required with enabled: whom that policy admits to the other ports. With all, they are open even where another policy
  # has closed them. With none, your own policies must admit the clients.
  clients: ""

# For the continuous backup and tiered topics; see docs/operations/object-storage.md. Further object_store.*, backup.*, archive.* and restore.* settings go under "settings".
objectStore:
  # s3://BUCKET/PREFIX, or file:///DIRECTORY on one of extraVolumes. If empty, there is no backup and no tiered storage.
  url: ""
  region: ""
  # Only for a server other than Amazon's.
  endpoint: ""
  # A secret whose key "credentials" is an AWS credentials file. Brokers notice when it changes.
  credentialsSecret: ""
  # A secret whose ca.crt signs the endpoint's certificate. If empty, the public authorities apply.
  caSecret: ""

# Starts a new release, on new volumes, from a backup. It reaches the store as objectStore says.
restore:
  url: ""
  # The brokers restore nothing without it: "random" if a job stores its offsets outside the cluster, as Flink and Spark do, and 0 if all consumers commit to their groups.
  offsetGap: ""
  # If empty, the newest point of the only backup in the store is restored.
  point: ""
  # Required if the store has several backups and the point does not choose one.
  generation: ""

serviceAccount:
  # For example eks.amazonaws.com/role-arn, which replaces objectStore.credentialsSecret.
  annotations: {}

# Other settings of the broker, as in its configuration file. For example: {log.format: json, storage.cache_bytes: 256MiB}
settings: {}

# Variables, volumes and mounts for the broker's container, as in a pod's specification.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# Kubernetes does not change these in a StatefulSet. The manual shows how to grow the volumes.
storage:
  size: 20Gi
  # If empty, the cluster's default class applies.
  className: ""

# Addresses for clients outside of Kubernetes. Each broker gets a second gRPC and Kafka listener, and a service for them.
# Clients in Kubernetes keep using the pods' names.
external:
  # none, LoadBalancer or NodePort.
  type: none
  # Broker N is advertised to clients outside as NAME-N.DOMAIN.
  domain: ""
  # Instead of a domain: each broker's host name or IP address. With NodePort, one host may stand for all.
  hosts: []
  # With NodePort, broker N gets these ports plus N.
  nodePorts:
    grpc: 31000
    kafka: 31100
    amqp: 31200
  annotations: {}
  # With LoadBalancer, only these networks (CIDR) may connect.
  sourceRanges: []
  # TLS and logins for these listeners alone. With any of these values but auth.allowAnonymous, the services no longer lead to the AMQP port.
  tls:
    # A secret with tls.crt and tls.key for the outside names, from any issuer. If empty, tls.secretName applies.
    secretName: ""
    # A secret whose ca.crt signs the certificates of clients outside. If empty, that of tls.secretName applies.
    clientCaSecret: ""
    # none, optional or required, and how a certificate names its user. If empty, they are as inside.
    clientCertificates: ""
    userRules: []
    # Accepts plaintext too, while you move existing clients to TLS.
    allowPlaintext: false
  auth:
    # Like auth.adminPasswordSecret, but it requires logins only outside. Use it with auth.allowAnonymous.
    adminPasswordSecret: ""
    # Accepts clients outside that have no login. With auth.allowAnonymous, external.type needs this or adminPasswordSecret.
    # Set both while you give existing clients their users.
    allowAnonymous: false

nodes:
  # A pod stays pending rather than share a node with another broker. Set it to false for a trial on one node.
  strict: true

zones:
  # The node label that names a zone. Brokers spread over its values, and it is their setting "rack".
  label: topology.kubernetes.io/zone
  # If true, a pod stays pending rather than make the zones uneven. Every node then needs the label.
  strict: false
  # With strict, the number of zones. A pod waits for a zone that has no node at the moment.
  # With 0, the chart counts up to three zones once, where it can see the nodes.
  count: 0
  # How a broker learns its zone:
  #   podLabel  Kubernetes 1.35 and later copy the standard zone label from the node to the pod.
  #   node      An init container reads the node. This needs a ClusterRole, which the chart creates.
  #   auto      The pod's label if it has one, and otherwise the node's. The chart creates the ClusterRole,
  #             unless the cluster itself has told Helm that it runs 1.35 or later.
  #   none      Brokers have no rack.
  rackFrom: auto

serviceMonitor:
  # Needs the Prometheus Operator.
  enabled: false
  # The alerts need a scrape at least once a minute.
  interval: 15s
  # The labels by which your Prometheus selects ServiceMonitors.
  labels: {}
  # With logins: a secret with the keys "username" and "password" of a user that may describe the cluster.
  loginSecret: ""

# limits.memory becomes the broker's memory.limit, unless the settings have one. Give at least 256Mi.
resources:
  requests:
    cpu: "1"
    memory: 1Gi

# How long a restarted broker must be ready before an update restarts the next one.
minReadySeconds: 30
# With RollingUpdate, the pod NAME-rollout restarts one broker at a time. With OnDelete, you delete each pod yourself.
updateStrategy: RollingUpdate
# The brokers whose pods wait at their next start, in the container "settings", so that you can run 'varved recover' there.
pauseAtStart: []
# It must exceed the setting drain_timeout (30s) by enough time to sync the data.
terminationGracePeriodSeconds: 90

# Use "[::]" if pods have IPv6 addresses.
listenHost: 0.0.0.0
clusterDomain: cluster.local

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
# podLabels apply to all pods, podAnnotations to the brokers, and rolloutPodAnnotations to the others.
podLabels: {}
podAnnotations: {}
rolloutPodAnnotations: {}
nodeSelector: {}
# As in a pod's specification. A podAntiAffinity replaces the brokers' preference for different nodes, but not nodes.strict.
# Only nodeAffinity applies to the other pods.
affinity: {}
tolerations: []
priorityClassName: ""
