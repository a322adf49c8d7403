// The rows of the settings that hold for the whole cluster. settings.h declares this function, and
// server/cluster/cluster_setting_table.cc says how the cluster stores each of them.
#include <array>

#include "common/base/limits.h"
#include "common/env/clock.h"
#include "server/config/settings.h"

namespace varve::server {
namespace {

constexpr auto kSettingsOfCluster = std::to_array<Setting>({
    {.key = "archive.collection_interval",
     .type = SettingType::kDuration,
     .initial = "15m",
     .min = kSecond,
     .max = 24 * 3600 * kSecond,
     .description = "How often the controller looks for segments of tiered topics that nothing "
                    "needs any more. It deletes them in a later pass."},
    {.key = "backup.interval",
     .type = SettingType::kDuration,
     .initial = "1m",
     .min = 0,
     .max = 24 * 3600 * kSecond,
     .description = "Time between two restore points in object_store.url. With 0s, only 'varve "
                    "backup now' makes one."},
    {.key = "backup.retention",
     .type = SettingType::kDuration,
     .initial = "7d",
     .min = kSecond,
     .max = 3650 * 24 * 3600 * kSecond,
     .description = "How far back the cluster can be restored. The newest complete restore point "
                    "is kept in any case."},
    {.key = "backup.verify_period",
     .type = SettingType::kDuration,
     .initial = "7d",
     .min = 0,
     .max = 365 * 24 * 3600 * kSecond,
     .description = "The controller reads and checks every object of the backup at least once in "
                    "this time. With 0s, it does not."},
    {.key = "group.share.max.size",
     .type = SettingType::kCount,
     .initial = "200",
     .min = 1,
     .max = 1000,
     .description = "The most members that a share group may have."},
    {.key = "kafka.auto_create_partitions",
     .type = SettingType::kCount,
     .initial = "1",
     .min = 1,
     .max = limits::kMaxPartitionsPerTopic,
     .description = "Partitions of a topic that is created automatically."},
    {.key = "kafka.auto_create_topics",
     .type = SettingType::kFlag,
     .initial = "true",
     .description = "Whether a topic is created when a Kafka client asks for it and allows that, "
                    "as producers do."},
    {.key = "kafka.max_transaction_timeout",
     .type = SettingType::kDuration,
     .initial = "1h",
     .min = kSecond,
     .max = 24 * 3600 * kSecond,
     .description = "The longest transaction.timeout.ms that a Kafka producer may ask for. An open "
                    "transaction holds back read-committed consumers for up to this time."},
    {.key = "kafka.offsets_retention",
     .type = SettingType::kDuration,
     .initial = "168h",
     .min = 60 * kSecond,
     .max = 3650 * 24 * 3600 * kSecond,
     .description =
         "The least time for which a group that only Kafka clients have used is kept "
         "without members or commits. It also stays while its topics keep the records at "
         "its offsets."},
    {.key = "kafka.raise_two_replicas",
     .type = SettingType::kFlag,
     .initial = "true",
     .description =
         "Whether a Kafka client that creates a topic with replication factor 2 gets three "
         "replicas if the cluster has three brokers. Two replicas stop when either is down."},
    {.key = "max_clock_step",
     .type = SettingType::kDuration,
     .initial = "4320h",
     .min = 60 * kSecond,
     .max = 3650 * 24 * 3600 * kSecond,
     .description = "A step of the wall clock or a downtime of up to this length counts as the age "
                    "of data after an hour of running, and a larger one does not. If all clocks "
                    "are wrong for over an hour, data may be deleted that much early."},
    {.key = "producers.id_expiration",
     .type = SettingType::kDuration,
     .initial = "168h",
     .min = kSecond,
     .max = 3650 * 24 * 3600 * kSecond,
     .description = "A partition forgets a producer that has not written to it for this time. Keep "
                    "it above the producers' delivery timeout, or a retry may be stored twice."},
    {.key = "rebalance.auto",
     .type = SettingType::kFlag,
     .initial = "true",
     .description = "Whether the controller moves replicas by itself: to new brokers, off dead "
                    "ones and out of shared racks."},
    {.key = "rebalance.dead_after",
     .type = SettingType::kDuration,
     .initial = "15m",
     .min = 0,
     .max = 365 * 24 * 3600 * kSecond,
     .description = "The replicas of a broker that is silent for this long are rebuilt on the "
                    "others. It should exceed the time that a restart takes. 0s: never."},
    {.key = "rebalance.moves_per_broker",
     .type = SettingType::kCount,
     .initial = "4",
     .min = 1,
     .max = 64,
     .description = "Replicas that rebalancing copies to one broker at a time."},
    {.key = "restore.sources",
     .type = SettingType::kList,
     .description = "URLs of other object stores from which a topic or a queue may be restored. "
                    "They are read with the other object_store settings."},
    {.key = "security.allow_plaintext_passwords",
     .type = SettingType::kFlag,
     .initial = "false",
     .description = "Accepts passwords without TLS from other machines, over AMQP, HTTP and "
                    "Kafka's PLAIN. Anyone who can read the network then learns them."},
    {.key = "security.authentication",
     .type = SettingType::kChoice,
     .initial = "off",
     .choices = "off|optional|required",
     .description = "With required, every client must log in. With optional, a client may. With "
                    "off, credentials are ignored until the first super user makes it optional. "
                    "Once there is one, a client without a login has only the ACLs of ANONYMOUS."},
    {.key = "transactions.id_expiration",
     .type = SettingType::kDuration,
     .initial = "168h",
     .min = kSecond,
     .max = 3650 * 24 * 3600 * kSecond,
     .description =
         "A transactional id is forgotten after this time without a transaction. An application "
         "that repeats its last commit after a restore, as Flink does, must return within it."},
});

}  // namespace

std::span<const Setting> SettingsOfCluster() { return kSettingsOfCluster; }

}  // namespace varve::server
