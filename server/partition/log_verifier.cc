#include "server/partition/log_verifier.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/limits.h"

namespace varve::server {
namespace {

// Consumers' reads wait behind one such read for each log that is being verified.
constexpr size_t kVerifierReadBytes = 256 * limits::kKiB;
constexpr Nanos kVerifierMemory = 10 * kSecond;

}  // namespace

bool LogVerifier::wanted() const {
  return asked_ && !replica_.stopped() && replica_.clock().Now() - *asked_ < kVerifierMemory;
}

bool LogVerifier::finished() const {
  const storage::PartitionLog& log = replica_.log();
  return std::max(next_, log.start().index) > std::min(through_, log.end().last_index);
}

absl::StatusOr<bool> LogVerifier::Check() {
  if (!wanted()) {
    begun_ = replica_.clock().Now();
    next_ = Index{1};
    through_ = replica_.log().end().last_index;
    failure_ = absl::OkStatus();
  }
  asked_ = replica_.clock().Now();
  if (finished()) return true;
  if (!reading_) ReadNext();
  if (!failure_.ok()) return failure_;
  return false;
}

void LogVerifier::ReadNext() {
  if (finished() || !wanted()) return;
  reading_ = true;
  const Index from = std::max(next_, replica_.log().start().index);
  replica_.log().Read(
      from, std::min(through_, replica_.log().end().last_index), kVerifierReadBytes,
      replica_.Guard([this, pass = begun_](const absl::StatusOr<storage::ReadResult>& read) {
        reading_ = false;
        // A trim may have overtaken the read.
        if (pass != begun_ || ReasonOf(read.status()) == Reason::OFFSET_OUT_OF_RANGE) return;
        failure_ = read.status();
        if (!read.ok() || read->entries.empty()) return;
        next_ = read->entries.back().header.last_index + 1;
        ReadNext();
      }));
}

// ReplicaHealth reports the damage that the log has recorded.
void LogVerifier::AddConditions(std::vector<Condition>* out) const {
  if (failure_.ok() || !wanted() || finished() || !replica_.log().damaged_ranges().empty()) return;
  const NodeId node = replica_.self().node;
  out->push_back(
      {ConditionCode::kDamaged, replica_.clock().Now() - begun_,
       StrCat("no other replica is replaced while node ", node,
              " cannot read its log; check its disk, and restart it: ", MessageOf(failure_)),
       node, replica_.group()});
}

}  // namespace varve::server
