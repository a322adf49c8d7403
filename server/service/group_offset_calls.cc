// LocalGroupService: committed offsets.
#include <algorithm>

#include "common/base/error.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/groups/group_limits.h"
#include "server/groups/group_state.h"
#include "server/service/group_reset_events.h"
#include "server/service/local_group_service.h"
#include "server/service/visibility.h"

namespace varve::server {
namespace {

// Who asks for offsets waits so long for the transactions that have a say in them.
constexpr Nanos kLongestWaitForTransactions = 2 * kSecond;
constexpr size_t kUncountedIdBytes = 249;

absl::Status CheckOffset(const CommitOffsetsRequest::Item& item) {
  if (item.offset < Offset(0))
    return MakeError(Reason::INVALID_REQUEST, "the offset ", item.offset, " is below 0");
  if (item.metadata.size() > kMaxOffsetMetadataBytes)
    return MakeError(Reason::INVALID_REQUEST, "the metadata of an offset has at most ",
                     kMaxOffsetMetadataBytes, " bytes, not ", item.metadata.size());
  return absl::OkStatus();
}

absl::StatusOr<TopicPartition> Resolve(const Catalogue& catalogue,
                                       const CommitOffsetsRequest::Item& item) {
  VARVE_RETURN_IF_ERROR(CheckOffset(item));
  VARVE_ASSIGN_OR_RETURN(const TopicRef topic, ResolveTopic(catalogue, item.topic, item.id));
  VARVE_RETURN_IF_ERROR(CheckPartition(*topic, item.partition));
  return TopicPartition{topic->id, item.partition};
}

struct Commit {
  OffsetsToCommit offsets;
  std::vector<size_t> places;  // of the offsets in the reply
  CommitOffsetsReply reply;    // with those that were refused already
};

Commit ToCommit(const Catalogue& catalogue, CommitOffsetsRequest request) {
  Commit out;
  out.offsets.group = std::move(request.group);
  out.offsets.member = std::move(request.member);
  out.offsets.session = request.session;
  out.offsets.epoch = request.epoch;
  out.offsets.number = request.number;
  out.offsets.transaction = std::move(request.transaction);
  for (CommitOffsetsRequest::Item& item : request.offsets) {
    const auto partition = Resolve(catalogue, item);
    if (partition.ok()) {
      out.places.push_back(out.reply.results.size());
      out.offsets.offsets.push_back({*partition, item.offset, std::move(item.metadata),
                                     item.leader_epoch, std::move(item.dead_letters)});
    }
    out.reply.results.push_back({std::move(item.topic), item.partition, partition.status()});
  }
  return out;
}

CommittedOffset ForNativeClient(CommittedOffset offset) {
  if (offset.leader_epoch == kKafkaLeaderEpochZero) offset.leader_epoch = 0;
  return offset;
}

bool HasUndecided(const FetchOffsetsReply& reply) {
  return std::any_of(reply.offsets.begin(), reply.offsets.end(), [](const FetchedOffset& one) {
    return ReasonOf(one.status) == Reason::UNSTABLE_OFFSET_COMMIT;
  });
}

}  // namespace

struct OffsetsFetch {
  std::string group;
  bool all = false;
  FetchOffsetsReply asked;  // without offsets
  MonoTime until;

