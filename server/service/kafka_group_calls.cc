#include "server/service/kafka_group_calls.h"

#include <algorithm>
#include <initializer_list>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/new_history.h"
#include "server/groups/classic_protocol.h"
#include "server/groups/consumer_protocol.h"
#include "server/groups/group_limits.h"
#include "server/groups/group_state.h"
#include "server/service/delegation.h"
#include "server/service/group_reset_events.h"
#include "server/service/local_group_service.h"
#include "server/service/visibility.h"

namespace varve::server {

// What admission needs to know of a request.
struct KafkaGroupCall {
  Rpc rpc;
  std::string group;
  size_t bytes = 0;         // of memory that the request holds
  absl::Status valid = {};  // if not OK, the request is refused with it
  std::string transactional_id = {};
  std::vector<std::string> required_features = {};
  std::set<std::string> topics = {};
  bool routine_change = false;  // as IsRoutineChange
  bool deletes_offsets = false;
};

static bool IsRoutineChange(const KafkaGroupCall& call) { return call.routine_change; }

static std::string ChangeDetails(const KafkaGroupCall& call) {
  return call.deletes_offsets ? ", delete offsets" : "";
}

// A request that is about to be refused holds nothing, and gets its own error instead of the
// gate's.
static RequestScope ScopeOf(const KafkaGroupCall& call) {
  RequestScope scope;
  if (!call.valid.ok()) return scope;
  scope.AddGroup(call.group).AddTransactionalId(call.transactional_id);
  for (const std::string& topic : call.topics)
    if (CheckTopicName(topic).ok()) scope.AddTopic(topic);  // No topic has any other name.
  scope.bytes = call.bytes;
  static constexpr Rights kToDeleteOffsets = {.topic = Operation::kRead,
                                              .group = Operation::kDelete};
  if (call.deletes_offsets) scope.rights = &kToDeleteOffsets;
  return scope;
}

namespace {

template <class T>
using CoordinatorAnswer = GroupCoordinator::Answer<T>;

// These strings are shown to gRPC clients, and some are stored in protobuf string fields.
absl::Status CheckKafkaText(std::initializer_list<std::string_view> texts) {
  if (std::all_of(texts.begin(), texts.end(), [](auto text) { return IsUtf8(text); }))
    return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "an id or a name in the request is not UTF-8");
}

absl::Status CheckKafkaItems(size_t items) {
  return items <= limits::kMaxPartitionsPerBroker
             ? absl::OkStatus()
             : MakeError(Reason::REQUEST_TOO_LARGE, "the request has ", items, " items, more than ",
                         limits::kMaxPartitionsPerBroker);
}

size_t CountPartitions(const std::vector<TopicPartitions>& topics) {
  size_t count = 0;
  for (const TopicPartitions& topic : topics) count += topic.partitions.size();
  return count;
}

template <class T>
ClassicWaiters::Answer AsClassicAnswer(CoordinatorAnswer<T> answer) {
  return [answer = std::move(answer)](absl::StatusOr<ClassicReply> got) mutable {
    if (!got.ok()) return answer(got.status());
    answer(std::get<T>(*std::move(got)));
  };
}

// Kafka reports a name that no topic can have as an unknown topic.
absl::StatusOr<TopicPartition> FindKafkaPartition(const Catalogue& catalogue,
                                                  const std::string& name, PartitionId partition) {
  const TopicRef topic = IsInternalTopic(name) ? nullptr : catalogue.Find(name);
  if (!topic) return MakeError(Reason::UNKNOWN_TOPIC, "the topic does not exist");
  VARVE_RETURN_IF_ERROR(CheckPartition(*topic, partition));
  return TopicPartition{topic->id, partition};
}

absl::Status CheckKafkaMetadata(const std::string& metadata) {
  if (metadata.size() <= kMaxOffsetMetadataBytes) return CheckKafkaText({metadata});
  return MakeError(Reason::OFFSET_METADATA_TOO_LARGE, "the metadata of an offset may have ",
                   kMaxOffsetMetadataBytes, " bytes, not ", metadata.size());
}

// The topics are looked up on the shard: then the catalogue knows all that the core does.
absl::StatusOr<CommitOffsetsReply> CommitForKafka(const Catalogue& catalogue, GroupCore& core,
                                                  const GroupTimes& times,
                                                  KafkaCommitRequest request, ResetEvents* resets) {
  KafkaCommit commit{std::move(request.group),       std::move(request.id), request.generation, {},
                     std::move(request.transaction), request.copied};
  CommitOffsetsReply reply;
  for (CommitOffsetsRequest::Item& item : request.offsets) {
    const auto partition = FindKafkaPartition(catalogue, item.topic, item.partition);
    absl::Status status = partition.ok() ? CheckKafkaMetadata(item.metadata) : partition.status();
    if (status.ok())
      commit.offsets.push_back(
          {*partition, item.offset, std::move(item.metadata), item.leader_epoch});
    reply.results.push_back({std::move(item.topic), item.partition, std::move(status)});
  }
  if (resets != nullptr) resets->WatchCommit(core, commit.offsets);
  absl::Status status = core.CommitKafka(times, commit);
  if (resets != nullptr) resets->Compare(core);
  if (status.ok()) return reply;
  if (commit.offsets.size() == reply.results.size() || ReasonOf(status) == Reason::STARTING)
    return status;
  // Kafka reports an unknown partition even if the group refuses the commit.
  for (auto& result : reply.results) {
    const Reason own = ReasonOf(result.status);
    if (own != Reason::UNKNOWN_TOPIC && own != Reason::UNKNOWN_PARTITION) result.status = status;
  }
  return reply;
}

void FillKafkaOffset(const Group& group, bool require_stable, FetchedOffset* out) {
  const TopicPartition partition{out->id, out->partition};
  const auto pending = group.pending.find(partition);
  if (require_stable && pending != group.pending.end()) {
    out->status = GroupCore::Undecided(pending->second);
  } else if (const auto at = group.offsets.find(partition); at != group.offsets.end()) {
    out->committed = at->second;
  }
}

absl::StatusOr<FetchOffsetsReply> FetchForKafka(const Catalogue& catalogue, GroupCore& core,
                                                const KafkaFetchOffsetsRequest& request) {
  FetchOffsetsReply reply;
  const Group* group = core.Find(request.group);
  if (group != nullptr) VARVE_RETURN_IF_ERROR(core.CheckOffsetsReadable(*group));
  if (request.topics) {
    std::set<std::pair<std::string_view, PartitionId>> seen;  // a repetition is answered once
    for (const TopicPartitions& asked : *request.topics) {
      const TopicRef topic = catalogue.Find(asked.topic);
      for (const PartitionId partition : asked.partitions)
        if (seen.emplace(asked.topic, partition).second)
          reply.offsets.push_back({asked.topic, topic ? topic->id : TopicId{}, partition, {}, {}});
    }
  } else if (group != nullptr) {
    for (const auto& [partition, offset] : group->offsets)
      if (const TopicRef topic = catalogue.FindById(partition.topic))
        reply.offsets.push_back({topic->name, topic->id, partition.partition, {}, {}});
  }
  if (group == nullptr) return reply;
  for (FetchedOffset& one : reply.offsets) {
    FillKafkaOffset(*group, request.require_stable, &one);
    if (one.committed && one.committed->history.check != OffsetCheck::kNone)
      return UncheckedOffset(Reason::LEADER_UNKNOWN, one);
  }
  return reply;
}

// An offset from a partition's former history may lie among its new records, and librdkafka does
// not compare a committed leader epoch with the log. So no offset is reported beyond its epoch.
void AnswerWithinEpochs(const LocalGroupServiceParts& parts, FetchOffsetsReply fetched,
                        CoordinatorAnswer<FetchOffsetsReply> answer) {
  constexpr Nanos kEpochLookUpTimeout = 2 * kSecond;
  std::vector<LookUpItem> items;
  std::vector<size_t> places;
  for (size_t i = 0; i < fetched.offsets.size(); ++i) {
    const FetchedOffset& one = fetched.offsets[i];
    if (!one.committed || one.committed->leader_epoch == 0) continue;
    const TopicRef topic = parts.catalogue.FindById(one.id);
    if (!topic || !CheckPartition(*topic, one.partition).ok()) continue;
    const PartitionPlacement& placement = topic->partitions[one.partition.value()];
    const Term epoch(one.committed->leader_epoch);
    if (epoch >= LeastTermOf(*topic, placement)) continue;
    items.push_back({placement.group, one.committed->offset, epoch});
    places.push_back(i);
  }
  if (items.empty()) return answer(std::move(fetched));
  auto finish = [places = std::move(places), fetched = std::move(fetched),
                 answer = std::move(answer)](const std::vector<LookUpResult>& results) mutable {
    for (size_t k = 0; k < places.size(); ++k) {
      if (!results[k].status.ok())
        return answer(
            MakeError(Reason::LEADER_UNKNOWN,
                      "a committed offset cannot be checked yet: ", MessageOf(results[k].status)));
      fetched.offsets[places[k]].committed->offset = results[k].offset;
    }
    answer(std::move(fetched));
  };
  parts.lookup.Find(items, kEpochLookUpTimeout, std::move(finish));
}

absl::StatusOr<CommitOffsetsReply> DeleteForKafka(const Catalogue& catalogue, GroupCore& core,
                                                  const DeleteOffsetsRequest& request,
                                                  ResetEvents& resets) {
  CommitOffsetsReply reply;
  std::vector<TopicPartition> partitions;
  std::vector<size_t> places;  // of the partitions in the reply
  for (const TopicPartitions& topic : request.topics) {
    for (const PartitionId number : topic.partitions) {
      const auto partition = FindKafkaPartition(catalogue, topic.topic, number);
      if (partition.ok()) {
        partitions.push_back(*partition);
        resets.Watch(core, *partition);
        places.push_back(reply.results.size());
      }
      reply.results.push_back({topic.topic, number, partition.status()});
    }
  }
  VARVE_ASSIGN_OR_RETURN(auto results, core.DeleteOffsets(request.group, partitions));
  resets.Compare(core);
  for (size_t i = 0; i < results.size(); ++i)
    reply.results[places[i]].status = std::move(results[i]);
  return reply;
}

}  // namespace

