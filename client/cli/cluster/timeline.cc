#include "client/cli/cluster/timeline.h"

#include <algorithm>
#include <iterator>

#include "client/cli/core/quantity.h"
#include "common/base/strings.h"

namespace varve::cli {
namespace {

// The address of a broker that is down may have passed to another one.
Status CheckEventSource(const QueriedBroker& asked, const v1::ListEventsReply& reply) {
  if (reply.node() == asked.node && reply.cluster_id() == asked.cluster_id) return Status();
  return RefusalError("UNAVAILABLE", asked.address + " now belongs to another broker",
                      "Check the addresses that the brokers advertise.");
}

TimelineGap GapOfFailure(uint32_t node, const Status& status) {
  return {node, "unanswered", 0, StrCat("broker ", node, " did not answer: ", status.message())};
}

void AddGapsOfReply(const v1::ListEventsReply& reply, bool reaches_before_start,
                    std::vector<TimelineGap>* gaps) {
  const auto add = [&](const char* code, const char* before, int64_t time, const char* after) {
    gaps->push_back({reply.node(), code, time,
                     StrCat("broker ", reply.node(), before, FormatTime(time), after)});
  };
  if (reply.restarted())
    add("restarted", " restarted at ", reply.started_ms(),
        "; the last events before its stop may be only in its log");
  if (reaches_before_start)
    add("started", " started at ", reply.started_ms(), "; earlier events are only in its log");
  if (reply.dropped_until_ms() != 0)
    add("dropped", " has dropped its most frequent events up to ", reply.dropped_until_ms(),
        "; see its log");
  if (reply.truncated() && !reply.events().empty())
    add("truncated", " has more events before ", reply.events(0).time_ms(),
        " than fit in a reply; use a filter");
}

void SortTimeline(Timeline* timeline) {
  std::stable_sort(timeline->events.begin(), timeline->events.end(),
                   [](const auto& a, const auto& b) { return a.time_ms() < b.time_ms(); });
}

}  // namespace

Result<Timeline> TimelineReader::Read() {
  const auto brokers = AwaitBrokerList(BeginBrokerList(client_, global_));
  if (!brokers.ok()) return brokers.status();
  SetBrokers(*brokers);
  AskIdleBrokers();
  Timeline timeline;
  bool answered = false;
  for (auto& [node, source] : sources_) {
    TakeAnswer(source, &timeline);
    answered = answered || source.status.ok();
  }
  if (Status refusal = Refusal(); !refusal.ok()) return refusal;
  if (!answered && !sources_.empty()) return sources_.begin()->second.status;
  SortTimeline(&timeline);
  return timeline;
}

Result<Timeline> TimelineReader::ReadMore(std::chrono::milliseconds wait) {
  const auto deadline = std::chrono::steady_clock::now() + wait;
  filter_.set_max_events(kMaxTimelineEvents);
  RefreshBrokers();
  AskIdleBrokers();
  Timeline timeline;
  for (auto& [node, source] : sources_)
    if (source.pending.wait_until(deadline) == std::future_status::ready)
      TakeAnswer(source, &timeline);
  if (Status refusal = Refusal(); !refusal.ok()) return refusal;
  SortTimeline(&timeline);
  return timeline;
}

// A broker with old metadata may omit a new one, whose cursor must outlast that.
void TimelineReader::SetBrokers(const std::vector<QueriedBroker>& brokers) {
  if (brokers.empty()) return;
  if (cluster_id_.empty()) cluster_id_ = brokers.front().cluster_id;
  if (cluster_id_ != brokers.front().cluster_id) return;
  std::map<uint32_t, Source> unlisted = std::exchange(sources_, {});
  for (const QueriedBroker& broker : brokers) {
    if (!sources_.insert(unlisted.extract(broker.node)).inserted)
      sources_[broker.node].cursor = cursors_of_unlisted_[broker.node];
    sources_[broker.node].broker = broker;
  }
  for (const auto& [node, source] : unlisted) cursors_of_unlisted_[node] = source.cursor;
}

// If no broker gives the list, the known ones stay, and their own calls report the failure.
void TimelineReader::RefreshBrokers() {
  if (broker_list_.valid()) {
    if (broker_list_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
    if (const auto brokers = AwaitBrokerList(std::move(broker_list_)); brokers.ok())
      SetBrokers(*brokers);
  }
  broker_list_ = BeginBrokerList(client_, global_);
}

void TimelineReader::AskIdleBrokers() {
  for (auto& [node, source] : sources_) {
    if (source.pending.valid()) continue;
    v1::ListEventsRequest request = filter_;
    request.set_cursor(source.cursor);
    // A broker whose clock is behind must not hide its new events.
    if (!source.cursor.empty()) request.clear_since_ms();
    source.pending = BeginQuery(client_, global_, source.broker,
                                "varve.v1.DiagnosticsService/ListEvents", request);
  }
}

void TimelineReader::TakeAnswer(Source& source, Timeline* timeline) const {
  const uint32_t node = source.broker.node;
  v1::ListEventsReply reply;
  Status status = AwaitQuery(std::move(source.pending), &reply);
  if (status.ok()) status = CheckEventSource(source.broker, reply);
  const Status previous = std::exchange(source.status, status);
  if (!status.ok()) {
    // A suspended broker resets its connections. With a cursor, one failed call loses nothing.
    if (previous.ok() && !source.cursor.empty()) return;
    TimelineGap gap = GapOfFailure(node, status);
    if (std::exchange(source.reported, gap.code) != gap.code)
      timeline->gaps.push_back(std::move(gap));
    return;
  }
  if (!std::exchange(source.reported, "").empty()) timeline->returned.push_back(node);
  AddGapsOfReply(reply, source.cursor.empty() && filter_.since_ms() < reply.started_ms(),
                 &timeline->gaps);
  source.cursor = reply.cursor();
  std::move(reply.mutable_events()->begin(), reply.mutable_events()->end(),
            std::back_inserter(timeline->events));
}

Status TimelineReader::Refusal() const {
  Status refusal;
  for (const auto& [node, source] : sources_) {
    if (source.status.ok()) return Status();
    if (HasReason(source.status, Reason::PERMISSION_DENIED, Reason::UNAUTHENTICATED))
      refusal = source.status;
    if (source.cursor.empty() && ExitCodeOf(source.status) == kExitUsage) refusal = source.status;
  }
  return refusal;
}

void LimitTimeline(size_t limit, Timeline* timeline) {
  std::vector<v1::ClusterEvent>& events = timeline->events;
  if (limit == 0 || events.size() < limit) return;
  const bool has_more = events.size() > limit ||
                        std::any_of(timeline->gaps.begin(), timeline->gaps.end(),
                                    [](const TimelineGap& gap) { return gap.code == "truncated"; });
  if (!has_more) return;
  events.erase(events.begin(), events.end() - static_cast<ptrdiff_t>(limit));
  const int64_t begin = events.front().time_ms();
  std::erase_if(timeline->gaps, [begin](const TimelineGap& gap) {
    return gap.until_ms != 0 && gap.until_ms <= begin;
  });
  timeline->gaps.push_back({0, "truncated", begin,
                            StrCat("there are more events before ", FormatTime(begin),
                                   "; raise --limit or use a filter")});
}

}  // namespace varve::cli
