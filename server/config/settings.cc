#include "server/config/settings.h"

#include <algorithm>
#include <array>
#include <vector>

#include "common/base/error.h"
#include "common/base/limits.h"

namespace varve::server {
namespace {

constexpr int64_t kMiB = 1 << 20;
constexpr int64_t kGiB = 1 << 30;
constexpr int64_t kMs = 1'000'000;
constexpr int64_t kS = 1'000'000'000;

constexpr auto kSettings = std::to_array<Setting>({
    {.key = "data_dir",
     .type = SettingType::kPath,
     .initial = "",
     .description = "Directory that holds everything this broker stores. Created when missing; its "
                    "parent must exist.",
     .required = true},
    {.key = "node_id",
     .type = SettingType::kCount,
     .initial = "1",
     .min = 1,
     .max = 1'000'000,
     .description = "Number of this node in its cluster. A data directory keeps the number with "
                    "which it was created."},
    {.key = "cluster_id",
     .type = SettingType::kText,
     .initial = "",
     .description = "Cluster to which the data directory must belong, as 'varve cluster describe' "
                    "shows it. Only after 'varved new-cluster' does a new cluster get this id."},
    {.key = "rack",
     .type = SettingType::kText,
     .initial = "",
     .description = "Name of this broker's rack or availability zone. The replicas of a partition "
                    "go to different racks wherever possible."},
    {.key = "machine",
     .type = SettingType::kText,
     .initial = "",
     .description = "Name of the machine that runs this broker. 'varve doctor' warns if brokers "
                    "that share a machine hold a majority. If empty, the kernel's boot id is used, "
                    "which the containers of one host have in common."},
    {.key = "grpc.address",
     .type = SettingType::kAddress,
     .initial = "127.0.0.1:9640",
     .description = "Where clients connect. Port 0 takes a free one and logs it."},
    {.key = "http.address",
     .type = SettingType::kAddress,
     .initial = "127.0.0.1:9644",
     .description = "Where the console, /metrics, /healthz, /readyz and /admin answer. Port 0 "
                    "takes a free one."},
    {.key = "http.console",
     .type = SettingType::kFlag,
     .initial = "true",
     .description = "Whether the HTTP port serves the web console, the JSON API and RabbitMQ's "
                    "management API, which can do what a client can."},
    {.key = "http.allowed_hosts",
     .type = SettingType::kList,
     .initial = "",
     .description = "Further host names, separated by commas, under which browsers may open the "
                    "HTTP port without TLS; * allows all. IP addresses, localhost, and the hosts "
                    "of http.address, advertise and peer.advertise are always allowed."},
    {.key = "http.idle_timeout",
     .type = SettingType::kDuration,
     .initial = "75s",
     .min = kS,
     .max = 24 * 3600 * kS,
     .description = "An HTTP connection without requests is closed after this time, rounded up to "
                    "whole seconds. Behind a load balancer, make it longer than the time for "
                    "which the balancer keeps idle connections."},
    {.key = "advertise",
     .type = SettingType::kAdvertised,
     .initial = "",
     .description = "Address that this broker advertises to gRPC clients. If empty, it is the one "
                    "they connected to."},
    {.key = "kafka.address",
     .type = SettingType::kAddress,
     .initial = "127.0.0.1:9092",
     .description = "Where Kafka clients connect. Port 0 takes a free one, and off disables the "
                    "listener. If the default port is taken, the broker logs a warning and starts: "
                    "on a free port if it is in a cluster and kafka.advertise is empty, and "
                    "otherwise without Kafka.",
     .may_be_off = true},
    {.key = "kafka.advertise",
     .type = SettingType::kAdvertised,
     .initial = "",
     .description = "Address, host:port, that Kafka clients are told for this broker. Empty: "
                    "kafka.address, where a wildcard host is replaced by the host of advertise or, "
                    "on a lone broker, by the one that the client dialled."},
    {.key = "kafka.idle_timeout",
     .type = SettingType::kDuration,
     .initial = "10m",
     .min = kS,
     .max = 365 * 24 * 3600 * kS,
     .description = "A Kafka connection without requests is closed after this time."},
    {.key = "kafka.reauthenticate_after",
     .type = SettingType::kDuration,
     .initial = "0s",
     .min = 0,
     .max = 365 * 24 * 3600 * kS,
     .description = "A Kafka client must repeat its SASL login within this time, or its next "
                    "request closes the connection. 0s: never."},
    {.key = "amqp.address",
     .type = SettingType::kAddress,
     .initial = "127.0.0.1:5672",
     .description = "Where AMQP 0-9-1 clients connect. Port 0 takes a free one, and off disables "
                    "the listener. If the default port is taken, the broker logs a warning and "
                    "starts: in a cluster on a free port, alone without AMQP.",
     .may_be_off = true},
    {.key = "amqp.max_message_bytes",
     .type = SettingType::kBytes,
     .initial = "16MiB",
     .min = 1024,
     .max = static_cast<int64_t>(limits::kMaxBatchBytes),
     .description = "The largest message body that an AMQP client may publish."},
    {.key = "external.grpc.address",
     .type = SettingType::kAddress,
     .initial = "",
     .description =
         "A second gRPC listener, for clients outside the cluster's network. Its clients are told "
         "the external addresses of all brokers. If empty or off, there is none.",
     .may_be_off = true},
    {.key = "external.grpc.advertise",
     .type = SettingType::kAdvertised,
     .initial = "",
     .description = "Address that this broker advertises to gRPC clients outside. If empty, it is "
                    "external.grpc.address, which then must not be a wildcard."},
    {.key = "external.kafka.address",
     .type = SettingType::kAddress,
     .initial = "",
     .description =
         "A second Kafka listener, for clients outside the cluster's network. Its clients are told "
         "the external addresses of all brokers. If empty or off, there is none.",
     .may_be_off = true},
    {.key = "external.kafka.advertise",
     .type = SettingType::kAdvertised,
     .initial = "",
     .description = "Address that this broker advertises to Kafka clients outside. If empty, it is "
                    "external.kafka.address, which then must not be a wildcard."},
    {.key = "external.authentication",
     .type = SettingType::kChoice,
     .choices = "off|optional|required",
     .description = "Set it to required to demand a login on the external listeners while "
                    "security.authentication is optional. If empty, that setting applies. A weaker "
                    "value is refused."},
    {.key = "external.tls.cert",
     .type = SettingType::kPath,
     .description =
         "PEM file with the certificate of the external listeners, and any intermediate ones. It "
         "turns on TLS for them, and is reloaded like tls.cert. If empty, tls.cert applies."},
    {.key = "external.tls.key",
     .type = SettingType::kPath,
     .description = "PEM file with the private key of external.tls.cert, without a passphrase."},
    {.key = "external.tls.ca",
     .type = SettingType::kPath,
     .description =
         "PEM file with the certificate authorities that sign the certificates of clients outside. "
         "They can name any user, but no broker. If empty, tls.ca applies."},
    {.key = "external.tls.client_certificates",
     .type = SettingType::kChoice,
     .choices = "none|optional|required",
     .description =
         "Whether clients outside present a certificate. If empty, tls.client_certificates "
         "applies. If that is required, any other value is refused."},
    {.key = "external.tls.user_rules",
     .type = SettingType::kList,
     .description = "How the certificate of a client outside names its user. If empty, "
                    "tls.user_rules applies."},
    {.key = "external.tls.mode",
     .type = SettingType::kChoice,
     .choices = "allowed|required",
     .description = "With allowed, the external listeners also accept plaintext, which is refused "
                    "if the main ones require TLS. If empty, it is required with "
                    "external.tls.cert, and otherwise tls.mode applies."},
    {.key = "peer.address",
     .type = SettingType::kAddress,
     .initial = "",
     .description = "Where other brokers connect, such as 127.0.0.1:9641. Port 0 takes a free one "
                    "and logs it. If empty, this broker runs alone."},
    {.key = "peer.advertise",
     .type = SettingType::kAdvertised,
     .initial = "",
     .description = "Address, host:port, that this broker advertises to other brokers. If empty, "
                    "it is peer.address, which then must not be a wildcard such as 0.0.0.0."},
    {.key = "peer.secret_file",
     .type = SettingType::kPath,
     .description = "A file whose first line is a secret of at least 16 characters, the same on "
                    "every broker. Without TLS, a broker with an empty data directory proves it to "
                    "join. If empty, the password in security.admin_password_file serves, for as "
                    "long as it is that of admin."},
    {.key = "bootstrap.nodes",
     .type = SettingType::kNodes,
     .initial = "",
     .description = "The initial brokers of the cluster, as node@host:port of their peer.address. "
                    "Use the same list on each: 1@db1:9641, 2@db2:9641, 3@db3:9641. If all are "
                    "empty, the first creates the cluster; otherwise a new broker joins theirs."},
    {.key = "bootstrap.abandon",
     .type = SettingType::kList,
     .description = "The generations in object_store.url that a new cluster leaves behind. The "
                    "error without it lists them. Nothing is deleted."},
    {.key = "security.anonymous_rights",
     .type = SettingType::kChoice,
     .initial = "all",
     .choices = "all|acls",
     .description =
         "Only for the upgrade from 0.7.0: keep the value that you had until the feature "
         "level is 13, and then remove it. Unless a broker names acls, the upgrade gives "
         "ANONYMOUS the rights that clients without a login had."},
    {.key = "security.admin_password_file",
     .type = SettingType::kPath,
     .description = "A file whose first line is a password. While the cluster has no super user, "
                    "the broker creates the super user admin with this password."},
    {.key = "security.oidc.issuer",
     .type = SettingType::kText,
     .description = "The issuer URL of an OpenID Connect provider, exactly as its tokens have it. "
                    "With it, the provider's JWTs log in on every listener."},
    {.key = "security.oidc.audience",
     .type = SettingType::kList,
     .description = "The audience that a token must have. Several are separated by commas, and a "
                    "token needs one of them."},
    {.key = "security.oidc.user_claim",
     .type = SettingType::kText,
     .initial = "sub",
     .description = "The claim that names the user, who is oidc:NAME in ACLs and quotas. Dots lead "
                    "into nested claims."},
    {.key = "security.oidc.groups_claim",
     .type = SettingType::kText,
     .initial = "groups",
     .description = "The claim that lists the user's groups, which are group:NAME in ACLs. Dots "
                    "lead into nested claims."},
    {.key = "security.oidc.trust_missing_groups",
     .type = SettingType::kFlag,
     .initial = "false",
     .description = "Lets a token without the groups claim pass the denies on groups. Turn it on "
                    "only if the provider leaves the claim out just for users without groups."},
    {.key = "security.oidc.jwks_url",
     .type = SettingType::kText,
     .description = "The URL of the provider's keys, or file:///PATH. By default the broker finds "
                    "it through the issuer's discovery document."},
    {.key = "security.oidc.token_file",
     .type = SettingType::kPath,
     .description =
         "A file with a token that the broker sends when it fetches the discovery document and the "
         "keys, as the API server of Kubernetes requires. It is read at each fetch."},
    {.key = "security.oidc.ca",
     .type = SettingType::kPath,
     .description = "PEM file with the authorities that sign the provider's TLS certificate. The "
                    "default is those of the operating system."},
    {.key = "security.oidc.clock_skew",
     .type = SettingType::kDuration,
     .initial = "30s",
     .min = 0,
     .max = 600 * kS,
     .description = "A token is valid this long before its start and after its expiry."},
    {.key = "security.oidc.refresh_interval",
     .type = SettingType::kDuration,
     .initial = "5m",
     .min = kS,
     .max = 24 * 3600 * kS,
     .description = "How often the broker fetches the provider's keys, and so how long a withdrawn "
                    "key still logs in. A new key is fetched when a token needs it."},
    {.key = "security.allow_anonymous",
     .type = SettingType::kFlag,
     .initial = "false",
     .description = "Allows addresses beyond loopback although authentication is not required: "
                    "anyone who reaches a port can read, write and delete everything, unless "
                    "the cluster has a super user."},
    {.key = "tls.cert",
     .type = SettingType::kPath,
     .initial = "",
     .description = "PEM file with this broker's certificate and any intermediate ones. "
                    "It turns on TLS for every port. The broker picks up changes to this file, "
                    "tls.key and tls.ca within seconds."},
    {.key = "tls.key",
     .type = SettingType::kPath,
     .initial = "",
     .description = "PEM file with the private key of tls.cert, without a passphrase."},
    {.key = "tls.ca",
     .type = SettingType::kPath,
     .initial = "",
     .description = "PEM file with the certificate authorities that sign the certificates of "
                    "brokers and clients. A broker with tls.cert and peer.address needs it."},
    {.key = "tls.client_certificates",
     .type = SettingType::kChoice,
     .initial = "optional",
     .choices = "none|optional|required",
     .description = "Whether clients present a certificate that tls.ca has signed. "
                    "/healthz and /readyz never need one."},
    {.key = "tls.user_rules",
     .type = SettingType::kList,
     .initial = "cn",
     .description = "How a client certificate names its user. The first rule that gives one name "
                    "wins. A rule is cn, dn, dns, email, upn, uri or spiffe, optionally followed "
                    "by :PATTERN/REPLACEMENT/. Kafka's RULE: and DEFAULT work too."},
    {.key = "tls.mode",
     .type = SettingType::kChoice,
     .initial = "required",
     .choices = "allowed|preferred|required",
     .description = "With required, every port accepts only TLS. The other two accept plaintext as "
                    "well and are the steps of a rolling change: this broker dials other brokers "
                    "in plaintext with allowed, and with TLS with preferred."},
    {.key = "tls.broker_unit",
     .type = SettingType::kText,
     .initial = "varve-broker",
     .description = "The organizational unit (OU) that marks a certificate as a broker's. Only "
                    "such a certificate opens the peer port, so no client may have one."},
    {.key = "shards",
     .type = SettingType::kCount,
     .initial = "0",
     .min = 0,
     .max = 256,
     .description = "Threads that run partitions. 0: one for each processor that the CPU affinity "
                    "and the cgroup quota let the broker use."},
    {.key = "max_connections",
     .type = SettingType::kCount,
     .initial = "50000",
     .min = 1,
     .max = 1'000'000,
     .description = "Client connections that the broker holds at a time, on all client ports "
                    "together. The broker takes fewer if its limit of open files is too low, and "
                    "logs the number at the start. At the limit, a user or address with many "
                    "connections gives way. Otherwise further connections are closed at once."},
    {.key = "memory.limit",
     .type = SettingType::kBytes,
     .initial = "",
     .min = 256 * kMiB,
     .max = 16384 * kGiB,
     .description =
         "Memory of the broker process, from which every budget for clients is derived. "
         "It also lowers the defaults of max_connections and storage.dirty_budget_bytes, and "
         "lowers or raises that of storage.cache_bytes. Empty: the limit of the cgroup, if there "
         "is one."},
    {.key = "journal.file_bytes",
     .type = SettingType::kBytes,
     .initial = "64MiB",
     .min = kMiB,
     .max = 16 * kGiB,
     .description = "Size of one journal file. Raised by itself when its checkpoint needs more."},
    {.key = "journal.max_live_files",
     .type = SettingType::kCount,
     .initial = "8",
     .min = 2,
     .max = 1024,
     .description = "Number of journal files at which appends wait until segments are synced. "
                    "Multiplied by journal.file_bytes, it bounds what a restart replays. The "
                    "journal also keeps up to three spare files."},
    {.key = "storage.dirty_budget_bytes",
     .type = SettingType::kBytes,
     .initial = "64MiB",
     .min = static_cast<int64_t>(limits::kMaxBatchBytes),
     .max = 64 * kGiB,
     .description = "Memory for entries that are in the journal and not yet in segments. Appends "
                    "wait when it is used up."},
    {.key = "storage.reserve_bytes",
     .type = SettingType::kBytes,
     .initial = "32MiB",
     .min = kMiB,
     .max = 64 * kGiB,
     .description = "Disk space that the file reserve holds, in addition to "
                    "storage.dirty_budget_bytes and 4 KiB per replica. On a full disk, new records "
                    "are refused while elections, trims and internal partitions use this space."},
    {.key = "storage.cache_bytes",
     .type = SettingType::kBytes,
     .initial = "32MiB",
     .min = 0,
     .max = 256 * kGiB,
     .description =
         "Memory for recently written entries, kept for consumers that keep up. Half as "
         "much again holds what is read ahead for other consumers. Unless it is set, it grows "
         "with a memory limit above 2 GiB, to 1/64 of it and at most 1 GiB."},
    {.key = "storage.reference_bytes",
     .type = SettingType::kBytes,
     .initial = "64KiB",
     .min = 0,
     .max = kGiB,
     .description =
         "Appends of at least this size are synced in their segments and not copied into the "
         "journal, so they are written once. That costs a second sync, so on a disk with slow "
         "syncs it begins only when up to 16 times this size is in flight. 0 sends everything "
         "through the journal."},
    {.key = "storage.max_open_files",
     .type = SettingType::kCount,
     .initial = "512",
     .min = 16,
     .max = 1'000'000,
     .description = "Segment files kept open. Those that were written and wait for their sync stay "
                    "open as well. Together they take at most a third of the limit of open files."},
    {.key = "storage.sync_interval",
     .type = SettingType::kDuration,
     .initial = "5s",
     .min = 10 * kMs,
     .max = 3600 * kS,
     .description = "Time after which writes to segments are synced; up to seven times as long "
                    "while hundreds of partitions are written. Acknowledged records are already "
                    "durable in the journal, so this only bounds what a restart replays."},
    {.key = "storage.stall_after",
     .type = SettingType::kDuration,
     .initial = "3s",
     .min = 100 * kMs,
     .max = 3600 * kS,
     .description = "If a read, write or sync takes this long, the broker gives up its "
                    "leaderships, unless the other disks are slow too."},
    {.key = "storage.scrub_period",
     .type = SettingType::kDuration,
     .initial = "7d",
     .min = 0,
     .max = 365 * 24 * 3600 * kS,
     .description = "Time in which every segment is read and verified once, so that damage is "
                    "found while other replicas are still intact. 0s: never."},
    {.key = "storage.replace_damaged",
     .type = SettingType::kFlag,
     .initial = "true",
     .description =
         "Whether a broker replaces a data directory that is too damaged to open, if the other "
         "brokers hold all its data. It moves the old contents to DIR/damaged, and deletes "
         "them a day later. If false, the broker exits with code 10 instead."},
    {.key = "log.format",
     .type = SettingType::kChoice,
     .initial = "text",
     .choices = "text|json",
     .description = "One line per message on standard error: for people, or one JSON object."},
    {.key = "log.level",
     .type = SettingType::kChoice,
     .initial = "info",
     .choices = "debug|info|warn|error",
     .description = "The lowest level that is logged. Audit events are logged at every level."},
    {.key = "log.slow_request",
     .type = SettingType::kDuration,
     .initial = "1s",
     .min = kMs,
     .max = 3600 * kS,
     .description =
         "A write or read that takes this long makes the event slow_request, which names the "
         "client and where the time went. Waiting for new records does not count."},
    {.key = "mirror.credentials_dir",
     .type = SettingType::kPath,
     .description = "The directory of the files NAME.properties with which mirrors log in to their "
                    "sources. Without it, a mirror can use neither TLS nor a login."},
    {.key = "recovery_rate",
     .type = SettingType::kBytes,
     .initial = "100MiB",
     .min = 0,
     .max = 64 * kGiB,
     .description = "Maximum bytes per second that this broker fetches or serves for replicas that "
                    "are moving or have lost their data. It must exceed the write rate of those "
                    "partitions, or they never catch up. 0: no limit."},
    {.key = "producers.max_remembered",
     .type = SettingType::kCount,
     .initial = "1200000",
     .min = 20'000,
     .max = 1'000'000'000,
     .description =
         "How many producers the replicas of this broker remember together, at 160 to 260 bytes "
         "each. Above half of it, producers that have been idle for 15 minutes are forgotten "
         "early. At the limit, partitions with 20,000 producers refuse new ones."},
    {.key = "object_store.url",
     .type = SettingType::kText,
     .description = "The cluster's object store: s3://BUCKET/PREFIX, or file:///DIRECTORY for a "
                    "directory that all brokers share. Empty means none."},
    {.key = "object_store.endpoint",
     .type = SettingType::kText,
     .description = "The URL of the S3 server. The default is AWS_ENDPOINT_URL_S3, "
                    "AWS_ENDPOINT_URL, or Amazon S3 in the bucket's region."},
    {.key = "object_store.region",
     .type = SettingType::kText,
     .description = "The bucket's region. The default is AWS_REGION, AWS_DEFAULT_REGION, the AWS "
                    "profile's region, or us-east-1."},
    {.key = "object_store.addressing",
     .type = SettingType::kChoice,
     .initial = "auto",
     .choices = "auto|path|virtual",
     .description = "Whether requests name the bucket in the path or in the host name. With auto, "
                    "it is the host name for Amazon S3, and the path for a configured endpoint."},
    {.key = "object_store.ca",
     .type = SettingType::kPath,
     .description = "PEM file with the authorities that sign the S3 server's certificate. The "
                    "default is AWS_CA_BUNDLE, or those of the operating system."},
    {.key = "object_store.credentials_file",
     .type = SettingType::kPath,
     .description =
         "An AWS credentials file, which the broker reads again every ten seconds. By default the "
         "credentials come from the AWS_* variables, ~/.aws/credentials, or the machine's role."},
    {.key = "object_store.encryption",
     .type = SettingType::kChoice,
     .initial = "default",
     .choices = "default|s3|kms",
     .description = "The server-side encryption of new objects: the bucket's default, keys that S3 "
                    "manages, or a key of KMS."},
    {.key = "object_store.kms_key",
     .type = SettingType::kText,
     .description = "The id, alias or ARN of the key for object_store.encryption kms. Empty means "
                    "the account's default key."},
    {.key = "object_store.timeout",
     .type = SettingType::kDuration,
     .initial = "30s",
     .min = kS,
     .max = 600 * kS,
     .description = "How long a request to S3 may stall, and how long the broker retries a failed "
                    "one before it reports the failure."},
    {.key = "restore.url",
     .type = SettingType::kText,
     .description = "Object store from which a new cluster is restored; --restore=URL is short for "
                    "it. It is only read, with the other object_store settings. Give every broker "
                    "the same restore settings, and remove them when the restore has finished."},
    {.key = "restore.point",
     .type = SettingType::kText,
     .description = "The newest restore point at or before this time is restored, such as "
                    "2026-03-01T12:00:00Z. Empty means the newest of all."},
    {.key = "restore.generation",
     .type = SettingType::kText,
     .description = "Which backup is restored, if the store holds those of several clusters and "
                    "restore.point does not choose one. The error without it lists them."},
    {.key = "restore.branch",
     .type = SettingType::kText,
     .description = "Which history is restored, if several copies of one cluster have written to "
                    "the store. The error without it lists them."},
    {.key = "restore.without_topics",
     .type = SettingType::kList,
     .description =
         "Topics that the restore leaves out, for example because their backup is damaged."},
    {.key = "restore.accept_loss",
     .type = SettingType::kFlag,
     .initial = "false",
     .description = "Whether the restore goes on without objects that are missing or damaged. It "
                    "logs each loss, with the partition and its offsets."},
    {.key = "restore.regrant",
     .type = SettingType::kFlag,
     .initial = "false",
     .description = "Whether the restore of an earlier point brings back the users, passwords and "
                    "rights that later points no longer have."},
    {.key = "restore.offset_gap",
     .type = SettingType::kText,
     .description =
         "Offsets that each restored partition leaves unused: a number from 0 to 1000000000, or "
         "`random`. A restore requires it. Choose `random` if a job stores its offsets outside the "
         "cluster, and 0 if all consumers commit to their groups."},
    {.key = "restore.check_space",
     .type = SettingType::kFlag,
     .initial = "true",
     .description = "Whether the restore first checks that the brokers have the disk space. Turn "
                    "it off on a file system that compresses."},
    {.key = "upgrade.hold",
     .type = SettingType::kFlag,
     .initial = "false",
     .description =
         "Whether the cluster keeps its feature level after an upgrade until 'varve cluster "
         "finalize-upgrade', so that the previous version can be put back. One broker with this "
         "setting holds the whole cluster. A new cluster starts at the highest level."},
    {.key = "drain_timeout",
     .type = SettingType::kDuration,
     .initial = "30s",
     .min = 0,
     .max = 3600 * kS,
     .description = "How long the broker lets requests in flight finish after SIGTERM before it "
                    "cancels them."},
});

}  // namespace

std::span<const Setting> AllSettings() {
  static const std::vector<Setting>* const all = [] {
    auto* settings = new std::vector<Setting>(kSettings.begin(), kSettings.end());
    settings->insert(settings->end(), SettingsOfCluster().begin(), SettingsOfCluster().end());
    return settings;
  }();
  return *all;
}

const Setting* FindSetting(std::string_view key) {
  for (const Setting& setting : AllSettings())
    if (setting.key == key) return &setting;
  return nullptr;
}

bool IsSection(std::string_view key) {
  const std::string prefix = StrCat(key, ".");
  return std::ranges::any_of(
      AllSettings(), [&](const Setting& setting) { return setting.key.starts_with(prefix); });
}

std::string EnvironmentName(const Setting& setting) {
  std::string name = "VARVE_";
  for (char c : setting.key)
    name += c == '.' ? '_' : static_cast<char>(c >= 'a' && c <= 'z' ? c - 'a' + 'A' : c);
  return name;
}

}  // namespace varve::server
