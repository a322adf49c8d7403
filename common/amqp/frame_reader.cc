#include "common/amqp/frame_reader.h"

#include <algorithm>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/strings.h"

namespace varve::amqp {
namespace {

// A read that did not fill its space may be the last for a long time, so the next one gets little.
constexpr size_t kIdleReadBytes = 16 * 1024;

bool IsFrameType(FrameType type) {
  return type == FrameType::kMethod || type == FrameType::kHeader || type == FrameType::kBody ||
         type == FrameType::kHeartbeat;
}

}  // namespace

void FrameReader::MoveTo(size_t size) {
  const std::string_view kept = unread();
  if (size != buffer_.size()) {
    std::vector<char> resized(size);
    std::copy(kept.begin(), kept.end(), resized.begin());
    buffer_ = std::move(resized);
  } else if (begin_ > 0) {
    std::copy(kept.begin(), kept.end(), buffer_.begin());
  }
  begin_ = 0;
  end_ = kept.size();
}

std::span<char> FrameReader::Space(size_t most) {
  offered_ = std::clamp<size_t>(most, 1, next_read_);
  const size_t needed = unread().size() + offered_;
  const bool fits = buffer_.size() >= needed && buffer_.size() <= 2 * needed;
  MoveTo(fits ? buffer_.size() : needed + unread().size() / 8);
  return std::span(buffer_).subspan(end_, offered_);
}

void FrameReader::Commit(size_t bytes) {
  end_ += bytes;
  const bool filled = bytes == std::exchange(offered_, 0);
  next_read_ = std::clamp(filled ? 2 * bytes : bytes, kMinBufferBytes,
                          filled ? kMaxBufferBytes : kIdleReadBytes);
}

void FrameReader::Shrink() {
  if (offered_ == 0 && buffer_.size() > unread().size() + kIdleReadBytes) MoveTo(unread().size());
}

size_t FrameReader::missing() const {
  const std::string_view bytes = unread();
  if (bytes.size() < kFrameHeaderBytes) return 1;
  const size_t size = size_t{LoadBig<uint32_t>(&bytes[3])} + kFrameOverhead;
  return size > bytes.size() ? size - bytes.size() : 1;
}

std::optional<Frame> FrameReader::Next(uint32_t max_bytes) {
  const std::string_view bytes = unread();
  if (failure_ || bytes.size() < kFrameHeaderBytes) return std::nullopt;
  const auto type = static_cast<FrameType>(bytes[0]);
  const size_t size = LoadBig<uint32_t>(&bytes[3]);
  // Some clients count only the payload against the limit, and RabbitMQ tolerates that.
  if (!IsFrameType(type)) {
    failure_ = {ReplyCode::kFrameError, StrCat("unknown frame type ", static_cast<int>(type))};
  } else if (size > max_bytes) {
    failure_ = {ReplyCode::kFrameError,
                StrCat("frame_too_large: the frame has ", size + kFrameOverhead,
                       " bytes, and the limit is ", max_bytes)};
  } else if (bytes.size() < size + kFrameOverhead) {
    return std::nullopt;
  } else if (bytes[kFrameHeaderBytes + size] != kFrameEnd) {
    failure_ = {ReplyCode::kFrameError, "the frame does not end with the octet 0xCE"};
  }
  if (failure_) return std::nullopt;
  begin_ += size + kFrameOverhead;
  return Frame{type, LoadBig<uint16_t>(&bytes[1]), bytes.substr(kFrameHeaderBytes, size)};
}

}  // namespace varve::amqp
