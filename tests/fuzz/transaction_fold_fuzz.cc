// Hostile keys and values among the transactions, and hostile markers: refused or understood.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "common/base/check.h"
#include "common/log/transaction_state.h"
#include "server/transactions/transaction_core.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace varve;          // NOLINT(google-build-using-namespace)
  using namespace varve::server;  // NOLINT(google-build-using-namespace)
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  if (const auto batch = RecordBatchView::Parse(bytes); batch.ok())
    DecodeMarker(*batch).status().IgnoreError();
  if (size == 0) return 0;
  const size_t key = std::min<size_t>(data[0], size - 1);
  TransactionCore core;
  if (!core.Load(bytes.substr(1, key), bytes.substr(1 + key)).ok()) return 0;
  // What was understood is written again as it is understood.
  const auto read = DecodeTransactionKey(bytes.substr(1, key));
  VARVE_CHECK(read.ok() && EncodeTransactionKey(*read) == bytes.substr(1, key));
  if (core.Begin(MonoTime{1}).ok()) core.EndOverdue({MonoTime{2}, WallTime{1}});
  return 0;
}