absl::Status CheckKafkaGroupName(const std::string& name) {
  if (!name.empty() && name.size() <= kMaxGroupNameBytes && IsUtf8(name)) return absl::OkStatus();
  return MakeError(Reason::INVALID_GROUP_NAME, "the name of a group must be 1 to ",
                   kMaxGroupNameBytes, " bytes of UTF-8");
}

template <class T, class Use>
void KafkaGroupCalls::Route(const RequestContext& context, KafkaGroupCall call, Reply<T> reply,
                            Use use) {
  if (absl::Status named = CheckKafkaGroupName(call.group); !named.ok()) call.valid = named;
  auto pending = Admission{parts_.gate, parts_.metrics, parts_.clock, parts_.host.requests()}.Admit(
      context, call.rpc, call, std::move(reply));
  if (!pending) return;
  if (!call.valid.ok()) return pending->AnswerLater(call.valid);
  route_.With(std::move(call.group), std::move(pending),
              [use = std::move(use)](GroupCoordinator& coordinator, PendingRef<T> answer) mutable {
                use(coordinator, CoordinatorAnswer<T>(AnswerWith(answer)));
              });
}

// --- Members. For the gate and the metrics, a join or a sync is a heartbeat, as in native groups.

void KafkaGroupCalls::Join(RequestContext context, ClassicJoinRequest request,
                           Reply<ClassicJoinReply> reply) {
  request.client_id = context.client_id;
  const size_t bytes = NamedClassicMemberBytes(request);
  KafkaGroupCall call{Rpc::kHeartbeat, request.group, bytes, CheckClassicJoin(request)};
  call.valid.Update(CheckKafkaText({request.id.instance, request.protocol_type}));
  for (const ClassicProtocol& one : request.protocols)
    call.valid.Update(CheckKafkaText({one.name}));
  Route(context, std::move(call), std::move(reply),
        [bytes, request = std::move(request)](GroupCoordinator& coordinator, auto answer) mutable {
          coordinator.AwaitClassic(
              bytes,
              [&coordinator, request = std::move(request)](GroupCore& core, const GroupTimes& times,
                                                           ClassicTicket ticket) {
                return core.JoinClassic(
                    times, request, NewClassicMemberId(request, coordinator.NewMemberId()), ticket);
              },
              AsClassicAnswer<ClassicJoinReply>(std::move(answer)));
        });
}

