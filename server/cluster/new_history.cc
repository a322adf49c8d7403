#include "server/cluster/new_history.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/api/backup_service.h"
#include "varve/state/v1/mirror.pb.h"

namespace varve::server {
namespace {

// The terms count from 2025-01-01, and last until 2057. An earlier time wraps around.
uint64_t TermsSinceOrigin(WallTime now) {
  constexpr int64_t kOriginMs = 1'735'689'600'000;
  return static_cast<uint64_t>((now.value() - kOriginMs) / kMsPerTerm);
}

}  // namespace

uint64_t ClockInTerms(WallTime now) {
  const uint64_t terms = TermsSinceOrigin(now);
  return terms >= kTermsSkippedWithoutClock && terms <= kLastClockTerm ? terms : 0;
}

Term FirstTermAfter(Term used, WallTime now) {
  const uint64_t clock = ClockInTerms(now);
  const uint64_t term = std::max(clock, used.value() + kTermsLeftForLostElections + 1);
  if (clock != 0 && term - clock <= 2 * kTermsLeftForLostElections) return Term(term);
  // This clock is wrong, or that of an earlier history was. It still tells histories apart.
  constexpr uint64_t kTermsOfWrongClock = uint64_t{1} << 22;
  return std::min(used + kTermsSkippedWithoutClock + TermsSinceOrigin(now) % kTermsOfWrongClock,
                  kMaxTerm);
}

Term LeastTermOf(const TopicEntry& topic, const PartitionPlacement& placement) {
  const Term promoted(topic.mirror != nullptr ? topic.mirror->first_term() : 0);
  return std::min(std::max(promoted, placement.recovery_term), kMaxTerm);
}

// Kafka and releases up to 0.3.0 count from 0. A cluster's first 100,000 ranges stay below 2^53,
// which JSON readers represent exactly.
int64_t FirstProducerIdAfter(int64_t next, uint64_t random) {
  constexpr int64_t kLowest = int64_t{1} << 44;
  constexpr int64_t kLeastStep = int64_t{1} << 34;
  if (next < kLowest) return kLowest + static_cast<int64_t>(random % (uint64_t{1} << 52));
  if (next > INT64_MAX / 2) return next;
  return next + kLeastStep + static_cast<int64_t>(random % kLeastStep);
}

absl::Status CheckOffsetGap(int64_t asked) {
  if (asked >= kRandomOffsetGap && asked <= kMaxRestoreOffsetGap) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "the offset gap must be from 0 to ",
                   kMaxRestoreOffsetGap, ", or random");
}

std::string AskForOffsetGap(std::string_view option) {
  return StrCat("Choose ", option,
                "random if a job stores its offsets outside the cluster, as Flink and Spark do, "
                "because it would otherwise skip new records without an error. Choose ",
                option,
                "0 if all consumers commit to their groups, as Kafka Streams does, because a gap "
                "looks like lag to them, and holds up Spark while it has maxOffsetsPerTrigger.");
}

// The message has both sentences, because a program with generated stubs shows no advice.
absl::Status OffsetGapNotChosen(std::string_view what) {
  absl::Status why = MakeError(Reason::INVALID_REQUEST, what, " requires an offset gap. ",
                               AskForOffsetGap("--offset-gap "));
  SetErrorDetail("advice",
                 "Nothing was changed. In a request, the field is offset_gap, and -1 is random.",
                 &why);
  return why;
}

// The gap takes one empty batch for every 2^31 offsets.
int64_t ChooseOffsetGap(int64_t asked, const DirectoryId& id, uint64_t salt) {
  if (asked != kRandomOffsetGap) return asked;
  constexpr int kGapBits = 38;
  constexpr uint64_t kGoldenRatio = 0x9E3779B97F4A7C15;
  const uint64_t random = (RandomWordOf(id, 0) + salt) * kGoldenRatio;
  return static_cast<int64_t>((uint64_t{1} << kGapBits) + (random >> (64 - kGapBits)));
}

void PlaceGapAfter(Offset copied, size_t partition, varve::state::v1::TopicMirror* mirror) {
  const int64_t gap = mirror->offset_gap();
  if (gap <= 0) return;
  const auto number = static_cast<int>(partition);
  while (mirror->first_client_offsets_size() <= number) mirror->add_first_client_offsets(0);
  const int64_t end = std::clamp<int64_t>(copied.value(), 0, INT64_MAX - gap) + gap;
  if (end > mirror->first_client_offsets(number)) mirror->set_first_client_offsets(number, end);
}

std::string DescribeEnds(const std::string& topic, const std::map<PartitionId, Offset>& ends,
                         int64_t gap, size_t most_listed) {
  std::string text = StrCat(topic, ":");
  if (ends.size() > most_listed) {
    const auto [lowest, highest] = std::minmax_element(
        ends.begin(), ends.end(), [](const auto& a, const auto& b) { return a.second < b.second; });
    text += StrCat(" its ", ends.size(), " partitions end at offsets from ", lowest->second, " to ",
                   highest->second, ";");
  } else {
    for (const auto& [partition, end] : ends)
      text += StrCat(" partition ", partition, " ends at offset ", end, ";");
  }
  if (gap == 0) return text + " new records follow without a gap";
  return StrCat(text, " new records follow a gap of ", gap, " offsets");
}

std::string DescribeRisk(int64_t gap, const std::string& option) {
  if (gap > 0)
    return "a job that advances by a fixed number of offsets, such as Spark with "
           "maxOffsetsPerTrigger, must run without that limit until it has passed the gap";
  return StrCat("a consumer that stores its offsets elsewhere and has read beyond these ends can ",
                "skip new records: move it back to the ends, or restore again with ", option);
}

uint64_t RandomWordOf(const DirectoryId& id, size_t word) {
  uint64_t value = 0;
  for (size_t i = 0; i < 8; ++i) value = value << 8 | id.bytes[8 * word + i];
  return value;
}

}  // namespace varve::server
