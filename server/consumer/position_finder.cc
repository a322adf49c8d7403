#include "server/consumer/position_finder.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/base/redrive_topic.h"
#include "server/api/rpc_table.h"

namespace varve::server {
namespace {

constexpr Nanos kSearchTimeout = 5 * kSecond;
// DescribeGroup waits for the leaders of the group's partitions.
constexpr Nanos kDescribeTimeout = 15 * kSecond;
// A search asks the leader for the log start, the end and a time.
constexpr int kItemsPerSearch = 3;
// This time finds the high watermark, whereas the end stops at an open transaction.
constexpr int64_t kAfterAllRecordsMs = int64_t{1} << 43;

// The earliest time at which the group is known to have subscribed to the topic. The client library
// uses the same rule, so a partition that is added later is read from its start by either.
std::optional<int64_t> SubscribedSince(const v1::DescribeGroupReply& group,
                                       const std::string& topic, const std::string& pattern) {
  std::optional<int64_t> since;
  const auto note = [&](int64_t time_ms) { since = std::min(since.value_or(time_ms), time_ms); };
  for (const v1::GroupPartition& partition : group.partitions()) {
    const v1::CommittedOffset& committed = partition.committed();
    if (committed.topic() == topic && committed.offset() >= 0) note(committed.committed_ms());
  }
  for (const v1::GroupMember& member : group.members()) {
    const auto& topics = member.subscription().topics();
    if (std::find(topics.begin(), topics.end(), topic) != topics.end() ||
        (!pattern.empty() && member.subscription().pattern() == pattern))
      note(member.joined_ms());
  }
  return since;
}

absl::Status LacksResults() { return MakeError(Reason::INTERNAL, "a reply lacks results"); }

}  // namespace

PositionFinder::PositionFinder(ConsumerContext& context, Events& events)
    : context_(context), events_(events), alarm_(context, [this] { Schedule(); }) {}

void PositionFinder::Find(const std::vector<HeldRef>& partitions) {
  for (const HeldRef& partition : partitions)
    searches_.emplace(partition->number, Search{partition});
  alarm_.Set(context_.Now());
}

void PositionFinder::Seek(const HeldRef& partition, const v1::Position& to) {
  searches_.emplace(partition->number,
                    Search{.partition = partition, .at_leader = true, .seek = to});
  alarm_.Set(context_.Now());
}

void PositionFinder::Reset(const HeldRef& partition, int64_t offset, const absl::Status& gap) {
  searches_.emplace(
      partition->number,
      Search{.partition = partition, .at_leader = true, .refused = offset, .gap = gap});
  alarm_.Set(context_.Now());
}

void PositionFinder::Schedule() {
  std::erase_if(searches_, [](const auto& entry) {
    return entry.second.partition->revoked && !entry.second.in_flight;
  });
  Numbers for_coordinator;
  std::map<NodeId, Numbers> for_leaders;
  for (auto& [number, search] : searches_) {
    if (search.in_flight) continue;
    if (search.retries.next_attempt() > context_.Now()) {
      alarm_.Set(search.retries.next_attempt());
      continue;
    }
    const absl::StatusOr<NodeId> node =
        search.at_leader ? context_.LeaderOf(*search.partition) : NodeId();
    if (!node.ok()) {
      Retry(search, node.status());
      continue;
    }
    Numbers& numbers = search.at_leader ? for_leaders[*node] : for_coordinator;
    if (std::ssize(numbers) == kOffsetsPerRequest) {
      alarm_.Set(context_.Now());
      continue;
    }
    search.in_flight = true;
    numbers.push_back(number);
  }
  if (!for_coordinator.empty()) AskCoordinator(std::move(for_coordinator));
  for (auto& [leader, numbers] : for_leaders) AskLeader(leader, std::move(numbers));
}

void PositionFinder::AskCoordinator(Numbers numbers) {
  v1::FetchOffsetsRequest request;
  request.set_group(context_.options().group());
  for (const uint64_t number : numbers) {
    const HeldPartition& held = *searches_.at(number).partition;
    v1::TopicPartitions* topic = request.add_topics();
    topic->set_topic(held.topic);
    topic->set_topic_id(held.topic_id);
    topic->add_partitions(held.partition);
  }
  context_.Call<v1::FetchOffsetsReply>(
      context_.Coordinator(), Rpc::kFetchOffsets, request, kSearchTimeout,
      [this, numbers = std::move(numbers)](absl::StatusOr<v1::FetchOffsetsReply> reply) {
        if (!reply.ok()) return RetryAll(numbers, reply.status());
        if (reply->offsets_size() != std::ssize(numbers)) return RetryAll(numbers, LacksResults());
        const bool lacks_offset =
            std::any_of(reply->offsets().begin(), reply->offsets().end(),
                        [](const auto& found) { return !found.has_error() && found.offset() < 0; });
        if (lacks_offset && context_.options().start().end())
          return DescribeGroup(numbers, *std::move(reply));
        TakeOffsets(numbers, *reply, {});
      });
}

// The partitions that have an offset wait too, because their commits would overwrite the times.
void PositionFinder::DescribeGroup(Numbers numbers, v1::FetchOffsetsReply offsets) {
  v1::DescribeGroupRequest request;
  request.set_group(context_.options().group());
  context_.Call<v1::DescribeGroupReply>(
      context_.Coordinator(), Rpc::kDescribeGroup, request, kDescribeTimeout,
      [this, numbers = std::move(numbers),
       offsets = std::move(offsets)](const absl::StatusOr<v1::DescribeGroupReply>& group) {
        if (!group.ok()) return RetryAll(numbers, group.status());
        TakeOffsets(numbers, offsets, *group);
      });
}

void PositionFinder::TakeOffsets(const Numbers& numbers, const v1::FetchOffsetsReply& offsets,
                                 const v1::DescribeGroupReply& group) {
  const v1::ConsumeGroupOpen& options = context_.options();
  std::map<std::string, std::optional<int64_t>> since;
  int index = 0;
  for (const uint64_t number : numbers) {
    Search& search = searches_.at(number);
    const v1::CommittedOffset& found = offsets.offsets(index++);
    if (found.has_error()) {
      Retry(search, ErrorOf(found.error()));
    } else if (found.offset() >= 0) {
      Finish(search, {found.offset(), found.leader_epoch()});
    } else {
      const auto [time, is_new] = since.try_emplace(search.partition->topic);
      if (is_new)
        time->second = SubscribedSince(group, time->first, options.subscription().pattern());
      search = {.partition = search.partition, .at_leader = true, .time_ms = time->second};
      alarm_.Set(context_.Now());
    }
  }
}

void PositionFinder::AskLeader(NodeId leader, Numbers numbers) {
  const v1::Position& start = context_.options().start();
  v1::ListOffsetsRequest request;
  request.set_isolation(context_.options().isolation());
  for (const uint64_t number : numbers) {
    const Search& search = searches_.at(number);
    const auto add = [&] {
      v1::ListOffsetsItem* item = request.add_items();
      item->set_topic(search.partition->topic);
      item->set_partition(search.partition->partition);
      return item->mutable_position();
    };
    add()->set_start(true);
    add()->set_end(true);
    if (search.seek && search.seek->has_offset())
      add()->set_append_time_ms(kAfterAllRecordsMs);
    else if (search.time_ms)
      add()->set_append_time_ms(*search.time_ms);
    else
      *add() = search.seek.value_or(start);
  }
  if (std::ranges::any_of(request.items(),
                          [](const auto& item) { return item.position().has_timestamp_ms(); }))
    request.add_required_features("timestamp_lookup");
  context_.Call<v1::ListOffsetsReply>(
      leader, Rpc::kListOffsets, request, kSearchTimeout,
      [this, numbers = std::move(numbers)](const absl::StatusOr<v1::ListOffsetsReply>& reply) {
        if (!reply.ok()) return RetryAll(numbers, reply.status());
        if (reply->results_size() != kItemsPerSearch * std::ssize(numbers))
          return RetryAll(numbers, LacksResults());
        int index = 0;
        for (const uint64_t number : numbers)
          TakeBounds(searches_.at(number), *reply, kItemsPerSearch * index++);
      });
}

void PositionFinder::TakeBounds(Search& search, const v1::ListOffsetsReply& reply, int first) {
  for (int i = first; i < first + kItemsPerSearch; ++i)
    if (reply.results(i).has_error()) return Retry(search, ErrorOf(reply.results(i).error()));
  const v1::ListOffsetsResult& start = reply.results(first);
  const v1::ListOffsetsResult& end = reply.results(first + 1);
  const v1::ListOffsetsResult& wanted = reply.results(first + 2);
  if (search.seek) {
    const auto finished = searches_.extract(search.partition->number);
    if (search.partition->revoked) return;
    const v1::Position& to = *search.seek;
    if (!to.has_offset())
      return events_.OnSought(search.partition, {wanted.offset(), wanted.leader_epoch()}, true);
    return events_.OnSought(search.partition, {to.offset(), to.leader_epoch()},
                            to.offset() >= start.offset() && to.offset() <= wanted.offset());
  }
  // Any record that the log has now may be new to the group.
  if (!search.gap.ok() &&
      (search.refused < start.offset() || ReasonOf(search.gap) == Reason::LOG_DIVERGED))
    return Finish(search, {start.offset(), start.leader_epoch()});
  // The letters in a redrive topic are meant for the group, wherever it begins in other topics.
  if (search.gap.ok() && IsRedriveTopic(search.partition->topic))
    return Finish(search, {start.offset(), start.leader_epoch()});
  const bool from_end = context_.options().start().end();
  // The end comes first if a transaction is open.
  const v1::ListOffsetsResult& found = from_end && end.offset() < wanted.offset() ? end : wanted;
  const LogPosition position{found.offset(), found.leader_epoch()};
  // The next member would find a later end, and may name a later time.
  if (!context_.options().start().start() && search.gap.ok() && !search.partition->revoked)
    search.partition->processed = position;
  Finish(search, position);
}

void PositionFinder::Finish(Search& search, LogPosition position) {
  const auto finished = searches_.extract(search.partition->number);
  if (!search.partition->revoked) events_.OnPosition(search.partition, position, search.gap);
}

void PositionFinder::Retry(Search& search, const absl::Status& why) {
  search.in_flight = false;
  const absl::Status hopeless = NoteReadFailure(search.retries, context_.Now(), why);
  if (!hopeless.ok() && !search.partition->revoked)
    return events_.OnReadFailed(AtPartition(*search.partition, hopeless));
  alarm_.Set(search.retries.next_attempt());
}

void PositionFinder::RetryAll(const Numbers& numbers, const absl::Status& why) {
  for (const uint64_t number : numbers) Retry(searches_.at(number), why);
}

}  // namespace varve::server
