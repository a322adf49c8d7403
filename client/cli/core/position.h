// Where `varve consume --from` begins.
#ifndef VARVE_CLIENT_CLI_CORE_POSITION_H_
#define VARVE_CLIENT_CLI_CORE_POSITION_H_

#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "varve/admin.h"
#include "varve/reader.h"
#include "varve/status.h"

namespace varve::cli {

// A StartPosition, or so many records before the end of each partition.
struct FromPosition {
  enum class Kind { kAbsolute, kBeforeEnd };
  Kind kind = Kind::kAbsolute;
  StartPosition position;
  int64_t records_before_end = 0;  // kBeforeEnd
  // Set if the text had a leader epoch or a topic id. `position` has its offset.
  std::optional<LogPosition> whole = {};
};

// "start" or "earliest", "end" or "latest", "1234" (an offset), "-100" (the last 100 of each
// partition), "@2h" (two hours before `now_ms`), "@1714564800000" (milliseconds) or an RFC 3339
// time. A time refers to the records' timestamps, or after "appended:" to their append times.
Result<FromPosition> ParsePosition(std::string_view text, int64_t now_ms);
// The same, or OFFSET:LEADER_EPOCH:TOPIC_ID. The caller must check `whole` against the log.
Result<FromPosition> ParseWholePosition(std::string_view text, int64_t now_ms);

// This machine's time in milliseconds since the epoch.
int64_t UnixTimeMs();

// Where each partition starts. Only kBeforeEnd contacts the brokers. It reads the last records to
// count them, because transaction markers, aborted records and compaction leave offsets without a
// record. Fails if nothing arrives for `timeout`.
Result<std::vector<Assignment>> ResolvePositions(const Client& client, std::string_view topic,
                                                 const std::vector<uint32_t>& partitions,
                                                 const FromPosition& from, ReadIsolation isolation,
                                                 std::chrono::milliseconds timeout);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_POSITION_H_
