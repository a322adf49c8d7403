// What can be wrong or stuck: the closed list (docs/reference/conditions.md, and a test that compares). A code is
// never reused: scripts ask for it.
//
// VARVE_CONDITION(kName, "code", severity, "what it means", "what to do next")
VARVE_CONDITION(kLeaderless, "leaderless", kCritical, "a partition has no leader", "Start the brokers that hold its replicas ('varve topic describe'); if a majority of them is lost for good, see docs/operations/disaster-recovery.md.")
VARVE_CONDITION(kSuspect, "suspect", kCritical, "a replica may have lost acknowledged data, so it neither votes nor serves", "Wait: if the partition has a leader elsewhere, the replica is refilled. If this persists, see docs/operations/disaster-recovery.md.")
VARVE_CONDITION(kFoldFailed, "fold_failed", kCritical, "a broker cannot apply an internal log (groups, transactions or metadata), so it cannot be its coordinator", "Wait if another broker leads that log: this one repairs its copy and retries every second. If this persists, check the disk and the file that the cause names.")
VARVE_CONDITION(kDiskFailed, "disk_failed", kCritical, "the disk of a data directory failed to write or sync; nothing is retried", "Replace the disk, then start the broker with an empty data directory.")
VARVE_CONDITION(kDiskFull, "disk_full", kCritical, "a data directory has no space for records", "Delete topics or records, set retention, or grow the file system; writes resume by themselves.")
VARVE_CONDITION(kBrokerUnreachable, "broker_unreachable", kCritical, "a broker of the cluster does not respond", "Start the broker, or check its log and the network between the brokers.")
VARVE_CONDITION(kDamaged, "damaged", kWarning, "a replica has entries that fail their checksum and cannot be read", "Wait: the broker copies damaged segments from a healthy replica. If this persists, check that broker's disk.")
VARVE_CONDITION(kUnderReplicated, "under_replicated", kWarning, "a partition has fewer in-sync replicas than its replication factor", "Start the brokers that are named, or wait until they have caught up.")
VARVE_CONDITION(kCatchingUp, "catching_up", kWarning, "a replica that is reachable lacks committed entries", "Wait. If its lag does not fall, check that broker's disk and network.")
VARVE_CONDITION(kNotJoined, "not_joined", kWarning, "a broker is not a member of the cluster's metadata group", "Wait for the controller to add it. If this persists, check its log and bootstrap.nodes.")
VARVE_CONDITION(kClockOff, "clock_off", kWarning, "a broker's wall clock is more than 1 s off the median of the live brokers", "Correct that machine's clock (NTP).")
VARVE_CONDITION(kDeletionPaused, "deletion_paused", kWarning, "deletion by age is paused because the wall clock jumped", "Check the clock. If it is right, run 'varve broker confirm-clock'.")
VARVE_CONDITION(kDiskSlow, "disk_slow", kWarning, "a write or sync in a data directory is taking too long", "Check the kernel log and what else uses the disk.")
VARVE_CONDITION(kBelowDefaultReplication, "below_default_replication", kWarning, "a topic with default replication has fewer replicas, because brokers of bootstrap.nodes had not joined when it was created", "Start the missing brokers; the replicas are then added automatically. To keep fewer, set the topic's replication factor.")
VARVE_CONDITION(kKafkaUnreachable, "kafka_unreachable", kWarning, "the address that a broker advertises to Kafka clients does not lead to it", "Check kafka.address and kafka.advertise of that broker, and firewalls between it and this machine.")