void KafkaGroupCalls::Sync(RequestContext context, ClassicSyncRequest request,
                           Reply<ClassicSyncReply> reply) {
  size_t bytes = 0;
  for (const auto& one : request.assignments) bytes += one.member.size() + one.assignment.size();
  KafkaGroupCall call{Rpc::kHeartbeat, request.group, bytes,
                      CheckKafkaItems(request.assignments.size())};
  Route(context, std::move(call), std::move(reply),
        [bytes, request = std::move(request)](GroupCoordinator& coordinator, auto answer) mutable {
          coordinator.AwaitClassic(
              bytes,
              [request = std::move(request)](GroupCore& core, const GroupTimes& times,
                                             ClassicTicket ticket) {
                return HandleClassicSync(core, times.now, request, ticket);
              },
              AsClassicAnswer<ClassicSyncReply>(std::move(answer)));
        });
}

void KafkaGroupCalls::Heartbeat(RequestContext context, ClassicHeartbeatRequest request,
                                Reply<ClassicHeartbeatReply> reply) {
  KafkaGroupCall call{Rpc::kHeartbeat, request.group};
  auto decide = [request = std::move(request)](
                    GroupCore& core,
                    const GroupTimes& times) -> absl::StatusOr<ClassicHeartbeatReply> {
    VARVE_RETURN_IF_ERROR(HandleClassicBeat(core, times.now, request));
    return ClassicHeartbeatReply{};
  };
  Route(context, std::move(call), std::move(reply),
        [decide = std::move(decide)](GroupCoordinator& coordinator, auto answer) mutable {
          coordinator.Ask<ClassicHeartbeatReply>(0, std::move(decide), std::move(answer));
        });
}

