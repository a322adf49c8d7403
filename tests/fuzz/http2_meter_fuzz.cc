// Any bytes as both directions of an HTTP/2 connection, through the meter with its WindowUpdates
// and LateTrailers. Only whole window updates may be delayed, only whole trailers and resets may be
// removed, the meter writes whole frames, and a closed connection holds no memory.
// The input is a list of reads: u8 (0: client, 1: gRPC, 2: time passes), u8 and the bytes.
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "server/api/gate.h"
#include "server/listeners/grpc/transport/call_counts.h"
#include "server/listeners/grpc/transport/http2_cursor.h"
#include "server/listeners/grpc/transport/http2_meter.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server {
namespace {

// One direction of the connection.
struct FrameLog {
  explicit FrameLog(size_t preface_bytes) : cursor(preface_bytes) {}
  // Returns whether the bytes are whole WINDOW_UPDATE frames.
  bool Read(std::string_view bytes) {
    bool only_updates = cursor.between_frames();
    const auto ends_call = [this] {
      return cursor.is(Http2Cursor::kReset) ||
             (cursor.is(Http2Cursor::kHeaders) && cursor.ends_stream());
    };
    cursor.Advance(
        bytes,
        [&] {
          only_updates = only_updates && cursor.is(Http2Cursor::kWindowUpdate);
          if (!ends_call()) other_frames += cursor.header();
        },
        [&](std::string_view payload) {
          if (!ends_call()) other_frames += payload;
        });
    return only_updates && cursor.between_frames();
  }
  Http2Cursor cursor;
  std::string other_frames;  // all but trailers and resets
};

void CheckWholeFrames(std::string_view bytes) {
  FrameLog frames(0);
  frames.Read(bytes);
  VARVE_CHECK(frames.cursor.between_frames());
}

void MeterConnection(RelayMeter& meter, SimScheduler& scheduler, std::string_view input) {
  FrameLog sent(http2::kPrefaceBytes), written(0), received(0);
  for (ByteReader in(input); in.remaining() > 0 && !meter.failed();) {
    const int source = in.Get<uint8_t>() % 3;
    std::string bytes(in.GetBytes(in.Get<uint8_t>()));
    if (!in.ok()) break;
    if (source == 2) {
      scheduler.RunFor(static_cast<Nanos>(1 + bytes.size()) * kSecond);
      const RelayStep step = meter.OnTick(/*library_reads=*/true);
      CheckWholeFrames(step.to_client);
      CheckWholeFrames(step.to_library);
      VARVE_CHECK(step.to_client.empty() || written.cursor.may_insert());
      VARVE_CHECK(step.to_library.empty() || sent.cursor.may_insert());
    } else if (source == 0 && !bytes.empty() && meter.Allowance() >= bytes.size()) {
      const bool only_updates = sent.Read(bytes);
      VARVE_CHECK(!meter.OnInput(bytes) || only_updates);
    } else if (source == 1 && !bytes.empty()) {
      const bool only_updates = written.Read(bytes);
      std::span<char> left(bytes);
      VARVE_CHECK(!meter.OnOutput(&left) || only_updates);
      received.Read({left.data(), left.size()});
      VARVE_CHECK(received.other_frames == written.other_frames &&
                  received.cursor.left() == written.cursor.left());
    }
  }
  CheckWholeFrames(meter.Farewell());
}

void CheckMeter(std::string_view input) {
  SimScheduler scheduler(1);
  Gate gate(scheduler.clock());
  CallCounts counts;
  const auto client = std::make_shared<ClientShare>();
  MeterConnection(*NewHttp2Meter(
                      gate, scheduler.clock(), client, counts, [] { return std::string(); }, [] {},
                      [](std::string_view) {}),
                  scheduler, input);
  VARVE_CHECK(counts.over_budget == 0 && gate.memory_used(MemoryUse::kRequests) == 0 &&
              gate.memory_used(MemoryUse::kStreams) == 0);
}

}  // namespace
}  // namespace varve::server

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  varve::server::CheckMeter({reinterpret_cast<const char*>(data), size});
  return 0;
}
