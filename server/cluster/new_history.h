// The rules by which a restore, a mirror's promotion and a recovery begin a new history. Clients of
// the former history may keep running, so the new one must not repeat its leader epochs or producer
// ids, and may leave its offsets unused (docs/internals/recovery.md). All functions are pure.
#ifndef VARVE_SERVER_CLUSTER_NEW_HISTORY_H_
#define VARVE_SERVER_CLUSTER_NEW_HISTORY_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "common/env/clock.h"
#include "server/cluster/topic_entry.h"

namespace varve::server {

// A history that begins under a wrong clock skips so many terms, so every first term is above it.
inline constexpr uint64_t kTermsSkippedWithoutClock = 100'000;
// Every history skips more terms than this after the highest one that it knows of.
inline constexpr uint64_t kTermsLeftForLostElections = 16;
inline constexpr int64_t kMsPerTerm = 500;
inline constexpr uint64_t kLastClockTerm = kMaxTerm.value() - (uint64_t{1} << 26);

// The term that belongs to this time, or 0 if the clock is plainly wrong.
uint64_t ClockInTerms(WallTime now);
// The first term of a new history, if `used` is the highest one that is known. Kafka clients ignore
// a leader epoch that falls, and it has only 31 bits, so it follows the clock.
Term FirstTermAfter(Term used, WallTime now);
// The term that a partition must reach because of its topic's promotion or its latest recovery.
Term LeastTermOf(const TopicEntry& topic, const PartitionPlacement& placement);

// The first of a new range of producer ids. `next` follows the ids that are known to be issued, and
// is 0 for a new cluster.
int64_t FirstProducerIdAfter(int64_t next, uint64_t random);

// INVALID_REQUEST unless an operator may ask for this gap.
absl::Status CheckOffsetGap(int64_t asked);
// Says who needs which gap, for the refusal of an operation that lacks the choice. `option` is
// followed by its value.
std::string AskForOffsetGap(std::string_view option);
// INVALID_REQUEST for a request without a gap. `what` names the operation.
absl::Status OffsetGapNotChosen(std::string_view what);
// The number of offsets to leave unused. A random gap is larger than a lost history can have been,
// and two histories hardly ever assign the same offset. Its size follows from `id` and `salt`.
int64_t ChooseOffsetGap(int64_t asked, const DirectoryId& id, uint64_t salt);
// A mirrored log must keep the offsets of its source, so its gap waits for the promotion. This
// moves the end of that gap up, so that the whole gap follows the offset `copied`.
void PlaceGapAfter(Offset copied, size_t partition, varve::state::v1::TopicMirror* mirror);
// Tells the operator where the partitions of a topic end, and where their new records begin. Of
// more than `most_listed` partitions, it gives only the lowest and the highest end.
std::string DescribeEnds(const std::string& topic, const std::map<PartitionId, Offset>& ends,
                         int64_t gap, size_t most_listed = SIZE_MAX);
// Tells the operator which consumers are at risk with this gap. `option` sets the gap.
std::string DescribeRisk(int64_t gap, const std::string& option);

// One of the two halves of a directory's id, which is random.
uint64_t RandomWordOf(const DirectoryId& id, size_t word);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_NEW_HISTORY_H_
