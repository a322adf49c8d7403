// Admin: topics, offsets and what the cluster can do.
#ifndef VARVE_ADMIN_H_
#define VARVE_ADMIN_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "varve/api.h"
#include "varve/callbacks.h"
#include "varve/client.h"
#include "varve/cluster_status.h"
#include "varve/group.h"
#include "varve/reader.h"
#include "varve/status.h"
#include "varve/transaction_status.h"

namespace varve {
inline namespace v0 {

struct TopicSettings {
  uint32_t max_batch_bytes = 0;  // 0: the default, 1,048,588
  uint64_t segment_bytes = 0;    // 0: the default, 128 MiB
};

// A setting by name, such as retention.ms; values are integers, -1 is "no limit".
struct TopicSetting {
  std::string name;
  std::string value;
  bool is_default = false;  // of a description: the topic does not set it
};

// A setting of a group of Kafka clients, such as share.auto.offset.reset.
using GroupSetting = TopicSetting;

struct NewTopic {
  std::string name;
  uint32_t partitions = 1;
  uint32_t replication_factor = 0;  // 0: the cluster's default
  TopicSettings settings = {};
  bool validate_only = false;
  std::vector<TopicSetting> named_settings = {};  // after `settings`
};

struct PartitionDescription {
  uint32_t partition = 0;
  uint64_t group_id = 0;
  uint32_t leader_node = 0;  // 0: none known
  uint32_t leader_epoch = 0;
  std::vector<uint32_t> replica_nodes;
  int64_t log_start = 0;
  int64_t high_watermark = 0;
  uint64_t size_bytes = 0;
};

struct TopicDescription {
  std::string name;
  std::string id;  // 32 hexadecimal digits
  uint32_t replication_factor = 0;
  TopicSettings settings;
  int64_t created_ms = 0;
  uint32_t partition_count = 0;
  std::string state;  // "creating" or "ready"
  std::vector<PartitionDescription> partitions;
  std::vector<TopicSetting> named_settings;  // all there are, in order of name
};

struct OffsetQuery {
  TopicPartition partition;
  StartPosition position;  // any but an offset
};

struct OffsetAnswer {
  TopicPartition partition;
  int64_t offset = -1;
  int64_t append_time_ms = -1;  // of the record found; -1: none
  Status status;                // of this partition alone
  uint32_t leader_epoch = 0;
  std::string topic_id = {};
  int64_t timestamp_ms = -1;  // of the record that StartPosition::Time has found; -1: none

  // What to store, in order to start a reader there later.
  [[nodiscard]] LogPosition position() const { return {offset, leader_epoch, topic_id}; }
};

// What a partition remembers of an idempotent producer.
struct ProducerDescription {
  struct Batch {
    int32_t first_sequence = 0;
    int32_t last_sequence = 0;
    int64_t base_offset = 0;
    int64_t append_time_ms = 0;
  };
  bool known = false;  // false: it has appended nothing, or nothing for long
  uint32_t producer_epoch = 0;
  std::vector<Batch> batches;  // the newest five, ascending; all are durable
};

struct BrokerDescription {
  uint32_t node = 0;
  std::string address;
  bool leaving = false;           // its replicas move to other brokers
  uint32_t replacement_node = 0;  // of a leaving one: who takes them; 0: whoever has room
  uint64_t replicas = 0;          // of a leaving one: partitions that may still have one there
};

struct ClusterDescription {
  std::string cluster_id;  // 32 hexadecimal digits
  uint32_t controller_node = 0;
  uint32_t answering_node = 0;
  std::vector<BrokerDescription> brokers;
};

struct Features {
  std::string version;
  std::vector<std::string> features;
  uint32_t max_request_bytes = 0;
  uint32_t max_batch_bytes = 0;
};

// Thread-safe. Each call blocks for at most ClientOptions::request_timeout, never in a callback of
// its Client: there it is INVALID_REQUEST, and the form with Async is to be used. Requests that
// only read are retried while no broker answers; those that change something are not, so that an
// error says what its outcome() says.
class VARVE_API Admin {
 public:
  explicit Admin(const Client& client);

  // An Admin whose AlterTopic, SetReplication, AddPartitions, DeleteTopic, DeleteRecords and
  // DeleteAllRecords fail with UNKNOWN_TOPIC if the topic has been deleted and created again since
  // it was described. INVALID_REQUEST unless `id` is a TopicDescription::id.
  [[nodiscard]] Result<Admin> BoundToTopic(std::string_view id) const;

  // Returns when the topic is known to the answering broker. TOPIC_EXISTS, INVALID_TOPIC_NAME, ...
  Result<TopicDescription> CreateTopic(const NewTopic& topic);
  Result<TopicDescription> GetTopic(std::string_view name);
  // All topics in order of name; their partitions only if asked for.
  Result<std::vector<TopicDescription>> ListTopics(bool with_partitions = false);
  Status DeleteTopic(std::string_view name);
  // Answers the topic as it is then. INVALID_CONFIG names the setting.
  Result<TopicDescription> AlterTopic(std::string_view name, const std::vector<TopicSetting>& set,
                                      const std::vector<std::string>& unset,
                                      bool validate_only = false);
  // More, or fewer, replicas of each partition; answers at once, the replicas move then.
  // INVALID_REPLICATION when there are not so many live brokers.
  Result<TopicDescription> SetReplication(std::string_view name, uint32_t replication_factor);
  // Has every broker compact its replicas of the topic now, though that may not be worth it yet;
  // answers at once, varve_compaction_* of their metrics show how far it is. INVALID_CONFIG unless
  // its cleanup.policy says compact.
  Result<CompactionSurvey> CompactTopic(std::string_view name);
  // The topic has `partitions` in all then. INVALID_PARTITIONS unless that is more than now.
  Result<TopicDescription> AddPartitions(std::string_view name, uint32_t partitions,
                                         bool validate_only = false);
  // Where the replicas of a partition are to be, the preferred leader first; answers at once.
  // INVALID_REPLICATION, UNKNOWN_BROKER.
  Status MovePartition(const TopicPartition& partition, const std::vector<uint32_t>& nodes);
  // Lets a partition with the condition "replicas_lost" continue from a remaining replica, or
  // empty. Records that only the lost replicas held are gone. INVALID_REQUEST for any other
  // partition.
  Status RecoverPartition(const TopicPartition& partition);
  // Hands leadership to the replica on the node, which has to keep up (else OVERLOADED).
  Status TransferLeader(const TopicPartition& partition, uint32_t node);
  // Moves all replicas of the broker to others (0: to whoever has the fewest) and takes it out of
  // the cluster then; answers at once, GetCluster shows how far it is. INVALID_REPLICATION when too
  // few brokers would stay.
  Status RemoveBroker(uint32_t node, uint32_t replacement_node = 0);
  // The broker is to stay after all.
  Status KeepBroker(uint32_t node);
  // Deletes the records below `before`, and returns the new log start. OFFSET_OUT_OF_RANGE if that
  // is negative or beyond the end. The call waits for an election or a broker's restart within the
  // request timeout, but never repeats a request that may have taken effect.
  Result<int64_t> DeleteRecords(const TopicPartition& partition, int64_t before);
  // The same for all committed records.
  Result<int64_t> DeleteAllRecords(const TopicPartition& partition);
  // Ends the pause of deletion by age in the whole cluster. Returns why it was paused; empty when
  // it was not.
  Result<std::string> ConfirmClock();
  // The same, and the jumps of the clock so far count as age, so that overdue data is deleted.
  Result<std::string> CountClockJumpsAsAge();
  // One answer for each query, in order. The end is that for readers of this isolation.
  Result<std::vector<OffsetAnswer>> ListOffsets(
      const std::vector<OffsetQuery>& queries, ReadIsolation isolation = ReadIsolation::kCommitted);
  // Resolves an unknown outcome: the status of a failed delivery names producer_id, first_sequence
  // and last_sequence (Status::Detail). A batch that is not there may still arrive.
  Result<ProducerDescription> DescribeProducer(const TopicPartition& partition,
                                               int64_t producer_id);
  Result<Features> GetFeatures();
  Result<ClusterDescription> GetCluster();

  // The next three ask every broker of the cluster at once and merge what each says of itself; one
  // that does not answer within 3 s is shown as such, and is no error unless none answers.
  Result<ClusterHealth> DescribeHealth();
  // Of one topic, or of all for "". Partitions none of whose replicas answered are missing.
  Result<PartitionSurvey> DescribePartitions(const std::string& topic);
  // The group that keeps the cluster's metadata.
  Result<PartitionReport> DescribeMetadata();

  // Consumer groups and Kafka's share groups. Each broker knows those that it coordinates.
  Result<GroupSurvey> ListGroups();
  // UNKNOWN_GROUP, as the next two. These also answer GROUP_NOT_EMPTY while it has members.
  Result<GroupDescription> DescribeGroup(std::string_view group);
  // With its committed offsets.
  Status DeleteGroup(std::string_view group);
  // One result for each partition, in order; `dry_run`: what would be.
  Result<std::vector<OffsetResetResult>> ResetOffsets(std::string_view group,
                                                      const std::vector<OffsetReset>& resets,
                                                      bool dry_run = false);
  // Like ResetOffsets, but creates a consumer group that does not exist, so that its first member
  // starts at these offsets.
  Result<std::vector<OffsetResetResult>> CreateOrResetOffsets(
      std::string_view group, const std::vector<OffsetReset>& resets, bool dry_run = false);
  // Gives a topic up, so that its records are no lag of the group. Returns the number of partitions
  // in which the group had a position. GROUP_SUBSCRIBED_TO_TOPIC while a member subscribes to it.
  Result<uint32_t> DeleteGroupOffsets(std::string_view group, std::string_view topic,
                                      bool dry_run = false);
  // All settings in order of name. The group need not exist.
  Result<std::vector<GroupSetting>> GetGroupConfig(std::string_view group);
  // Returns the settings with the change applied. INVALID_CONFIG names the setting.
  Result<std::vector<GroupSetting>> AlterGroupConfig(std::string_view group,
                                                     const std::vector<GroupSetting>& set,
                                                     const std::vector<std::string>& unset,
                                                     bool validate_only = false);

  // Transactions of all producers, those that are not in one at present included. Each broker knows
  // the transactional ids that it coordinates.
  Result<TransactionSurvey> ListTransactions();
  // UNKNOWN_TRANSACTION when nobody uses the id.
  Result<TransactionDescription> DescribeTransaction(std::string_view transactional_id);
  // Of a producer that left one open; it hears of it with TRANSACTION_ABORTED. UNKNOWN_TRANSACTION
  // when none is.
  Status AbortTransaction(std::string_view transactional_id);

  // The callback forms. They return at once, and may be called from anywhere, callbacks included.
  // `done` may be empty. It gets what the call above would return, once and within the same time,
  // on the client's thread, and must not block. The Admin may be gone by then. Pass a callback that
  // can only be moved through ShareCallback. These calls have no overloads, because programs pass
  // their addresses to templates that make futures of them.
  //
  // When the last copy of the Client and of all that was made from it goes before the answer comes,
  // `done` gets CANCELLED, or for a change OUTCOME_UNKNOWN: on the thread that lets the last one
  // go, before its destructor returns; or on another one, soon after, if that happens in a
  // callback.
  template <class T>
  using Callback = std::function<void(Result<T>)>;
  using StatusCallback = std::function<void(const Status&)>;

  void CreateTopicAsync(const NewTopic& topic, Callback<TopicDescription> done);
  void GetTopicAsync(std::string_view name, Callback<TopicDescription> done);
  void ListTopicsAsync(bool with_partitions, Callback<std::vector<TopicDescription>> done);
  void DeleteTopicAsync(std::string_view name, StatusCallback done);
  void AlterTopicAsync(std::string_view name, const std::vector<TopicSetting>& set,
                       const std::vector<std::string>& unset, bool validate_only,
                       Callback<TopicDescription> done);
  void SetReplicationAsync(std::string_view name, uint32_t replication_factor,
                           Callback<TopicDescription> done);
  void CompactTopicAsync(std::string_view name, Callback<CompactionSurvey> done);
  void AddPartitionsAsync(std::string_view name, uint32_t partitions, bool validate_only,
                          Callback<TopicDescription> done);
  void MovePartitionAsync(const TopicPartition& partition, const std::vector<uint32_t>& nodes,
                          StatusCallback done);
  void RecoverPartitionAsync(const TopicPartition& partition, StatusCallback done);
  void TransferLeaderAsync(const TopicPartition& partition, uint32_t node, StatusCallback done);
  void RemoveBrokerAsync(uint32_t node, uint32_t replacement_node, StatusCallback done);
  void KeepBrokerAsync(uint32_t node, StatusCallback done);
  void DeleteRecordsAsync(const TopicPartition& partition, int64_t before, Callback<int64_t> done);
  void DeleteAllRecordsAsync(const TopicPartition& partition, Callback<int64_t> done);
  void ConfirmClockAsync(Callback<std::string> done);
  void CountClockJumpsAsAgeAsync(Callback<std::string> done);
  void ListOffsetsAsync(const std::vector<OffsetQuery>& queries,
                        Callback<std::vector<OffsetAnswer>> done,
                        ReadIsolation isolation = ReadIsolation::kCommitted);
  void DescribeProducerAsync(const TopicPartition& partition, int64_t producer_id,
                             Callback<ProducerDescription> done);
  void GetFeaturesAsync(Callback<Features> done);
  void GetClusterAsync(Callback<ClusterDescription> done);
  void DescribeHealthAsync(Callback<ClusterHealth> done);
  void DescribePartitionsAsync(const std::string& topic, Callback<PartitionSurvey> done);
  void DescribeMetadataAsync(Callback<PartitionReport> done);
  void ListGroupsAsync(Callback<GroupSurvey> done);
  void DescribeGroupAsync(std::string_view group, Callback<GroupDescription> done);
  void DeleteGroupAsync(std::string_view group, StatusCallback done);
  void ResetOffsetsAsync(std::string_view group, const std::vector<OffsetReset>& resets,
                         bool dry_run, Callback<std::vector<OffsetResetResult>> done);
  void CreateOrResetOffsetsAsync(std::string_view group, const std::vector<OffsetReset>& resets,
                                 bool dry_run, Callback<std::vector<OffsetResetResult>> done);
  void DeleteGroupOffsetsAsync(std::string_view group, std::string_view topic, bool dry_run,
                               Callback<uint32_t> done);
  void GetGroupConfigAsync(std::string_view group, Callback<std::vector<GroupSetting>> done);
  void AlterGroupConfigAsync(std::string_view group, const std::vector<GroupSetting>& set,
                             const std::vector<std::string>& unset, bool validate_only,
                             Callback<std::vector<GroupSetting>> done);
  void ListTransactionsAsync(Callback<TransactionSurvey> done);
  void DescribeTransactionAsync(std::string_view transactional_id,
                                Callback<TransactionDescription> done);
  void AbortTransactionAsync(std::string_view transactional_id, StatusCallback done);

 private:
  std::shared_ptr<client::ClientCore> core_;
  std::string topic_id_;  // 16 bytes; empty: any topic of the given name
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_ADMIN_H_