void KafkaGroupCalls::Leave(RequestContext context, ClassicLeaveRequest request,
                            Reply<ClassicLeaveReply> reply) {
  KafkaGroupCall call{Rpc::kLeaveGroup, request.group, 0, CheckKafkaItems(request.members.size())};
  call.routine_change = true;
  auto decide = [request = std::move(request)](GroupCore& core, const GroupTimes& times) {
    return HandleClassicLeave(core, times.now, request);
  };
  Route(context, std::move(call), std::move(reply),
        [decide = std::move(decide)](GroupCoordinator& coordinator, auto answer) mutable {
          coordinator.AskClassic<ClassicLeaveReply>(0, std::move(decide), std::move(answer));
        });
}

void KafkaGroupCalls::ConsumerHeartbeat(RequestContext context, ConsumerHeartbeatRequest request,
                                        Reply<ConsumerHeartbeatReply> reply) {
  request.client_id = context.client_id;
  request.user = DelegatingUser(parts_.gate, context.identity);
  const std::string pattern = request.pattern.value_or("");
  KafkaGroupCall call{Rpc::kHeartbeat, request.group, ClassicMemberBytes({}) + pattern.size(),
                      CheckKafkaText({request.id.member, request.id.instance, pattern})};
  for (const std::string& topic : request.topics.value_or(std::set<std::string>{})) {
    call.bytes += topic.size();
    call.valid.Update(CheckKafkaText({topic}));
    call.topics.insert(topic);
  }
  // A pattern may match topics that the member must not learn of.
  reply = Filtered(parts_.gate, context, std::move(reply),
                   [this](const Visibility& visible, ConsumerHeartbeatReply* answer) {
                     if (!answer->assignment) return;
                     std::erase_if(*answer->assignment, [&](const TopicPartition& partition) {
                       const TopicRef known = parts_.catalogue.FindById(partition.topic);
                       return known && !visible.Topic(known->name);
                     });
                   });
  call.bytes +=
      request.client_id.size() + request.id.instance.size() + request.rack.value_or("").size();
  const size_t bytes = call.bytes + (request.epoch == 0 ? kJoinWeightBytes : 0);
  Route(
      context, std::move(call), std::move(reply),
      [bytes, request = std::move(request)](GroupCoordinator& coordinator, auto answer) mutable {
        coordinator.AskClassic<ConsumerHeartbeatReply>(
            bytes,
            [&coordinator, request = std::move(request)](GroupCore& core, const GroupTimes& times) {
              return HandleConsumerHeartbeat(core, times, request, coordinator.NewMemberId());
            },
            std::move(answer));
      });
}

// --- Offsets

