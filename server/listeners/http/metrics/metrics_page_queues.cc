#include "server/listeners/http/metrics/metrics_page_queues.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "common/base/condition.h"
#include "common/base/text.h"
#include "server/api/named_cells.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/queues/core/queue_health.h"

namespace varve::server {
namespace {

constexpr char kTemporarySeries[] = "_temporary";

struct QueueSeries {
  double ready = 0, ready_bytes = 0, unacknowledged = 0, delayed = 0, consumers = 0;
  double oldest_age_seconds = 0, stalled_seconds = 0, overdue_seconds = 0, refused_dead_letters = 0;
  double topic_lag = 0, topic_lag_seconds = 0, problems = 0, critical_problems = 0,
         dead_letters = 0;
  std::optional<state::v1::QueueCounters> counters;  // absent if queues share the series

  void Add(const state::v1::QueueInfo& queue) {
    const state::v1::QueueStatistics& now = queue.statistics();
    ready += static_cast<double>(now.ready());
    ready_bytes += static_cast<double>(now.ready_bytes());
    unacknowledged += static_cast<double>(now.unacknowledged());
    delayed += static_cast<double>(now.delayed());
    dead_letters += static_cast<double>(now.outbound());
    consumers += now.consumers();
    for (const state::v1::QueueProblem& problem : now.problems()) {
      const std::optional<ConditionCode> code = ConditionNamed(problem.code());
      if (code == ConditionCode::kQueueLostRecords) continue;  // It stops no client.
      ++problems;
      if (code && InfoOf(*code).severity == Severity::kCritical) ++critical_problems;
    }
    topic_lag += static_cast<double>(now.topic_lag());
    topic_lag_seconds = std::max(topic_lag_seconds, static_cast<double>(now.topic_lag_ms()) / 1e3);
    refused_dead_letters += static_cast<double>(now.refused_dead_letters());
    oldest_age_seconds =
        std::max(oldest_age_seconds, static_cast<double>(now.oldest_age_ms()) / 1e3);
    overdue_seconds = std::max(overdue_seconds, static_cast<double>(now.overdue_ms()) / 1e3);
    stalled_seconds =
        std::max(stalled_seconds, static_cast<double>(queues::StalledMs(queue)) / 1e3);
  }
};
using QueueSeriesByLabel = std::map<std::string, QueueSeries>;  // by stored name

// The series of "/" have no label `vhost`.
MetricFamilies::Labels LabelsOf(std::string_view stored) {
  MetricFamilies::Labels labels = {{"queue", std::string(queues::PlainName(stored))}};
  if (const std::string_view host = queues::VirtualHostNameOf(stored);
      host != queues::kDefaultVirtualHost)
    labels.push_back({"vhost", std::string(host)});
  return labels;
}

bool CanBeQueueLabel(std::string_view name) {
  return name != kTemporarySeries && name != kOtherSeries && EscapeText(name) == name;
}

// The oldest queues get series of their own, so that a new queue never displaces one.
QueueSeriesByLabel GroupQueues(absl::FunctionRef<void(QueueVisitor)> led, DeliveryPeaks* peaks,
                               size_t* count) {
  QueueSeriesByLabel series;
  std::multimap<std::pair<int64_t, uint64_t>, state::v1::QueueInfo> oldest;
  led([&](const state::v1::QueueInfo& queue) {
    ++*count;
    if (queues::IsTemporaryQueue(queue.definition())) return series[kTemporarySeries].Add(queue);
    const std::pair<int64_t, uint64_t> age(queue.created_ms(), queue.id());
    const bool full = oldest.size() == kMaxQueueSeries;
    if ((full && age >= oldest.rbegin()->first) ||
        !CanBeQueueLabel(queues::PlainName(queue.definition().name())))
      return series[kOtherSeries].Add(queue);
    if (full) series[kOtherSeries].Add(oldest.extract(std::prev(oldest.end())).mapped());
    oldest.emplace(age, queue);
  });
  DeliveryPeaks::Counters counters;
  for (const auto& [age, queue] : oldest) {
    QueueSeries& own = series[queue.definition().name()];
    own.Add(queue);
    own.counters = queue.statistics().counters();
    counters[{queue.definition().name(), queue.id()}] = &*own.counters;
  }
  if (peaks != nullptr) peaks->Raise(counters);
  return series;
}

void AddQueueGauges(MetricFamilies& page, const QueueSeriesByLabel& series) {
  const auto add = [&](const char* name, const char* help, double QueueSeries::*value) {
    const auto family = page.Gauges(name, help);
    for (const auto& [label, one] : series) family.Add(one.*value, LabelsOf(label));
  };
  add("varve_queue_ready_messages", "Messages that wait for a consumer.", &QueueSeries::ready);
  add("varve_queue_ready_bytes", "Size of the bodies of ready messages.",
      &QueueSeries::ready_bytes);
  add("varve_queue_unacknowledged_messages", "Messages that consumers hold.",
      &QueueSeries::unacknowledged);
  add("varve_queue_delayed_messages", "Messages that wait for a delay or a back-off.",
      &QueueSeries::delayed);
  add("varve_queue_overdue_seconds",
      "How late the oldest delayed message is that is due and still waits.",
      &QueueSeries::overdue_seconds);
  add("varve_queue_waiting_dead_letters", "Dead letters that no target has stored yet.",
      &QueueSeries::dead_letters);
  add("varve_queue_consumers", "Consumers of the queue.", &QueueSeries::consumers);
  add("varve_queue_oldest_age_seconds", "Age of the oldest ready message.",
      &QueueSeries::oldest_age_seconds);
  add("varve_queue_stalled_seconds",
      "How long messages have been ready without a delivery or an acknowledgement.",
      &QueueSeries::stalled_seconds);
  add("varve_queue_topic_lag_records", "Offsets of the queue's topic that it has not copied yet.",
      &QueueSeries::topic_lag);
  add("varve_queue_topic_lag_seconds",
      "Age of the oldest record that the queue has not copied yet.",
      &QueueSeries::topic_lag_seconds);
  add("varve_queue_problems", "Reasons why clients of the queue cannot make progress.",
      &QueueSeries::problems);
  add("varve_queue_critical_problems", "Problems of the queue whose condition is critical.",
      &QueueSeries::critical_problems);
  add("varve_queue_refused_dead_letters",
      "Dead letters that are kept, because no target takes them.",
      &QueueSeries::refused_dead_letters);
}

void AddQueueCounters(MetricFamilies& page, const QueueSeriesByLabel& series) {
  using Counts = state::v1::QueueCounters;
  const auto add = [&](const char* name, const char* help, uint64_t (Counts::*count)() const) {
    const auto family = page.Counters(name, help);
    for (const auto& [label, one] : series) {
      if (!one.counters) continue;
      family.Add(((*one.counters).*count)(), LabelsOf(label));
    }
  };
  add("varve_queue_published_total", "Messages that entered the queue.", &Counts::published);
  add("varve_queue_delivered_total", "Deliveries, including redeliveries.", &Counts::delivered);
  add("varve_queue_redelivered_total", "Deliveries of messages that were delivered before.",
      &Counts::redelivered);
  add("varve_queue_acknowledged_total", "Messages that consumers acknowledged.",
      &Counts::acknowledged);
  add("varve_queue_dead_letters_total", "Messages passed to the dead-letter exchange.",
      &Counts::dead_lettered);
  add("varve_queue_dropped_total", "Messages discarded for lack of a dead-letter target.",
      &Counts::dropped);
  add("varve_queue_duplicates_total", "Messages that deduplication dropped.", &Counts::duplicates);
  add("varve_queue_refused_total", "Messages that a length limit refused.", &Counts::refused);
  add("varve_queue_topic_records_lost_total",
      "Records that were deleted from the queue's topic before the queue copied them.",
      &Counts::topic_records_lost);
}

}  // namespace

void AddQueues(MetricFamilies& page, absl::FunctionRef<void(QueueVisitor)> led,
               DeliveryPeaks* peaks) {
  size_t count = 0;
  const QueueSeriesByLabel series = GroupQueues(led, peaks, &count);
  page.Gauge("varve_queues", "Queues led here.", count);
  AddQueueGauges(page, series);
  AddQueueCounters(page, series);
}

void AddQueueDrops(MetricFamilies& page, const queues::DropCounts& counts) {
  const auto family =
      page.Counters("varve_queue_discarded_messages_total",
                    "Messages that this broker dropped or refused, in all queues and exchanges.");
  for (size_t i = 0; i < counts.size(); ++i)
    family.Add(counts[i], {{"reason", std::string(queues::kDropReasons[i].name)}});
}

}  // namespace varve::server