  // A request may name the same partition many times.
  [[nodiscard]] size_t ReplyBytes(const Group& of) const {
    if (all) return DescribedOffsetsBytes(of);
    size_t bytes = 0;
    for (const FetchedOffset& one : asked.offsets)
      if (const auto at = of.offsets.find({one.id, one.partition}); at != of.offsets.end())
        bytes += at->second.metadata.size();
    return bytes;
  }
};

absl::Status UncheckedOffset(Reason reason, const FetchedOffset& offset) {
  return MakeError(
      reason, "partition ", offset.partition, " of topic \"", offset.topic,
      "\" was recovered or restored, and its leader has not checked the committed offset yet");
}

size_t DescribedOffsetsBytes(const Group& group) {
  size_t bytes = (group.offsets.size() + group.pending.size()) * sizeof(DescribedPartition);
  for (const auto& [partition, offset] : group.offsets) bytes += offset.metadata.size();
  for (const auto& [partition, pending] : group.pending) bytes += pending.offset.metadata.size();
  return bytes;
}

void LocalGroupService::CommitOffsets(RequestContext context, CommitOffsetsRequest request,
                                      Reply<CommitOffsetsReply> reply) {
  size_t bytes = 0;
  for (const auto& item : request.offsets) bytes += kOffsetBytes + item.metadata.size();
  // Each pending offset repeats the id. A batch has space to spare for short ones.
  if (request.transaction && request.transaction->id.size() > kUncountedIdBytes)
    bytes += request.offsets.size() * request.transaction->id.size();
  std::shared_ptr<ResetEvents> resets;
  if (IsRoutineChange(request))
    resets =
        ResetEvents::For(parts_.gate.events(), parts_.catalogue, context, request.group, &reply);
  auto pending = Admit(context, Rpc::kCommitOffsets, request, std::move(reply));
  if (!pending) return;
  absl::Status refused = CheckItemCount(request.offsets.size());
  if (refused.ok() && bytes > limits::kMaxOffsetCommitBytes)
    refused = MakeError(Reason::REQUEST_TOO_LARGE, "the commit would take ", bytes,
                        " bytes, more than ", limits::kMaxOffsetCommitBytes);
  if (!refused.ok()) return pending->AnswerLater(std::move(refused));
  const std::string group = request.group;
  const std::optional<OffsetTransaction> transaction = request.transaction;
  // The topics are looked up when it is decided: then the catalogue knows all that the core does.
  auto decide = [&catalogue = parts_.catalogue, resets, request = std::move(request)](
                    GroupCore& core, const GroupTimes& times,
                    uint64_t number = 0) mutable -> absl::StatusOr<CommitOffsetsReply> {
    if (request.transaction) request.transaction->number = number;
    Commit commit = ToCommit(catalogue, std::move(request));
    if (resets) resets->WatchCommit(core, commit.offsets.offsets);
    VARVE_ASSIGN_OR_RETURN(std::vector<absl::Status> results, core.Commit(times, commit.offsets));
    if (resets) resets->Compare(core);
    for (size_t i = 0; i < results.size(); ++i)
      commit.reply.results[commit.places[i]].status = std::move(results[i]);
    return std::move(commit.reply);
  };
  route_.With(group, std::move(pending),
              [group, transaction, bytes, decide = std::move(decide)](
                  GroupCoordinator& coordinator, PendingRef<CommitOffsetsReply> answer) mutable {
                if (!transaction)
                  return coordinator.Ask<CommitOffsetsReply>(
                      bytes, std::move(decide),
                      coordinator.AfterOffsetCheck<CommitOffsetsReply>(group, AnswerWith(answer)));
                coordinator.AskWithin<CommitOffsetsReply>(*transaction, /*verify_only=*/false,
                                                          bytes, std::move(decide),
                                                          AnswerWith(answer));
              });
}

FetchedOffset LocalGroupService::NameOffset(const TopicPartition& partition,
                                            const CommittedOffset* committed) const {
  FetchedOffset out;
  if (const TopicRef topic = parts_.catalogue.FindById(partition.topic)) out.topic = topic->name;
  out.id = partition.topic;
  out.partition = partition.partition;
  if (committed != nullptr) out.committed = ForNativeClient(*committed);
  return out;
}

void LocalGroupService::FetchOffsets(RequestContext context, FetchOffsetsRequest request,
                                     Reply<FetchOffsetsReply> reply) {
  if (request.topics.empty())
    reply = Filtered(parts_.gate, context, std::move(reply),
                     [](const Visibility& visible, FetchOffsetsReply* answer) {
                       visible.KeepTopics(&answer->offsets);
                     });
  auto pending = Admit(context, Rpc::kFetchOffsets, request, std::move(reply));
  if (!pending) return;
  FetchOffsetsReply asked;
  for (const TopicPartitions& topic : request.topics) {
    const auto found = ResolveTopic(parts_.catalogue, topic.topic, topic.id);
    for (const PartitionId partition : topic.partitions) {
      asked.offsets.push_back({topic.topic, {}, partition, {}, found.status()});
      if (!found.ok()) continue;
      asked.offsets.back().id = (*found)->id;
      asked.offsets.back().status = CheckPartition(**found, partition);
    }
  }
  if (!request.topics.empty()) {
    if (absl::Status refused = CheckItemCount(asked.offsets.size()); !refused.ok())
      return pending->AnswerLater(std::move(refused));
  }
  auto fetch = std::make_shared<OffsetsFetch>();
  fetch->group = request.group;
  fetch->all = request.topics.empty();
  fetch->asked = std::move(asked);
  fetch->until = parts_.clock.Now() + kLongestWaitForTransactions;
  FetchWhenDecided(std::move(fetch), std::move(pending));
}

// Another coordinator may have taken over meanwhile, so each attempt finds its own.
void LocalGroupService::FetchWhenDecided(std::shared_ptr<OffsetsFetch> fetch,
                                         PendingRef<FetchOffsetsReply> pending) {
  std::string name = fetch->group;
  route_.With(std::move(name), std::move(pending),
              [this, fetch = std::move(fetch)](GroupCoordinator& coordinator,
                                               PendingRef<FetchOffsetsReply> answer) {
                coordinator.AskAboutOffsets<FetchOffsetsReply>(
                    fetch->group,
                    [this, fetch, answer](GroupCore& core,
                                          const GroupTimes&) -> absl::StatusOr<FetchOffsetsReply> {
                      const Group* group = core.Find(fetch->group);
                      if (group != nullptr)
                        VARVE_RETURN_IF_ERROR(answer->ReserveReply(fetch->ReplyBytes(*group)));
                      core.Confirm();
                      return LookUpOffsets(group, *fetch);
                    },
                    [this, &coordinator, fetch, answer](absl::StatusOr<FetchOffsetsReply> got) {
                      const Nanos left = fetch->until - parts_.clock.Now();
                      if (!got.ok() || left <= 0 || !HasUndecided(*got))
                        return answer->Answer(std::move(got));
                      coordinator.AfterTransaction(
                          left, [this, fetch, answer] { FetchWhenDecided(fetch, answer); });
                    });
              });
}

FetchOffsetsReply LocalGroupService::LookUpOffsets(const Group* group,
                                                   const OffsetsFetch& fetch) const {
  FetchOffsetsReply out = fetch.asked;
  if (group == nullptr) return out;
  if (fetch.all) {
    std::set<TopicPartition> all;
    for (const auto& [partition, offset] : group->offsets) all.insert(partition);
    for (const auto& [partition, pending] : group->pending) all.insert(partition);
    for (const TopicPartition& partition : all)
      if (parts_.catalogue.FindById(partition.topic))  // else its topic was deleted
        out.offsets.push_back(NameOffset(partition, nullptr));
  }
  for (FetchedOffset& one : out.offsets) {
    if (!one.status.ok()) continue;
    const TopicPartition partition{one.id, one.partition};
    const auto pending = group->pending.find(partition);
    const auto committed = group->offsets.find(partition);
    if (pending != group->pending.end()) {
      one.status = GroupCore::Undecided(pending->second);
    } else if (committed != group->offsets.end() &&
               committed->second.history.check != OffsetCheck::kNone) {
      one.status = UncheckedOffset(Reason::UNSTABLE_OFFSET_COMMIT, one);
    } else if (committed != group->offsets.end()) {
      one.committed = ForNativeClient(committed->second);
    }
  }
  return out;
}

}  // namespace varve::server
