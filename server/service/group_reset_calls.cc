// LocalGroupService: what needs a look into the partitions: lag, and offsets to begin anew from.
#include <algorithm>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/message_fields.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/groups/group_state.h"
#include "server/service/group_reset_events.h"
#include "server/service/local_group_service.h"
#include "varve/v1/group.pb.h"

namespace varve::server {
namespace {

constexpr Nanos kLookUpTimeout = 2 * kSecond;
// What an offset takes in the log.
constexpr size_t kResetOffsetBytes = 96;

absl::StatusOr<AdminRequest> DescribeReset(const v1::ResetOffsetsRequest& request) {
  RequestScope scope = RequestScope().AddGroup(request.group());
  for (const v1::OffsetReset& item : request.resets()) {
    if (!item.has_shift()) VARVE_RETURN_IF_ERROR(ReadPosition(item.position()).status());
    scope.AddItems(item.topic(), std::max(item.partitions_size(), 1));
  }
  return AdminRequest(request, std::move(scope));
}

// An offset or a shift usually concerns one partition, so it reaches several only if they are
// named.
absl::Status CheckResetNamesPartitions(const Catalogue& catalogue, const v1::OffsetReset& item) {
  if (!item.partitions().empty() || !(item.has_shift() || item.position().has_offset()))
    return absl::OkStatus();
  const auto topic = ResolveTopic(catalogue, item.topic(), std::nullopt);
  if (!topic.ok() || (*topic)->partitions.size() == 1) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, item.has_shift() ? "a shift" : "an offset",
                   " needs the field partitions, since topic \"", item.topic(), "\" has ",
                   (*topic)->partitions.size(), " partitions");
}

}  // namespace

// Partitions whose leader does not answer are shown without. An answer may come when this broker is
// gone; by then the request is answered, and nothing else is looked at.
void LocalGroupService::AddLag(DescribeGroupReply described,
                               PendingRef<DescribeGroupReply> pending) const {
  std::vector<LookUpItem> items;
  std::vector<size_t> places;
  for (size_t i = 0; i < described.partitions.size(); ++i) {
    const FetchedOffset& committed = described.partitions[i].committed;
    const TopicRef topic = parts_.catalogue.FindById(committed.id);
    if (!topic || !CheckPartition(*topic, committed.partition).ok()) continue;
    const std::optional<ReadingPosition>& position = described.partitions[i].position;
    if (!position) continue;
    items.push_back(LookUpItemOf(topic->partitions[committed.partition.value()].group, *position));
    places.push_back(i);
  }
  if (items.empty()) return pending->Answer(std::move(described));
  auto add = [this, places = std::move(places), described = std::move(described),
              pending = std::move(pending)](std::vector<LookUpResult> results) mutable {
    if (pending->answered()) return;
    const WallTime now = parts_.clock.Wall();
    for (size_t k = 0; k < places.size(); ++k) {
      if (!results[k].status.ok()) continue;
      DescribedPartition& partition = described.partitions[places[k]];
      const Lag lag = LagOf(results[k], now, *partition.position);
      partition.lag_records = lag.records;
      partition.lag = lag.time;
    }
    pending->Answer(std::move(described));
  };
  parts_.lookup.Find(items, kLookUpTimeout, std::move(add));
}

// A reset on its way: what was committed, then where the positions lie, then the new offsets.
struct OffsetsReset {
  std::string group;
  bool dry_run = false;
  bool create = false;
  v1::ResetOffsetsReply reply;             // one result for each partition
  std::vector<TopicPartition> partitions;  // of the results
  std::vector<GroupId> logs;
  // A shift needs only the log's bounds and gaps, which come with the highest offset.
  std::vector<Position> positions;
  std::vector<std::optional<int64_t>> shifts;
  std::vector<Term> epochs;  // of the leaders, before they were asked
  std::shared_ptr<ResetEvents> events;

  void Add(const Catalogue& catalogue, const v1::OffsetReset& item) {
    const auto topic = ResolveTopic(catalogue, item.topic(), std::nullopt);
    std::vector<PartitionId> numbers;
    for (const uint32_t number : item.partitions()) numbers.emplace_back(number);
    if (topic.ok() && numbers.empty())
      for (uint32_t n = 0; n < (*topic)->partitions.size(); ++n) numbers.emplace_back(n);
    if (numbers.empty()) numbers.emplace_back(0);
    for (const PartitionId number : numbers) {
      absl::Status status = topic.status();
      if (status.ok()) status = CheckPartition(**topic, number);
      partitions.push_back({status.ok() ? (*topic)->id : TopicId{}, number});
      logs.push_back(status.ok() ? (*topic)->partitions[number.value()].group : GroupId{});
      positions.push_back(item.has_shift() ? Position(Offset(INT64_MAX))
                                           : *ReadPosition(item.position()));
      shifts.push_back(item.has_shift() ? std::optional(item.shift()) : std::nullopt);
      v1::OffsetResetResult* result = reply.add_results();
      result->set_topic(item.topic());
      result->set_partition(number.value());
      result->set_former_offset(-1);
      result->set_offset(-1);
      SetItemError(status, result);
    }
  }
  v1::OffsetResetResult& ResultAt(size_t i) { return *reply.mutable_results(static_cast<int>(i)); }
  void SetTarget(size_t i, const LookUpResult& found) {
    v1::OffsetResetResult& result = ResultAt(i);
    if (!found.status.ok()) return SetItemError(found.status, &result);
    if (!shifts[i]) return result.set_offset(found.offset.value());
    const Offset former = std::max(Offset(result.former_offset()), Offset{});
    const Offset shifted = found.gaps.Shift(former, *shifts[i], found.offset);
    result.set_offset(std::max(shifted, found.bounds.log_start).value());
  }
};

