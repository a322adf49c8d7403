// What can be wrong or stuck: the closed list (docs/reference/conditions.md, and a test that compares). A code is
// never reused: scripts ask for it.
//
// VARVE_CONDITION(kName, "code", severity, "what it means", "what to do next")
VARVE_CONDITION(kLeaderless, "leaderless", kCritical, "a partition has no leader that could take writes", "Start the brokers that hold its replicas ('varve topic describe'); if a majority of them is lost for good, see docs/internals/recovery.md.")
VARVE_CONDITION(kSuspect, "suspect", kCritical, "a replica may have lost what it acknowledged: it neither votes nor acknowledges", "Others fill it under a new epoch, when they work without it. If it stays, look at 'varved inspect' and docs/internals/recovery.md.")
VARVE_CONDITION(kFoldFailed, "fold_failed", kCritical, "a broker cannot read one of varve's own logs (groups, transactions, metadata): it decides nothing there", "Nothing while another broker leads that log: damage is fetched from there, and reading begins again every second. If it stays, check the disk and the file that the cause names.")
VARVE_CONDITION(kDiskFailed, "disk_failed", kCritical, "the disk of a data directory failed to write or sync; nothing is retried", "Replace the disk, then start the broker with an empty data directory.")
VARVE_CONDITION(kDiskFull, "disk_full", kCritical, "a data directory has no room for records", "Delete topics or records, set retention, or grow the file system; writes go on by themselves.")
VARVE_CONDITION(kBrokerUnreachable, "broker_unreachable", kCritical, "a broker of the cluster is not heard", "Start it, or look at its log and at the network between the brokers.")
VARVE_CONDITION(kDamaged, "damaged", kWarning, "a replica has entries that do not verify; reads of them are refused here", "Nothing while another replica is sound: closed segments are fetched from it. If it stays, check that broker's disk.")
VARVE_CONDITION(kUnderReplicated, "under_replicated", kWarning, "fewer replicas of a partition are in sync than it was placed on", "Start the brokers that are named, or wait until they have caught up.")
VARVE_CONDITION(kCatchingUp, "catching_up", kWarning, "a replica that is reachable lacks committed entries", "Wait; if its lag does not fall, look at that broker's disk and network.")
VARVE_CONDITION(kNotJoined, "not_joined", kWarning, "a broker is not a member of the cluster's metadata group", "Wait while the controller takes it in; if it stays, look at its log and at bootstrap.nodes.")
VARVE_CONDITION(kClockOff, "clock_off", kWarning, "a broker's wall clock is more than 1 s off the median of the live brokers", "Correct that machine's clock (NTP).")
VARVE_CONDITION(kDeletionPaused, "deletion_paused", kWarning, "deletion by age is paused because the wall clock jumped", "Check the clock; when it is right: 'varve broker confirm-clock'.")
VARVE_CONDITION(kDiskSlow, "disk_slow", kWarning, "a write or sync of a data directory is under way for too long", "Look at the kernel's log and at what else uses the disk.")
VARVE_CONDITION(kBelowDefaultReplication, "below_default_replication", kWarning, "a topic with default replication has fewer replicas, because brokers of bootstrap.nodes had not joined when it was created", "Start the missing brokers; the replicas are then added automatically. To keep fewer, set the topic's replication factor.")
VARVE_CONDITION(kKafkaUnreachable, "kafka_unreachable", kWarning, "the address that a broker advertises to Kafka clients does not lead to it", "Check kafka.address and kafka.advertise of that broker, and firewalls between it and this machine.")
