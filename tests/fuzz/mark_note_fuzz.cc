// Any bytes as a note of marks: refused by name, or read and written again to the same content.
#include <cstdint>
#include <string_view>

#include "common/base/check.h"
#include "common/base/error.h"
#include "server/cluster/mark_note.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace varve;  // NOLINT(google-build-using-namespace)
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const auto note = server::DecodeMarkNote(bytes, NodeId{1}, NodeId{2});
  if (!note.ok()) {
    VARVE_CHECK(ReasonOf(note.status()) == Reason::DATA_LOSS, MessageOf(note.status()));
    return 0;
  }
  const auto again = server::DecodeMarkNote(server::EncodeMarkNote(*note), NodeId{1}, NodeId{2});
  VARVE_CHECK(again.ok() && again->said.now == note->said.now &&
              again->said.recovered == note->said.recovered &&
              again->remembered == note->remembered &&
              again->max_feature_level == note->max_feature_level &&
              again->peer_address == note->peer_address && again->lag == note->lag);
  VARVE_CHECK(note->lag.size() <= server::kMaxLagRanges);
  VARVE_CHECK(again->disk_latency_ms == note->disk_latency_ms);
  // The rule takes any marks.
  (void)storage::JudgeMark(note->said, note->remembered);
  (void)storage::JudgePeer(note->said, note->remembered);
  return 0;
}
