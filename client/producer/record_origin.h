// RecordOrigin: when and by whom a record was sent. It travels with the record until its report.
#ifndef VARVE_CLIENT_PRODUCER_RECORD_ORIGIN_H_
#define VARVE_CLIENT_PRODUCER_RECORD_ORIGIN_H_

#include <cstdint>
#include <memory>
#include <vector>

namespace varve::client {

class RecordSender;

using FlushNumber = uint64_t;
inline constexpr FlushNumber kLastFlush = UINT64_MAX;

// The two numbers differ only for a record that a delivery callback has sent.
struct FlushTicket {
  FlushNumber sent_before = 0;   // the first flush that was called after the record was sent
  FlushNumber awaited_from = 0;  // the first flush that waits for the record
  bool operator==(const FlushTicket&) const = default;
};

// How the program learns of a record's failure. A hook does not count as a callback.
enum class ReportedBy : uint8_t { kFlush, kCallback, kSendSync };

struct RecordOrigin {
  FlushTicket ticket;
  // Null for a callback outside a scope, or if its thread is ending.
  RecordSender* sender = nullptr;
  ReportedBy reported_by = ReportedBy::kFlush;
  bool from_log_sink = false;
  bool operator==(const RecordOrigin&) const = default;
};

// Consecutive records with the same origin.
struct OriginRun {
  OriginRun(const RecordOrigin& of, uint32_t count);

  RecordOrigin origin;
  uint32_t records;
  std::shared_ptr<RecordSender> owned_sender;  // keeps origin.sender alive
};

inline void AppendOrigin(const RecordOrigin& origin, std::vector<OriginRun>& runs) {
  if (runs.empty() || runs.back().origin != origin) runs.emplace_back(origin, 0);
  ++runs.back().records;
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_RECORD_ORIGIN_H_
