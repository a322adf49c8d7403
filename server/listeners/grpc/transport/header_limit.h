// HeaderLimit: bounds the HTTP/2 header blocks of a connection before gRPC parses them.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HEADER_LIMIT_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HEADER_LIMIT_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "common/base/limits.h"
#include "common/base/strings.h"
#include "server/listeners/grpc/transport/header_block.h"

namespace varve::server {

// gRPC 1.51 applies its limit on metadata to each frame rather than to the block. It also buffers
// an unfinished field of any length, and parses it again for every frame (CVE-2023-33953). The
// limits here leave room for every call that is within gRPC's own. For one thread.
class HeaderLimit {
 public:
  static constexpr size_t kBytes = 4 * limits::kMaxMetadataBytes;
  static constexpr size_t kFrames = 64;
  static constexpr size_t kFields = limits::kMaxMetadataBytes / 32;  // RFC 9113, section 6.5.2

  // Takes the header of a HEADERS or CONTINUATION frame.
  void OnFrame(std::string_view header) {
    constexpr char kEndHeaders = 0x4;
    if (exceeded_) return;
    if (frames_++ == 0) {
      stream_ = http2::StreamOf(header);
      flags_ = header[4];
    }
    last_frame_ = (header[4] & kEndHeaders) != 0;
    announced_ += http2::FrameSize(header) - http2::kFrameHeaderBytes;
    exceeded_ = announced_ > kBytes || frames_ > kFrames;
    OnPayload({});  // The frame may be empty.
  }

  // Takes the next part of that frame's payload.
  void OnPayload(std::string_view payload) {
    if (exceeded_) return;
    block_ += payload;
    const bool complete = last_frame_ && block_.size() == announced_;
    // A field takes at least one byte, so a short block or a short addition needs no count.
    if (block_.size() > kFields + (complete ? 0 : counted_)) {
      counted_ = block_.size();
      exceeded_ = http2::CountFields(flags_, block_).fields > kFields;
    }
    if (!complete) return;
    std::string().swap(block_);  // An idle connection keeps no buffer.
    frames_ = announced_ = counted_ = 0;
  }

  // Once it is true, it stays so.
  [[nodiscard]] bool exceeded() const { return exceeded_; }
  // Whether the headers of this call have exceeded the limit.
  [[nodiscard]] bool ExceededBy(uint32_t stream) const { return exceeded_ && stream == stream_; }
  static std::string Describe() {
    return StrCat("the headers of a call may have at most ", kBytes, " bytes, ", kFrames,
                  " frames and ", kFields, " fields");
  }

 private:
  std::string block_;
  uint32_t stream_ = 0;
  size_t frames_ = 0;
  size_t announced_ = 0;  // The size of `block_` at the end of the current frame.
  size_t counted_ = 0;    // Its size at the last count.
  char flags_ = 0;        // Those of the first frame.
  bool last_frame_ = false;
  bool exceeded_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HEADER_LIMIT_H_
