# Configuration of one varve broker. It lists every setting; docs/reference/configuration.md has the details.
#   varved --config=/etc/varve/varved.yaml                  starts the broker
#   varved --config=/etc/varve/varved.yaml --check-config   checks this file; unknown and repeated keys are errors
#
# All values are the defaults, except data_dir. They give a single broker that only this machine can
# reach. A cluster changes the settings marked "Cluster:". 'varve cluster prepare' writes such a file for each host.

# The directory for all data of this broker. It has no default.
data_dir: /var/lib/varve

# This broker's id, which is recorded in the data directory. Cluster: 1, 2 and 3.
node_id: 1
# If set, the broker refuses a data directory of any other cluster, and creates no cluster in an empty one.
cluster_id: ""
# This broker's rack or availability zone. The replicas of a partition go to different ones.
rack: ""
# The name of this machine, by which brokers notice that they share one. If empty, the kernel's boot id is used.
machine: ""

grpc:
  # The listener for gRPC clients, including the varve command. Cluster: use this host's address.
  address: 127.0.0.1:9640
http:
  # The listener for the web console, /metrics, /healthz, /readyz and /admin.
  # Cluster: use an address that Prometheus can reach.
  address: 127.0.0.1:9644
  # Whether this listener serves the web console.
  console: true
  # Further host names, separated by commas, under which browsers may open this listener without TLS.
  allowed_hosts: ""
  # An idle connection is closed after this time. Make it longer than a load balancer keeps its connections.
  idle_timeout: 75s
kafka:
  # The listener for Kafka clients; "off" disables it. Cluster: use this host's address.
  address: 127.0.0.1:9092
  # The host:port advertised to Kafka clients. If empty, it is kafka.address.
  advertise: ""
  # The broker closes a connection that has sent no request for this long.
  idle_timeout: 10m
  # A SASL login must be repeated within this time; 0s: never.
  reauthenticate_after: 0s
amqp:
  # The listener for AMQP 0-9-1 clients; "off" disables it. Cluster: use this host's address.
  address: 127.0.0.1:5672
  # The largest message body that a client may publish, up to 32MiB.
  max_message_bytes: 16MiB
external:
  # Second listeners, for clients outside the cluster's network. If an address is empty, there is no such listener.
  # Their clients are told the "advertise" of each broker, or its "address" if that is empty.
  grpc:
    address: ""
    advertise: ""
  kafka:
    address: ""
    advertise: ""
  # Their own TLS, which must not be weaker than that of the main ones. See docs/operations/external-listeners.md.
  # An empty value follows the same key under "tls".
  tls:
    cert: ""
    key: ""
    ca: ""
    client_certificates: ""
    user_rules: ""
    # allowed or required. With a certificate of their own, empty means required.
    mode: ""
# With required, only the external listeners demand a login. If empty, security.authentication applies.
external.authentication: ""
peer:
  # The listener for other brokers. If empty, this broker runs alone. Cluster: use this host's address and port 9641.
  address: ""
  # The host:port advertised to other brokers. If empty, it is peer.address, which then must not be a wildcard.
  advertise: ""
  # A file with the secret that a new broker without TLS proves to join. If empty, security.admin_password_file serves.
  secret_file: ""
bootstrap:
  # The initial brokers, each as its node id and peer address: 1@10.0.0.1:9641, 2@10.0.0.2:9641, 3@10.0.0.3:9641
  # Only the first start waits for them. Without another broker here, only 'varved new-cluster' lets it create a cluster.
  # Cluster: use the same list on every host.
  nodes: ""
  # The generations in the object store that a new cluster may leave behind. The error without it lists them.
  abandon: ""
# The host:port advertised to gRPC clients. If empty, it is the address that the client connected to.
advertise: ""

# Only for the upgrade from 0.7.0: keep the value that you had until the feature level is 13.
# security.anonymous_rights: acls
security:
  # A file with the password of the super user admin, which the broker creates while the cluster has no super user.
  admin_password_file: ""
  # Unless authentication is required, anyone who reaches a port has the ACLs of ANONYMOUS, or every right
  # while there is no super user. The broker then listens beyond loopback only if this is true.
  allow_anonymous: false
  # With an issuer and an audience, that provider's tokens log in on every listener. See docs/operations/oidc.md.
  oidc:
    issuer: ""
    audience: ""
    # The claims that name the user and list its groups.
    user_claim: sub
    groups_claim: groups
    # If false, the denies of every group apply to a token without that claim.
    trust_missing_groups: false
    # Empty: the broker finds the keys through the issuer, and trusts the operating system's authorities.
    jwks_url: ""
    ca: ""
    # The broker's own token, for a provider that shows its keys only after a login.
    token_file: ""
    # A token is valid this long before its start and after its expiry.
    clock_skew: 30s
    # How often the broker fetches the provider's keys.
    refresh_interval: 5m

tls:
  # PEM files with this broker's certificate and key. They turn on TLS for every port, and the broker picks up changes
  # within seconds. Cluster: make them with 'varve tls init'.
  cert: ""
  key: ""
  # The authorities that sign the certificates of brokers and clients. Cluster: needed with TLS.
  ca: ""
  # none, optional or required.
  client_certificates: optional
  # How a client's certificate names its user: cn, dn, dns, email, upn, uri or spiffe. The first rule that fits wins.
  user_rules: [cn]
  # With required, the ports accept only TLS. The modes allowed and preferred also accept plaintext, as
  # docs/operations/secure-a-running-cluster.md needs.
  mode: required
  # The organizational unit (OU) that marks a certificate as a broker's.
  broker_unit: varve-broker

