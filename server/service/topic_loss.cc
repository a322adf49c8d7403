#include "server/service/topic_loss.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/base/error.h"

namespace varve::server {
namespace {

// The answer is the first offset that the shortening does not reach.
LookUpItem QuestionAbout(const Shortening& shortening, GroupId group, WallTime now) {
  LookUpItem item{group, EndPosition{}};
  item.purpose = LookUpPurpose::kLastBytes;
  switch (shortening.reach) {
    case Shortening::Reach::kOlder:
      if (const int64_t age = shortening.limit - kLossHorizonMs; age > 0)
        return {group, TimePosition{WallTime(std::max<int64_t>(0, now.value() - age))}};
      break;
    case Shortening::Reach::kBeyondSize:
      item.last_bytes = static_cast<uint64_t>(shortening.limit);
      break;
    case Shortening::Reach::kRemote:
      item.purpose = LookUpPurpose::kLocalStart;
      break;
    case Shortening::Reach::kAny:
      break;
  }
  return item;
}

// `whole` is an answer that has the partition's bounds and gaps.
uint64_t RecordsBelow(Offset end, const LookUpResult& whole) {
  const Offset start = whole.bounds.log_start;
  end = std::clamp(end, start, whole.bounds.high_watermark);
  return static_cast<uint64_t>(end - start - whole.gaps.Count({start, end}));
}

std::string DescribeAmount(const v1::TopicLoss& loss) {
  const uint32_t unanswered = loss.unanswered_partitions();
  std::string known = loss.records() == 0
                          ? "no records"
                          : StrCat("up to ", loss.records(), " of ", loss.total_records(),
                                   loss.total_records() == 1 ? " record" : " records");
  if (unanswered == 0) return known;
  return StrCat(loss.records() == 0 ? "" : known + ", and ", "an unknown number of records in ",
                unanswered, unanswered == 1 ? " partition" : " partitions",
                " that could not be asked");
}

}  // namespace

TopicRisk RiskOf(TopicRef topic, std::vector<Shortening> shortenings) {
  std::vector<PartitionId> partitions;
  partitions.reserve(topic->partitions.size());
  for (uint32_t i = 0; i < topic->partitions.size(); ++i) partitions.emplace_back(i);
  return {std::move(topic), std::move(partitions), std::move(shortenings)};
}

size_t TopicRisk::question_count() const { return partitions.size() * (1 + shortenings.size()); }

// The first question about a partition is for its bounds and gaps.
std::vector<LookUpItem> TopicRisk::Questions(WallTime now) const {
  std::vector<LookUpItem> items;
  for (const PartitionId partition : partitions) {
    const GroupId group = topic->partitions[partition.value()].group;
    items.push_back(QuestionAbout(Shortening{}, group, now));
    for (const Shortening& shortening : shortenings)
      items.push_back(QuestionAbout(shortening, group, now));
  }
  return items;
}

std::optional<v1::TopicLoss> TopicRisk::CountLoss(std::span<const LookUpResult> answers) const {
  v1::TopicLoss loss;
  std::vector<bool> acts(shortenings.size(), deletes_topic);
  for (size_t i = 0; i < partitions.size(); ++i) {
    const auto own = answers.subspan(i * (1 + acts.size()), 1 + acts.size());
    if (!std::ranges::all_of(own, [](const LookUpResult& one) { return one.status.ok(); })) {
      loss.set_unanswered_partitions(loss.unanswered_partitions() + 1);
      acts.assign(acts.size(), true);
      continue;
    }
    const bool refused = before > own[0].bounds.high_watermark;
    uint64_t most = 0;
    for (size_t k = 0; k < acts.size() && !refused; ++k) {
      const Offset reached = own[1 + k].offset;
      const uint64_t records = RecordsBelow(std::min(reached, before.value_or(reached)), own[0]);
      if (records > 0) acts[k] = true;
      most = std::max(most, records);
    }
    loss.set_records(loss.records() + most);
    loss.set_total_records(loss.total_records() + RecordsBelow(own[0].offset, own[0]));
  }
  std::string effect;
  for (size_t k = 0; k < acts.size(); ++k)
    if (acts[k]) effect += StrCat(effect.empty() ? "" : "; ", shortenings[k].text);
  if (effect.empty()) return std::nullopt;
  loss.set_topic(topic->name);
  loss.set_effect(StrCat(effect, ": ", DescribeAmount(loss)));
  return loss;
}

void TopicRisk::AddTrims(std::span<const LookUpResult> answers,
                         v1::PreviewTopicChangeReply* reply) const {
  for (size_t i = 0; i < partitions.size(); ++i) {
    const LookUpResult& whole = answers[i * (1 + shortenings.size())];
    const Offset end = whole.bounds.high_watermark;
    absl::Status status = whole.status;
    if (status.ok() && before > end)
      status = MakeError(Reason::OFFSET_OUT_OF_RANGE, "offset ", before.value_or(end),
                         " is beyond the end of partition ", partitions[i], ", ", end);
    v1::TrimPreview* trim = reply->add_trims();
    trim->set_partition(partitions[i].value());
    if (status.ok()) {
      trim->set_log_start(whole.bounds.log_start.value());
      trim->set_new_log_start(std::max(before.value_or(end), whole.bounds.log_start).value());
    } else {
      trim->set_error_reason(std::string(InfoOf(ReasonOf(status)).name));
      trim->set_error_message(std::string(MessageOf(status)));
    }
  }
}

}  // namespace varve::server
