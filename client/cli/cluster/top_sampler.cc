#include "client/cli/cluster/top_sampler.h"

#include <algorithm>
#include <future>
#include <memory>

#include "client/cli/core/position.h"
#include "common/base/strings.h"
#include "varve/queue.h"

namespace varve::cli {
namespace {

void AddRate(std::optional<double> rate, std::optional<double>& sum) {
  if (rate) sum = sum.value_or(0) + *rate;
}

// A group that was not described, or did not answer, has only its summary.
Result<std::vector<GroupDescription>> DescribeTopGroups(const Client& client) {
  constexpr size_t kRequestsAtOnce = 20;
  Admin admin(client);
  Result<GroupSurvey> survey = admin.ListGroups();
  if (!survey.ok()) return survey.status();
  std::vector<GroupDescription> groups(survey->groups.size());
  std::stable_partition(survey->groups.begin(), survey->groups.end(),
                        [](const GroupSummary& group) { return group.members > 0; });
  for (size_t i = 0; i < groups.size(); ++i) groups[i].summary = survey->groups[i];
  const size_t count = std::min(groups.size(), kMaxTopGroups);
  for (size_t first = 0; first < count; first += kRequestsAtOnce) {
    std::vector<std::future<Result<GroupDescription>>> answers;
    for (size_t i = first; i < std::min(count, first + kRequestsAtOnce); ++i) {
      auto answer = std::make_shared<std::promise<Result<GroupDescription>>>();
      answers.push_back(answer->get_future());
      admin.DescribeGroupAsync(groups[i].summary.group, [answer](Result<GroupDescription> group) {
        answer->set_value(std::move(group));
      });
    }
    for (size_t i = 0; i < answers.size(); ++i)
      if (Result<GroupDescription> group = answers[i].get(); group.ok())
        groups[first + i] = std::move(*group);
  }
  return groups;
}

}  // namespace

Result<TopFrame> TopSampler::Sample() {
  const auto began = std::chrono::steady_clock::now();
  TopFrame frame;
  frame.time_ms = UnixTimeMs();
  // Each request may wait for the same unresponsive broker.
  auto partitions =
      std::async(std::launch::async, [&] { return Admin(client_).DescribePartitions(""); });
  auto groups = std::async(std::launch::async, [&] { return DescribeTopGroups(client_); });
  auto queues = std::async(std::launch::async, [&] { return QueueClient(client_).ListAll(); });
  const Result<ClusterStatus> cluster = Admin(client_).DescribeHealth();
  if (!cluster.ok()) return cluster.status();
  seconds_ = std::chrono::duration<double>(began - std::exchange(sampled_, began)).count();
  previous_ = std::exchange(current_, {});
  frame.conditions = cluster->conditions.size();
  for (const BrokerStatus& broker : cluster->brokers) frame.brokers[broker.node].status = broker;
  const auto answered = [&](const char* part, const Status& status) {
    if (!status.ok()) frame.warnings.push_back(StrCat(part, " are missing: ", status.message()));
    return status.ok();
  };
  if (const auto all = partitions.get(); answered("topics", all.status())) AddTopics(*all, frame);
  if (const auto all = groups.get(); answered("groups", all.status())) AddGroups(*all, frame);
  if (const auto all = queues.get(); answered("queues", all.status())) AddQueues(*all, frame);
  return frame;
}

std::optional<double> TopSampler::Rate(const std::string& counter, int64_t value) {
  current_[counter] = value;
  const auto before = previous_.find(counter);
  if (before == previous_.end()) return std::nullopt;
  // Retention and offset resets make counters fall.
  return static_cast<double>(std::max<int64_t>(0, value - before->second)) / seconds_;
}

void TopSampler::AddTopics(const PartitionSurvey& survey, TopFrame& frame) {
  for (const PartitionReport& partition : survey.partitions) {
    if (partition.topic.empty() || partition.topic.starts_with('@')) continue;
    TopFrame::Topic& topic = frame.topics[partition.topic];
    const PartitionStatus* leader = partition.leader();
    ++topic.partitions;
    if (leader == nullptr || leader->under_replicated) ++topic.unhealthy;
    if (leader == nullptr || !leader->serving) continue;
    topic.size_bytes += leader->size_bytes;
    // The record rate counts offsets, so it includes transaction markers. The byte rate is the
    // growth of the log, so it is too low in an interval in which a segment is deleted.
    const auto records = Rate(StrCat("records ", partition.group_id), leader->high_watermark);
    AddRate(records, topic.records_per_second);
    if (const auto broker = frame.brokers.find(leader->node); broker != frame.brokers.end())
      AddRate(records, broker->second.records_per_second);
    AddRate(Rate(StrCat("bytes ", partition.group_id, " ", leader->node),
                 static_cast<int64_t>(leader->size_bytes)),
            topic.bytes_per_second);
  }
}

void TopSampler::AddGroups(const std::vector<GroupDescription>& groups, TopFrame& frame) {
  for (const GroupDescription& described : groups) {
    TopFrame::Group& group = frame.groups[described.summary.group];
    group.members = described.summary.members;
    for (const GroupPartition& each : described.partitions) {
      if (each.lag_records) group.lag_records = group.lag_records.value_or(0) + *each.lag_records;
      if (each.committed < 0) continue;
      AddRate(Rate(StrCat("committed ", each.partition.topic, " ", each.partition.partition, " ",
                          described.summary.group),
                   each.committed),
              group.records_per_second);
    }
  }
}

void TopSampler::AddQueues(const std::vector<QueueDescription>& queues, TopFrame& frame) {
  for (const QueueDescription& queue : queues) {
    const QueueStatistics& counts = queue.statistics;
    const std::string key = queue.virtual_host + "\n" + queue.name;
    frame.queues[{queue.virtual_host, queue.name}] = {
        counts, Rate("published " + key, static_cast<int64_t>(counts.published)),
        Rate("acknowledged " + key, static_cast<int64_t>(counts.acknowledged))};
  }
}

}  // namespace varve::cli
