// WindowUpdates: decides when the window updates of an HTTP/2 endpoint may wait for its next bytes.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_WINDOW_UPDATES_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_WINDOW_UPDATES_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string_view>

#include "server/listeners/grpc/transport/header_block.h"

namespace varve::server {

// gRPC 1.51 answers every message with a packet of window updates, which costs as much as the
// message. They may wait while they add up to at most a quarter of the endpoint's window, and the
// endpoint withholds at most another quarter, because the other side can then go on sending. Not
// thread-safe.
class WindowUpdates {
 public:
  void OpenStream(uint32_t stream) { withheld_.emplace(stream, 0); }
  void CloseStream(uint32_t stream) { withheld_.erase(stream); }
  // The other side sends a DATA frame of this size to the endpoint.
  void OnDataReceived(uint32_t stream, int64_t bytes) {
    Withhold(kWholeConnection, bytes);
    Withhold(stream, bytes);
  }

  // These follow all frames that the endpoint sends. A payload may come in pieces.
  void OnFrame(std::string_view header) {
    type_ = header[3];
    stream_ = http2::StreamOf(header);
    field_ = 0;
    field_bytes_ = 0;
    urgent_ = urgent_ || type_ != kWindowUpdate || ++frames_ > kMaxWaitingFrames;
  }
  void OnPayload(std::string_view payload) {
    urgent_ = urgent_ || type_ != kWindowUpdate || field_bytes_ + payload.size() > kIncrementBytes;
    if (type_ != kWindowUpdate && type_ != kSettings) return;
    for (const char byte : payload) {
      field_ = field_ << 8 | static_cast<uint8_t>(byte);
      ++field_bytes_;
      if (type_ == kWindowUpdate && field_bytes_ == kIncrementBytes) {
        increments_ += field_;
        Withhold(stream_, -static_cast<int64_t>(field_));
      }
      if (type_ == kSettings && field_bytes_ % kSettingBytes == 0 &&
          static_cast<uint16_t>(field_ >> 32) == kInitialWindowSetting)
        small_window_ = static_cast<uint32_t>(field_) < kDefaultWindow;
    }
  }

  // Whether everything since the last NoteForwarded may wait.
  [[nodiscard]] bool MayWait() const {
    return !urgent_ && !small_window_ && increments_ <= kDefaultWindow / 4;
  }
  void NoteForwarded() {
    urgent_ = false;
    frames_ = 0;
    increments_ = 0;
  }

 private:
  // RFC 9113, sections 6.5 and 6.9.
  static constexpr char kSettings = 4;
  static constexpr char kWindowUpdate = 8;
  static constexpr uint16_t kInitialWindowSetting = 4;
  static constexpr size_t kSettingBytes = 6;
  static constexpr size_t kIncrementBytes = 4;
  static constexpr uint32_t kDefaultWindow = 65'535;
  static constexpr size_t kMaxWaitingFrames = 64;
  static constexpr uint32_t kWholeConnection = 0;
  static constexpr int64_t kLargestWindow = INT32_MAX;

  void Withhold(uint32_t stream, int64_t bytes) {
    const auto found = withheld_.find(stream);
    if (found == withheld_.end()) return;
    found->second = std::max(found->second + bytes, -kLargestWindow);
    urgent_ = urgent_ || (frames_ > 0 && found->second > kDefaultWindow / 4);
  }

  // For each open stream, the bytes that the endpoint has received and not granted again.
  std::map<uint32_t, int64_t> withheld_ = {{kWholeConnection, 0}};
  uint32_t stream_ = 0;
  char type_ = 0;
  uint64_t field_ = 0;  // the last eight bytes of the payload
  size_t field_bytes_ = 0;
  bool small_window_ = false;
  bool urgent_ = false;
  size_t frames_ = 0;
  uint64_t increments_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_WINDOW_UPDATES_H_