void LocalGroupService::ResetOffsets(RequestContext context, v1::ResetOffsetsRequest request,
                                     Reply<v1::ResetOffsetsReply> reply) {
  const absl::StatusOr<AdminRequest> described = DescribeReset(request);
  if (!described.ok())
    return PostReply(parts_.host.requests(), std::move(reply), described.status());
  auto events =
      ResetEvents::For(parts_.gate.events(), parts_.catalogue, context, request.group(), &reply);
  auto pending = Admit(context, Rpc::kResetOffsets, *described, std::move(reply));
  if (!pending) return;
  for (const v1::OffsetReset& item : request.resets())
    if (absl::Status unclear = CheckResetNamesPartitions(parts_.catalogue, item); !unclear.ok())
      return pending->AnswerLater(std::move(unclear));
  auto reset = std::make_shared<OffsetsReset>();
  reset->events = std::move(events);
  reset->group = request.group();
  reset->dry_run = request.dry_run();
  reset->create = request.create();
  // Each item may stand for all partitions of a topic.
  for (const v1::OffsetReset& item : request.resets())
    if (reset->partitions.size() <= limits::kMaxRequestItems) reset->Add(parts_.catalogue, item);
  if (absl::Status refused = CheckItemCount(reset->partitions.size()); !refused.ok())
    return pending->AnswerLater(std::move(refused));
  route_.With(
      request.group(), std::move(pending),
      [this, reset](GroupCoordinator& coordinator, PendingRef<v1::ResetOffsetsReply> answer) {
        coordinator.AskAboutOffsets<bool>(
            reset->group,
            [reset](GroupCore& core, const GroupTimes&) -> absl::StatusOr<bool> {
              VARVE_RETURN_IF_ERROR(core.CheckReset(reset->group, reset->create));
              const Group* const group = core.Find(reset->group);
              for (size_t i = 0; i < reset->partitions.size(); ++i) {
                v1::OffsetResetResult& result = reset->ResultAt(i);
                const auto former = GroupPositionIn(group, reset->partitions[i]);
                if (former) result.set_former_offset(former->value());
                if (!result.has_error() && !former && reset->shifts[i])
                  SetItemError(
                      MakeError(Reason::INVALID_REQUEST, "there is no committed offset to shift"),
                      &result);
              }
              return true;
            },
            [this, reset, answer](const absl::StatusOr<bool>& known) {
              if (!known.ok()) return answer->Answer(known.status());
              LookUpReset(reset, answer);
            });
      });
}

void LocalGroupService::LookUpReset(std::shared_ptr<OffsetsReset> reset,
                                    PendingRef<v1::ResetOffsetsReply> answer) {
  std::vector<LookUpItem> items;
  std::vector<size_t> places;
  for (size_t i = 0; i < reset->partitions.size(); ++i) {
    reset->epochs.push_back(parts_.links.LeaderEpochOf(reset->logs[i]));
    if (reset->ResultAt(i).has_error()) continue;
    items.push_back({reset->logs[i], reset->positions[i]});
    places.push_back(i);
  }
  if (items.empty()) return answer->Answer(std::move(reset->reply));
  parts_.lookup.Find(items, kLookUpTimeout,
                     [this, reset = std::move(reset), places = std::move(places),
                      answer = std::move(answer)](std::vector<LookUpResult> results) mutable {
                       if (answer->answered()) return;
                       for (size_t k = 0; k < places.size(); ++k)
                         reset->SetTarget(places[k], results[k]);
                       if (reset->dry_run) return answer->Answer(std::move(reset->reply));
                       FinishReset(std::move(reset), std::move(answer));
                     });
}

// A member that joined meanwhile keeps the group from being reset.
void LocalGroupService::FinishReset(std::shared_ptr<OffsetsReset> reset,
                                    PendingRef<v1::ResetOffsetsReply> answer) {
  std::string group = reset->group;
  const size_t bytes = reset->partitions.size() * kResetOffsetBytes;
  route_.Ask(
      std::move(group), std::move(answer), bytes,
      [reset = std::move(reset)](GroupCore& core,
                                 const GroupTimes& times) -> absl::StatusOr<v1::ResetOffsetsReply> {
        std::vector<OffsetToCommit> offsets;
        const Group* const known = core.Find(reset->group);
        const bool share = known != nullptr && known->type == GroupType::kShare;
        for (size_t i = 0; i < reset->partitions.size(); ++i) {
          v1::OffsetResetResult& result = reset->ResultAt(i);
          // A share group's start offset holds only for the records of the epoch that it
          // names.
          const auto epoch = static_cast<uint32_t>(share ? reset->epochs[i].value() : 0);
          if (!result.has_error() && share && epoch == 0)
            SetItemError(MakeError(Reason::LEADER_UNKNOWN, "the partition had no leader"), &result);
          if (!result.has_error())
            offsets.push_back({reset->partitions[i], Offset(result.offset()), "", epoch});
        }
        for (const OffsetToCommit& item : offsets) reset->events->Watch(core, item.partition);
        VARVE_RETURN_IF_ERROR(core.Reset(times, reset->group, offsets, reset->create));
        reset->events->Compare(core);
        return std::move(reset->reply);
      });
}

}  // namespace varve::server
