#include "server/partition/log/readable_run.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

constexpr int64_t kMostDamageProbes = 4096;
constexpr size_t kRunReadBytes = size_t{1} << 20;
constexpr int kSingleReadsAfterFailure = 64;

}  // namespace

ReadableRun::ReadableRun(storage::PartitionLog& log, Index committed, Offset from, Offset end,
                         Reply<Found> done)
    : log_(log),
      committed_(committed),
      end_(end),
      stride_((end.value() - from.value()) / kMostDamageProbes + 1),
      probed_(from),
      run_{end, end},
      done_(std::move(done)) {
  Read(from, 1, [this, from](Offset reached) {
    if (reached > from) run_ = {from, reached};
    probed_ = from + 1;
    FindStart();
  });
}

template <class Next>
void ReadableRun::Read(Offset at, size_t max_bytes, Next next) {
  auto take = [this, at, next](const absl::StatusOr<storage::ReadResult>& read) {
    // A missing file may come back, so its records must not be left out.
    if (ReasonOf(read.status()) == Reason::DATA_LOSS && !storage::IsFileMissing(read.status()))
      return next(at);
    if (!read.ok()) return Finish(read.status());
    Offset reached = at;
    for (const Entry& entry : read->entries)
      if (entry.header.base_offset <= reached)
        reached = std::max(reached, entry.header.next_offset());
    if (reached > at) return next(std::min(reached, end_));
    Finish(MakeError(Reason::OFFSET_NOT_AVAILABLE, "the log lacks offset ", at));
  };
  log_.ReadOffset(at, committed_, max_bytes, lifetime_.Guard(std::move(take)));
}

// Strides through the damage until a read succeeds, and then bisects the last stride.
void ReadableRun::FindStart() {
  if (probed_ >= run_.from) return FindEnd();
  const Offset at = run_.from == end_ ? std::min(probed_ + (stride_ - 1), end_ - 1)
                                      : probed_ + (run_.from.value() - probed_.value()) / 2;
  Read(at, 1, [this, at](Offset reached) {
    if (reached > at) {
      run_ = {at, reached};
    } else {
      probed_ = at + 1;
    }
    FindStart();
  });
}

void ReadableRun::FindEnd() {
  if (run_.to == end_) return Finish(run_);
  const bool single = single_reads_ > 0;
  Read(run_.to, single ? 1 : kRunReadBytes, [this, single](Offset reached) {
    const bool failed = reached == run_.to;
    if (failed && single) return Finish(run_);
    single_reads_ = failed ? kSingleReadsAfterFailure : std::max(single_reads_ - 1, 0);
    run_.to = reached;
    FindEnd();
  });
}

void ReadableRun::Finish(absl::StatusOr<Found> outcome) {
  std::exchange(done_, nullptr)(std::move(outcome));
}

}  // namespace varve::server