void KafkaGroupCalls::CommitOffsets(RequestContext context, KafkaCommitRequest request,
                                    Reply<CommitOffsetsReply> reply) {
  std::optional<OffsetTransaction> transaction = request.transaction;
  const std::string_view id = transaction ? std::string_view(transaction->id) : "";
  size_t bytes = 0;
  for (const auto& item : request.offsets)
    bytes += kOffsetBytes + id.size() + std::min(item.metadata.size(), kMaxOffsetMetadataBytes);
  KafkaGroupCall call{Rpc::kCommitOffsets, request.group, bytes, absl::OkStatus(), std::string(id)};
  if (bytes > limits::kMaxOffsetCommitBytes)
    call.valid = MakeError(Reason::REQUEST_TOO_LARGE, "the commit would take ", bytes,
                           " bytes, more than ", limits::kMaxOffsetCommitBytes);
  for (const auto& item : request.offsets) call.topics.insert(item.topic);
  call.routine_change = request.id.member.empty() && !transaction;
  const bool verify_only = !request.joins_transaction;
  std::string group = request.group;
  std::shared_ptr<ResetEvents> resets;
  if (call.routine_change && !request.copied)
    resets =
        ResetEvents::For(parts_.gate.events(), parts_.catalogue, context, request.group, &reply);
  auto decide = [&catalogue = parts_.catalogue, resets, request = std::move(request)](
                    GroupCore& core, const GroupTimes& times, uint64_t number = 0) mutable {
    if (request.transaction) request.transaction->number = number;
    return CommitForKafka(catalogue, core, times, std::move(request), resets.get());
  };
  Route(context, std::move(call), std::move(reply),
        [bytes, verify_only, group = std::move(group), transaction = std::move(transaction),
         decide = std::move(decide)](GroupCoordinator& coordinator, auto answer) mutable {
          if (!transaction)
            return coordinator.Ask<CommitOffsetsReply>(
                bytes, std::move(decide),
                coordinator.AfterOffsetCheck<CommitOffsetsReply>(std::move(group),
                                                                 std::move(answer)));
          coordinator.AskWithin<CommitOffsetsReply>(*transaction, verify_only, bytes,
                                                    std::move(decide), std::move(answer));
        });
}

void KafkaGroupCalls::FetchOffsets(RequestContext context, KafkaFetchOffsetsRequest request,
                                   Reply<FetchOffsetsReply> reply) {
  const size_t items = request.topics ? CountPartitions(*request.topics) : 0;
  KafkaGroupCall call{Rpc::kFetchOffsets, request.group,
                      items * (sizeof(FetchedOffset) + limits::kMaxTopicNameBytes),
                      CheckKafkaItems(items)};
  if (request.topics) {
    for (const TopicPartitions& named : *request.topics) call.topics.insert(named.topic);
  } else {
    reply = Filtered(parts_.gate, context, std::move(reply),
                     [](const Visibility& visible, FetchOffsetsReply* answer) {
                       visible.KeepTopics(&answer->offsets);
                     });
  }
  std::string group = request.group;
  auto decide = [&catalogue = parts_.catalogue, request = std::move(request)](GroupCore& core,
                                                                              const GroupTimes&) {
    core.Confirm();
    return FetchForKafka(catalogue, core, request);
  };
  Route(context, std::move(call), std::move(reply),
        [this, group = std::move(group), decide = std::move(decide)](GroupCoordinator& coordinator,
                                                                     auto answer) mutable {
          coordinator.AskAboutOffsets<FetchOffsetsReply>(
              std::move(group), std::move(decide),
              [this, next = std::move(answer)](absl::StatusOr<FetchOffsetsReply> fetched) mutable {
                if (!fetched.ok()) return next(fetched.status());
                AnswerWithinEpochs(parts_, *std::move(fetched), std::move(next));
              });
        });
}

void KafkaGroupCalls::DeleteOffsets(RequestContext context, DeleteOffsetsRequest request,
                                    Reply<CommitOffsetsReply> reply) {
  const size_t items = CountPartitions(request.topics);
  KafkaGroupCall call{Rpc::kResetOffsets, request.group, items * kOffsetBytes,
                      items == 0 ? absl::OkStatus() : CheckItemCount(items)};
  call.deletes_offsets = true;
  for (const TopicPartitions& named : request.topics) call.topics.insert(named.topic);
  const size_t bytes = call.bytes;
  auto resets =
      ResetEvents::For(parts_.gate.events(), parts_.catalogue, context, request.group, &reply);
  auto decide = [&catalogue = parts_.catalogue, resets, request = std::move(request)](
                    GroupCore& core, const GroupTimes&) {
    return DeleteForKafka(catalogue, core, request, *resets);
  };
  Route(context, std::move(call), std::move(reply),
        [bytes, decide = std::move(decide)](GroupCoordinator& coordinator, auto answer) mutable {
          coordinator.Ask<CommitOffsetsReply>(bytes, std::move(decide), std::move(answer));
        });
}

}  // namespace varve::server