# The number of threads that run partitions. 0 means one for each CPU that the broker may use.
shards: 0
# The maximum number of client connections. The broker accepts fewer if its limit of open files is too low.
max_connections: 50000

memory:
  # The memory of the process, such as 512MiB. Empty: the limit of the cgroup, if there is one. A limit adjusts
  # max_connections, storage.dirty_budget_bytes and storage.cache_bytes, unless you change them.
  limit: ""

journal:
  # A restart replays at most file_bytes times max_live_files. The journal also keeps up to three spare files.
  file_bytes: 64MiB
  max_live_files: 8

# Memory for recent entries, from which the broker serves consumers that keep up. Unless it is set, it grows with a
# memory limit above 2GiB.
# storage.cache_bytes: 32MiB
storage:
  # Memory for entries that are in the journal but not yet in segments. Appends wait when it is used up.
  dirty_budget_bytes: 64MiB
  # Disk space reserved in addition to the dirty budget, so that elections and deletions work on a full disk.
  reserve_bytes: 32MiB
  # Appends of at least this size are written once, to their segments, where that pays. 0 sends everything through the journal.
  reference_bytes: 64KiB
  # The number of segment files that the broker keeps open.
  max_open_files: 512
  # The time after which writes to segments are synced, or up to seven times that while hundreds of partitions are written.
  # Acknowledged records are already durable in the journal.
  sync_interval: 5s
  # If a read, write or sync takes this long, the broker gives up its leaderships until the disk responds.
  stall_after: 3s
  # The broker reads and verifies every segment once in this period. 0s disables that.
  scrub_period: 7d
  # If the data directory is too damaged to open and the other brokers hold all its data, the broker moves its
  # contents to the subdirectory "damaged" and copies the data again. If false, the broker exits instead.
  replace_damaged: true

log:
  # text or json. The log goes to standard error.
  format: text
  # debug, info, warn or error.
  level: info
  # A request that takes this long makes the event slow_request.
  slow_request: 1s

# The directory of the files with which mirrors log in to their sources.
# mirror.credentials_dir: /etc/varve/mirrors

# The maximum bytes per second copied for replicas that are moving or have lost their data. 0 means no limit.
recovery_rate: 100MiB

producers:
  # How many producers the replicas of this broker remember together.
  max_remembered: 1200000

# See docs/operations/object-storage.md.
object_store:
  # s3://BUCKET/PREFIX, or file:///DIRECTORY for a directory that all brokers share. Empty: no store.
  url: ""
  # Empty: the AWS_* variables apply, and then the defaults of Amazon S3.
  endpoint: ""
  region: ""
  ca: ""
  credentials_file: ""
  # auto, path or virtual: whether requests name the bucket in the path or in the host name.
  addressing: auto
  # Server-side encryption: default (the bucket's), s3 or kms.
  encryption: default
  kms_key: ""
  # How long a request may stall, and how long a failed one is retried.
  timeout: 30s

# Only for a new cluster that starts from a backup. Remove these again afterwards.
# restore.url: s3://BUCKET/PREFIX
# restore.point: 2026-03-01T12:00:00Z
# restore.generation: ""
# restore.branch: ""
# restore.without_topics: []
# restore.accept_loss: false
# restore.regrant: false
# restore.offset_gap: random
# restore.check_space: true

# Whether the previous version can be put back after an upgrade, until 'varve cluster finalize-upgrade'.
# upgrade.hold: false

# How long requests in flight may take to finish after SIGTERM.
drain_timeout: 30s

# The cluster stores the settings below, and 'varve cluster settings' changes them without a restart. A value here
# seeds a new cluster; see docs/operations/cluster-settings.md.

# off, optional or required. With required, every client logs in and may do only what ACLs allow. Cluster: required.
# security.authentication: "off"
# Whether AMQP, HTTP and Kafka's PLAIN accept passwords without TLS from other machines.
# security.allow_plaintext_passwords: false

# Whether a Kafka client's request for a missing topic creates it, and with how many partitions.
# kafka.auto_create_topics: true
# kafka.auto_create_partitions: 1
# Whether a request for two replicas gets three, which survive the loss of a broker.
# kafka.raise_two_replicas: true
# The longest transaction.timeout.ms that a producer may ask for.
# kafka.max_transaction_timeout: 1h
# The most members that a share group may have, up to 1000.
# group.share.max.size: 200

# The least time for which the offsets of an idle Kafka group, an idle producer and an idle transactional id are kept.
# kafka.offsets_retention: 168h
# producers.id_expiration: 168h
# transactions.id_expiration: 168h
# A step of the wall clock or a downtime of up to this length counts as the age of data.
# max_clock_step: 4320h

# Whether replicas move by themselves: to new brokers, off dead ones and out of shared racks.
# rebalance.auto: true
# How long a broker must be silent before its replicas are rebuilt on the others. 0s means never.
# rebalance.dead_after: 15m
# How many replicas one broker receives at a time.
# rebalance.moves_per_broker: 4

# With an object store, the cluster backs itself up; without one, these are refused. See docs/operations/backup.md.
# backup.interval: 1m
# backup.retention: 7d
# backup.verify_period: 7d
# archive.collection_interval: 15m
# Other stores from which 'varve topic restore' and 'varve queue restore' may read.
# restore.sources: []
