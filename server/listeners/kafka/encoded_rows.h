// EncodedRows: a response's array that may have millions of elements.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_ENCODED_ROWS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_ENCODED_ROWS_H_

#include <cstddef>
#include <utility>
#include <vector>

#include "server/api/gate.h"
#include "server/listeners/kafka/call.h"

namespace varve::server::kafka {

// Kafka's listings have no pages, so the whole response must be in memory at once. This class keeps
// the rows in wire format only, and counts them against the memory for replies. Not thread-safe.
class EncodedRows {
 public:
  // Returns MESSAGE_TOO_LARGE if the rows can never fit, and COORDINATOR_LOAD_IN_PROGRESS, which
  // clients retry, if other replies hold the memory. An error drops all rows.
  template <class Row>
  [[nodiscard]] ErrorCode Add(const Call& call, const ApiInfo& api, std::vector<Row> rows) {
    if (rows.empty()) return ErrorCode::NONE;
    Encoder encoder(api, call.version());
    for (Row& row : rows) Visit(encoder, row);
    count_ += rows.size();
    return Keep(call.services().gate, std::move(encoder).Finish().front());
  }
  // Writes the array. The connection counts its memory from then on.
  void MoveTo(Encoder& encoder);

 private:
  ErrorCode Keep(Gate& gate, const SharedBytes& frame);

  size_t count_ = 0;
  size_t bytes_ = 0;
  std::vector<std::pair<SharedBytes, MemoryPermit>> pages_;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_ENCODED_ROWS_H_
