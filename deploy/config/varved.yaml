# Configuration of one varve broker: every setting with its default. Start it with
#   varved --config=/etc/varve/varved.yaml
# docs/reference/configuration.md says more. Unknown and repeated keys are errors; 'varved --check-config' checks.
#
# As it stands, one broker for this machine alone. For a cluster of three hosts change, on each of them, the lines that
# are marked (three hosts), and nothing else; docs/operations/deploy.md shows how.

# Directory that holds everything this broker stores; the only setting without a default.
data_dir: /var/lib/varve

# Number of this node in its cluster; kept in the data directory. (three hosts) 1, 2 and 3.
node_id: 1
# Cluster to which the data directory must belong; empty accepts what the directory says.
cluster_id: ""

grpc:
  # Where clients connect. (three hosts) This host's address instead of 127.0.0.1.
  address: 127.0.0.1:9640
http:
  # Where /metrics, /healthz, /readyz and /admin answer. (three hosts) An address that Prometheus reaches.
  address: 127.0.0.1:9644
kafka:
  # Where Kafka clients connect; off disables the listener. (three hosts) This host's address.
  address: 127.0.0.1:9092
  # host:port that Kafka clients are told; empty: kafka.address.
  advertise: ""
  # Whether a topic is created when a Kafka client asks for it, and with how many partitions.
  auto_create_topics: true
  auto_create_partitions: 1
  # A connection without requests is closed after this time.
  idle_timeout: 10m
  # A group that only Kafka clients have used is deleted after this time without members or commits.
  offsets_retention: 168h
peer:
  # Where the other brokers connect; empty: this broker stays alone. (three hosts) This host's address.
  address: 127.0.0.1:9641
  # host:port that other brokers are told; empty: peer.address, then not a wildcard.
  advertise: ""
bootstrap:
  # The brokers that a cluster begins with, the same on each, as node@host:port of peer.address:
  # 1@10.0.0.1:9641, 2@10.0.0.2:9641, 3@10.0.0.3:9641. Empty: a new directory founds a cluster by itself.
  # (three hosts) That line, with your addresses; only the first start waits for them.
  nodes: ""
# Address that clients are told; empty: the one they dialled.
advertise: ""

security:
  # Nobody is authenticated yet: addresses beyond loopback are refused unless this is true, and then
  # whoever reaches the port may read, write and delete everything. (three hosts) true, behind a firewall.
  allow_anonymous: false

# Threads that run partitions; 0: one for each processor that the broker may use.
shards: 0
# Client connections at a time; fewer if the limit of open files is too low for so many.
max_connections: 50000

journal:
  # Their product bounds the journal's disk space and what a restart replays.
  file_bytes: 64MiB
  max_live_files: 8

storage:
  # Memory for entries not yet in segments; appends wait when it is used up.
  dirty_budget_bytes: 64MiB
  # Disk space held back for a full disk, besides the dirty budget; user data is refused then.
  reserve_bytes: 32MiB
  # Memory for recently written entries, for consumers that keep up.
  cache_bytes: 32MiB
  # Segment files kept open.
  max_open_files: 512
  # Age at which bytes written to segments are synced (the journal made them durable before).
  sync_interval: 5s
  # A write or sync of the journal that takes so long is a stall of the disk.
  stall_after: 3s
  # Time in which every segment is read and verified once; 0s: never.
  scrub_period: 7d
  # A directory too damaged to open goes to DIR/damaged when the other brokers hold everything in it.
  replace_damaged: true

log:
  # text or json, on standard error.
  format: text
  # debug, info, warn or error.
  level: info

# Bytes a second copied at most for replicas that move or lost their data; 0: no limit.
recovery_rate: 100MiB

# How long requests under way may finish after SIGTERM.
drain_timeout: 30s
