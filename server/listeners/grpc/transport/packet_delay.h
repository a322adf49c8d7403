// PacketDelay: decides which bytes of an HTTP/2 connection may wait for the next ones.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_PACKET_DELAY_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_PACKET_DELAY_H_

#include <cstdint>
#include <string_view>

#include "server/listeners/grpc/transport/http2_cursor.h"
#include "server/listeners/grpc/transport/window_updates.h"

namespace varve::server {

// Applies WindowUpdates to both directions. Not thread-safe.
class PacketDelay {
 public:
  enum class From : uint8_t { kClient, kLibrary };

  void OpenStream(uint32_t stream) {
    client_.OpenStream(stream);
    library_.OpenStream(stream);
  }
  void CloseStream(uint32_t stream) {
    client_.CloseStream(stream);
    library_.CloseStream(stream);
  }

  // Advances the sender's cursor, and returns whether the bytes may wait.
  bool Advance(From from, Http2Cursor& cursor, std::string_view bytes, const auto& on_frame,
               const auto& on_payload) {
    WindowUpdates& sender = from == From::kClient ? client_ : library_;
    WindowUpdates& receiver = from == From::kClient ? library_ : client_;
    const bool begins_frame = cursor.between_frames();
    cursor.Advance(
        bytes,
        [&] {
          sender.OnFrame(cursor.header());
          if (cursor.is(Http2Cursor::kData))
            receiver.OnDataReceived(cursor.stream(), static_cast<int64_t>(cursor.left()));
          on_frame();
        },
        [&](std::string_view payload) {
          sender.OnPayload(payload);
          on_payload(payload);
        });
    if (begins_frame && cursor.between_frames() && sender.MayWait()) return true;
    sender.NoteForwarded();
    return false;
  }

 private:
  WindowUpdates client_, library_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_PACKET_DELAY_H_
