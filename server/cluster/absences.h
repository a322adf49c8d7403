// Absences: the spans of wall-clock time in which this broker did not run.
#ifndef VARVE_SERVER_CLUSTER_ABSENCES_H_
#define VARVE_SERVER_CLUSTER_ABSENCES_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/types.h"

namespace varve::server {

// A pure value. The broker was stopped, its machine slept or was off, or the clock skipped the
// span. Only the latest spans are kept, so older ones count as running.
class Absences {
 public:
  static constexpr size_t kMaxSpans = 64;

  // The clock went from one reading to the other. A step back takes the spans after it back.
  void Note(WallTime from, WallTime to);
  [[nodiscard]] int64_t MsSince(WallTime since) const;

  void Encode(ByteWriter* out) const;
  // Accepts hostile input, of which it keeps no span.
  static Absences Decode(ByteReader* in);
  bool operator==(const Absences&) const = default;

 private:
  struct Span {
    WallTime from;
    WallTime to;
    bool operator==(const Span&) const = default;
  };
  void EndBy(WallTime now);

  std::vector<Span> spans_;  // disjoint, the oldest first
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_ABSENCES_H_
