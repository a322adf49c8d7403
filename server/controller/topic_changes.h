// TopicChanges: creates, alters and deletes topics, and knows which changes are in flight.
#ifndef VARVE_SERVER_CONTROLLER_TOPIC_CHANGES_H_
#define VARVE_SERVER_CONTROLLER_TOPIC_CHANGES_H_

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/env/lifetime.h"
#include "server/api/controller_call.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/internal_topics.h"
#include "server/controller/broker_membership.h"
#include "server/controller/deleted_topics.h"
#include "server/controller/metadata_writer.h"

namespace varve::server {

// A topic has one change in flight at a time, because each begins from the result of the last. The
// requests are described in topic.proto, or at the methods of Controller that have the same names.
class TopicChanges {
 public:
  using Done = MetadataWriter::Done;
  using TopicDone = absl::AnyInvocable<void(absl::StatusOr<TopicRef>)>;
  // Opens this broker's replicas of the topic, and answers when they serve.
  using Place = std::function<void(const TopicRef&, Done)>;

  TopicChanges(const ControllerParts& parts, MetadataWriter& writer,
               const BrokerMembership& brokers, Place place)
      : parts_(parts), writer_(writer), brokers_(brokers), place_(std::move(place)) {}

  // Call whenever this broker becomes the controller.
  void Begin();
  // Call with each entry before it is applied.
  void NoticeDeletions(const Entry& entry);
  // Call with each applied entry.
  void Notice(const MetadataChanges& changes);
  // Call after entries were applied.
  void ResolveDeletes();
  // Call when this broker has opened its replicas of a new or changed topic, or failed to.
  void OnPlaced(const TopicRef& topic, const absl::Status& status);
  // Internal topics have three replicas, or as many as there are brokers.
  // Other topics grow to their final replication factor.
  void ReviewReplication();
  // Fails the pending requests with `why`.
  void Stop(const absl::Status& why);

  // `mirror` is null unless a mirror creates the topic.
  void CreateTopic(ControllerCall call, std::shared_ptr<const varve::state::v1::TopicMirror> mirror,
                   TopicDone done);
  void OpenInternalTopic(const InternalTopic& internal, TopicDone done);
  void ReserveGroups(const TopicEntry& topic, Reply<GroupId> reply);
  void AdoptTopic(const TopicEntry& topic, TopicDone done);
  void AlterTopic(const ControllerCall& call, TopicDone done);
  void AddPartitions(const ControllerCall& call, bool by_mirror, TopicDone done);
  void DeleteTopic(v1::DeleteTopicRequest request, Done done);

  // The topic of that name, if it may be changed now. An empty id matches any. UNKNOWN_TOPIC,
  // OVERLOADED.
  [[nodiscard]] absl::StatusOr<TopicRef> FindToChange(const std::string& name,
                                                      std::string_view id = {}) const;
  // The changes that move an existing partition. UNKNOWN_BROKER, INVALID_REPLICATION.
  [[nodiscard]] absl::StatusOr<std::vector<EntityChange>> PlanMove(
      TopicEntry topic, const ControllerCall& call) const;
  // Proposes changes of these topics, which are busy until `done` runs.
  void ProposeChanges(const std::vector<TopicId>& topics, const std::vector<EntityChange>& changes,
                      Done done);
  [[nodiscard]] absl::Status CheckTiering(const TopicConfig& before,
                                          const TopicConfig& config) const;

  // Whether nobody may write about the topic's partitions now.
  [[nodiscard]] bool IsBusy(TopicId topic) const;
  [[nodiscard]] bool IsDeleting(TopicId topic) const { return deleting_.contains(topic); }
  [[nodiscard]] bool creates_any() const { return !creating_.empty(); }
  [[nodiscard]] bool alters_any() const { return !altering_.empty(); }

 private:
  // How many times an answer waits for the topic's leaders.
  static constexpr int kLedAttempts = 1'000;

  static absl::Status MarkedBusy(absl::Status status);
  // Requires that this controller decides, and that the topic is not an internal one.
  [[nodiscard]] absl::Status CheckUserTopic(std::string_view name) const;
  [[nodiscard]] absl::Status CheckSettings(const TopicConfig& config) const;
  void ProposeAlteration(TopicId id, const std::vector<EntityChange>& changes,
                         std::vector<Event> events, TopicDone done);
  [[nodiscard]] std::vector<EntityChange> DeletionOf(const TopicEntry& topic) const;
  void AnswerWhenLed(TopicRef topic, Index decided, size_t led, int attempts, TopicDone done);

  // topic_changes_creation.cc
  // Those under way included.
  [[nodiscard]] uint64_t PartitionsInAll() const;
  // Returns the topic that the request asks for, without id and partitions, and fills in the
  // request's defaults. Its settings apply on top of `config`.
  absl::StatusOr<TopicEntry> CheckCreate(ControllerCall* call, TopicConfig config) const;
  void ProposeTopic(TopicEntry topic, uint32_t partitions,
                    const std::vector<std::vector<NodeId>>& assignments, TopicDone done);
  void ProposeCreation(const TopicEntry& topic, const char* reason,
                       const std::vector<EntityChange>& changes, TopicDone done);
  [[nodiscard]] absl::Status CheckNewTopic(const TopicEntry& topic) const;
  // The brokers for a topic's new partitions, those with the fewest replicas first.
  std::vector<BrokerInfo> BrokersByLoad(const TopicEntry& topic);
  // Appends partitions to the topic until it has so many, and the changes that record them.
  void AddNewPartitions(size_t count, const std::vector<std::vector<NodeId>>& assignments,
                        WallTime now, TopicEntry* topic, std::vector<EntityChange>* changes);

  // topic_changes_replication.cc
  void SetReplication(const TopicRef& topic, uint32_t replicas);
  // Records that a request has named the topic's replication factor.
  void ChooseReplication(uint32_t replicas, TopicEntry* topic) const;
  void ForgetForcedReplication();
  absl::Status CheckAssignments(const std::vector<std::vector<NodeId>>& assignments,
                                size_t replicas) const;
  // Changes the topic's replicas to so many on each partition, in the topic and in `changes`.
  absl::Status ChangeReplication(uint32_t replicas, TopicEntry* topic,
                                 std::vector<EntityChange>* changes);

  const ControllerParts parts_;
  MetadataWriter& writer_;
  const BrokerMembership& brokers_;
  const Place place_;
  MonoTime next_replication_review_;
  bool replication_pending_ = true;  // false: no topic can grow until a topic or a broker changes
  std::map<std::string, uint32_t> creating_;  // names under way, with their partitions
  // The load of new partitions that may not be in the catalogue yet, by the first one's group.
  std::map<GroupId, std::map<NodeId, NodeLoad>> proposed_loads_;
  std::map<TopicId, TopicDone> creates_;
  std::map<std::string_view, std::vector<TopicDone>> opening_;  // internal ones
  std::multimap<TopicId, Done> deletes_;
  std::set<TopicId> altering_;
  std::set<TopicId> deleting_;  // nothing may be written about these any more
  DeletedTopics deleted_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_TOPIC_CHANGES_H_
