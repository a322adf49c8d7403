// LocalGroupService: what needs a look into the partitions: lag, and offsets to begin anew from.
#include <algorithm>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/service/group_reset_events.h"
#include "server/service/local_group_service.h"

namespace varve::server {
namespace {

constexpr Nanos kLookUpTimeout = 2 * kSecond;
// What an offset takes in the log.
constexpr size_t kResetOffsetBytes = 96;

// An offset or a shift usually concerns one partition, so it reaches several only if they are
// named.
absl::Status CheckResetNamesPartitions(const Catalogue& catalogue,
                                       const ResetOffsetsRequest::Item& item) {
  const auto* position = std::get_if<Position>(&item.to);
  if (!item.partitions.empty() ||
      (position != nullptr && !std::holds_alternative<Offset>(*position)))
    return absl::OkStatus();
  const auto topic = ResolveTopic(catalogue, item.topic, std::nullopt);
  if (!topic.ok() || (*topic)->partitions.size() == 1) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, position != nullptr ? "an offset" : "a shift",
                   " needs the field partitions, since topic \"", item.topic, "\" has ",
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
  ResetOffsetsReply reply;                 // one result for each partition
  std::vector<TopicPartition> partitions;  // of the results
  std::vector<GroupId> logs;
  std::vector<ResetTarget> to;
  std::vector<Term> epochs;  // of the leaders, before they were asked
  std::shared_ptr<ResetEvents> events;

  void Add(const Catalogue& catalogue, const ResetOffsetsRequest::Item& item) {
    const auto topic = ResolveTopic(catalogue, item.topic, std::nullopt);
    std::vector<PartitionId> numbers = item.partitions;
    if (topic.ok() && numbers.empty())
      for (uint32_t n = 0; n < (*topic)->partitions.size(); ++n) numbers.emplace_back(n);
    if (numbers.empty()) numbers.emplace_back(0);
    for (const PartitionId number : numbers) {
      absl::Status status = topic.status();
      if (status.ok()) status = CheckPartition(**topic, number);
      partitions.push_back({status.ok() ? (*topic)->id : TopicId{}, number});
      logs.push_back(status.ok() ? (*topic)->partitions[number.value()].group : GroupId{});
      to.push_back(item.to);
      reply.results.push_back({item.topic, number, Offset(-1), Offset(-1), std::move(status)});
    }
  }
  // A shift needs only the log's bounds and gaps, which come with the highest offset.
  [[nodiscard]] Position PositionOf(size_t i) const {
    const auto* position = std::get_if<Position>(&to[i]);
    return position != nullptr ? *position : Offset(INT64_MAX);
  }
  [[nodiscard]] Offset TargetOf(size_t i, const LookUpResult& found) const {
    const auto* shift = std::get_if<OffsetShift>(&to[i]);
    if (shift == nullptr) return found.offset;
    const Offset former = std::max(reply.results[i].former, Offset{});
    return std::max(found.gaps.Shift(former, shift->records, found.offset), found.bounds.log_start);
  }
};

void LocalGroupService::ResetOffsets(RequestContext context, ResetOffsetsRequest request,
                                     Reply<ResetOffsetsReply> reply) {
  auto events =
      ResetEvents::For(parts_.gate.events(), parts_.catalogue, context, request.group, &reply);
  auto pending = Admit(context, Rpc::kResetOffsets, request, std::move(reply));
  if (!pending) return;
  for (const ResetOffsetsRequest::Item& item : request.resets)
    if (absl::Status unclear = CheckResetNamesPartitions(parts_.catalogue, item); !unclear.ok())
      return pending->AnswerLater(std::move(unclear));
  auto reset = std::make_shared<OffsetsReset>();
  reset->events = std::move(events);
  reset->group = request.group;
  reset->dry_run = request.dry_run;
  reset->create = request.create;
  // Each item may stand for all partitions of a topic.
  for (const ResetOffsetsRequest::Item& item : request.resets)
    if (reset->partitions.size() <= limits::kMaxRequestItems) reset->Add(parts_.catalogue, item);
  if (absl::Status refused = CheckItemCount(reset->partitions.size()); !refused.ok())
    return pending->AnswerLater(std::move(refused));
  route_.With(request.group, std::move(pending),
              [this, reset](GroupCoordinator& coordinator, PendingRef<ResetOffsetsReply> answer) {
                coordinator.Ask<bool>(
                    0,
                    [reset](GroupCore& core, const GroupTimes&) -> absl::StatusOr<bool> {
                      VARVE_RETURN_IF_ERROR(core.CheckReset(reset->group, reset->create));
                      const Group* const group = core.Find(reset->group);
                      for (size_t i = 0; i < reset->partitions.size(); ++i) {
                        ResetOffsetsReply::Result& result = reset->reply.results[i];
                        const auto former = GroupPositionIn(group, reset->partitions[i]);
                        if (former) result.former = *former;
                        if (result.status.ok() && !former &&
                            std::holds_alternative<OffsetShift>(reset->to[i]))
                          result.status = MakeError(Reason::INVALID_REQUEST,
                                                    "there is no committed offset to shift");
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
                                    PendingRef<ResetOffsetsReply> answer) {
  std::vector<LookUpItem> items;
  std::vector<size_t> places;
  for (size_t i = 0; i < reset->partitions.size(); ++i) {
    reset->epochs.push_back(parts_.links.LeaderEpochOf(reset->logs[i]));
    if (!reset->reply.results[i].status.ok()) continue;
    items.push_back({reset->logs[i], reset->PositionOf(i)});
    places.push_back(i);
  }
  if (items.empty()) return answer->Answer(std::move(reset->reply));
  parts_.lookup.Find(items, kLookUpTimeout,
                     [this, reset = std::move(reset), places = std::move(places),
                      answer = std::move(answer)](std::vector<LookUpResult> results) mutable {
                       if (answer->answered()) return;
                       for (size_t k = 0; k < places.size(); ++k) {
                         ResetOffsetsReply::Result& result = reset->reply.results[places[k]];
                         result.status = std::move(results[k].status);
                         if (result.status.ok())
                           result.offset = reset->TargetOf(places[k], results[k]);
                       }
                       if (reset->dry_run) return answer->Answer(std::move(reset->reply));
                       FinishReset(std::move(reset), std::move(answer));
                     });
}

// A member that joined meanwhile keeps the group from being reset.
void LocalGroupService::FinishReset(std::shared_ptr<OffsetsReset> reset,
                                    PendingRef<ResetOffsetsReply> answer) {
  std::string group = reset->group;
  const size_t bytes = reset->partitions.size() * kResetOffsetBytes;
  route_.Ask(std::move(group), std::move(answer), bytes,
             [reset = std::move(reset)](
                 GroupCore& core, const GroupTimes& times) -> absl::StatusOr<ResetOffsetsReply> {
               std::vector<OffsetToCommit> offsets;
               const Group* const known = core.Find(reset->group);
               const bool share = known != nullptr && known->type == GroupType::kShare;
               for (size_t i = 0; i < reset->partitions.size(); ++i) {
                 ResetOffsetsReply::Result& result = reset->reply.results[i];
                 // A share group's start offset holds only for the records of the epoch that it
                 // names.
                 const auto epoch = static_cast<uint32_t>(share ? reset->epochs[i].value() : 0);
                 if (result.status.ok() && share && epoch == 0)
                   result.status = MakeError(Reason::LEADER_UNKNOWN, "the partition had no leader");
                 if (result.status.ok())
                   offsets.push_back({reset->partitions[i], result.offset, "", epoch});
               }
               for (const OffsetToCommit& item : offsets)
                 reset->events->Watch(core, item.partition);
               VARVE_RETURN_IF_ERROR(core.Reset(times, reset->group, offsets, reset->create));
               reset->events->Compare(core);
               return std::move(reset->reply);
             });
}

}  // namespace varve::server
