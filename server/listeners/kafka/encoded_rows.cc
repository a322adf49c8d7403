#include "server/listeners/kafka/encoded_rows.h"

#include "server/api/memory_plan.h"

namespace varve::server::kafka {

ErrorCode EncodedRows::Keep(Gate& gate, const SharedBytes& frame) {
  // The copy has neither the frame's length prefix nor the encoder's spare capacity.
  const SharedBytes page = SharedBytes::Copy(frame.view().substr(sizeof(int32_t)));
  bytes_ += page.size();
  pages_.emplace_back(page, gate.Charge(nullptr, MemoryUse::kReplies, page.size()));
  const size_t share = gate.memory_limit(MemoryUse::kReplies);
  const bool too_large = bytes_ > share / 2 + kLargestTransferBytes;
  const bool must_wait = bytes_ > limits::kUncountedCallBytes &&
                         gate.memory_used(MemoryUse::kReplies) > share + kLargestTransferBytes;
  if (!too_large && !must_wait) return ErrorCode::NONE;
  *this = EncodedRows();
  return too_large ? ErrorCode::MESSAGE_TOO_LARGE : ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
}

void EncodedRows::MoveTo(Encoder& encoder) {
  encoder.Length(static_cast<int64_t>(count_), /*nullable=*/false, 0);
  for (auto& [page, memory] : pages_) encoder.AppendEncoded(std::move(page));
  *this = EncodedRows();
}

}  // namespace varve::server::kafka
