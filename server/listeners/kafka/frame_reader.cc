#include "server/listeners/kafka/frame_reader.h"

#include <algorithm>
#include <cstring>
#include <string_view>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/kafka_protocol/wire/produce.h"

namespace varve::server::kafka {

// The memory of one frame.
class FrameReader::Frame {
 public:
  Frame(const FrameReader& reader, size_t length)
      : used_(reader.used_), own_(reader.own_), length_(length) {}
  ~Frame() {
    used_->fetch_sub(filled_, std::memory_order_relaxed);
    own_->fetch_sub(filled_, std::memory_order_relaxed);
  }
  Frame(const Frame&) = delete;
  Frame& operator=(const Frame&) = delete;

  std::span<char> Space() {
    if (filled_ == capacity_) {
      // The last step copies little, and a default-sized batch needs only one.
      capacity_ = capacity_ > limits::kMiB
                      ? length_
                      : std::min(length_, std::max(80 * limits::kKiB, 16 * capacity_));
      std::unique_ptr<char[]> larger(new char[capacity_]);
      std::copy_n(bytes_.get(), filled_, larger.get());
      bytes_ = std::move(larger);
    }
    return {bytes_.get() + filled_, capacity_ - filled_};
  }
  void Commit(size_t bytes) {
    filled_ += bytes;
    used_->fetch_add(bytes, std::memory_order_relaxed);
    own_->fetch_add(bytes, std::memory_order_relaxed);
  }
  [[nodiscard]] size_t length() const { return length_; }
  [[nodiscard]] bool complete() const { return filled_ == length_; }
  [[nodiscard]] std::string_view view() const { return {bytes_.get(), filled_}; }

 private:
  const std::shared_ptr<std::atomic<size_t>> used_, own_;
  const size_t length_;
  std::unique_ptr<char[]> bytes_;
  size_t capacity_ = 0;
  size_t filled_ = 0;
};

FrameReader::FrameReader(std::shared_ptr<std::atomic<size_t>> used) : used_(std::move(used)) {}

// The first four bytes of all these protocols read as a length far beyond the limit.
absl::Status FrameReader::RefuseLength(size_t max_bytes) {
  const std::string_view start(buffer_.data() + begin_, 4);
  if (first_ && start.starts_with("\x16\x03"))
    return MakeError(Reason::INVALID_REQUEST,
                     "the client sent TLS to the Kafka port, which is plaintext: set the client's "
                     "security.protocol to PLAINTEXT, or give the broker tls.cert and tls.key");
  if (first_ && start == "PRI ")
    return MakeError(Reason::INVALID_REQUEST,
                     "the client sent HTTP/2 or gRPC to the Kafka port: use grpc.address");
  for (const char* method : {"GET ", "HEAD", "POST", "PUT ", "DELE", "OPTI", "PATC", "CONN"}) {
    if (!first_ || start != method) continue;
    saw_http_ = true;
    return MakeError(Reason::INVALID_REQUEST,
                     "the client sent HTTP to the Kafka port: use http.address");
  }
  return MakeError(Reason::REQUEST_TOO_LARGE, "the client announced a request of ",
                   LoadBig<int32_t>(start.data()), " bytes, and the limit is ", max_bytes,
                   max_bytes < limits::kMaxRequestBytes ? " before it has logged in" : "");
}

absl::StatusOr<std::optional<SharedBytes>> FrameReader::Next(size_t max_bytes) {
  if (frame_ == nullptr) {
    if (end_ - begin_ < 4) return std::nullopt;
    const size_t length = LoadBig<uint32_t>(buffer_.data() + begin_);
    if (length > max_bytes && max_bytes == limits::kMaxRequestBytes) {
      if (length > kMaxProduceRequestBytes) return RefuseLength(kMaxProduceRequestBytes);
      if (end_ - begin_ < 4 + sizeof(int16_t)) return std::nullopt;
      if (LoadBig<int16_t>(buffer_.data() + begin_ + 4) == wire::kProduceApi.key)
        max_bytes = kMaxProduceRequestBytes;
    }
    if (length > max_bytes) return RefuseLength(max_bytes);
    const size_t present = std::min(length, end_ - begin_ - 4);
    if (present < length && length <= kBufferBytes - 4) return std::nullopt;
    first_ = false;
    frame_ = std::make_shared<Frame>(*this, length);
    std::copy_n(buffer_.data() + begin_ + 4, present, frame_->Space().data());
    frame_->Commit(present);
    begin_ += 4 + present;
  }
  if (!frame_->complete()) return std::nullopt;
  ++finished_;
  const std::string_view bytes = frame_->view();
  return SharedBytes(std::exchange(frame_, nullptr), bytes);
}

std::span<char> FrameReader::Space() {
  if (frame_ != nullptr) return frame_->Space();
  std::memmove(buffer_.data(), buffer_.data() + begin_, end_ - begin_);
  end_ -= std::exchange(begin_, 0);
  return std::span(buffer_).subspan(end_);
}

InputLevel FrameReader::level() const {
  const size_t arrived = frame_ != nullptr ? frame_->view().size() : 0;
  return {.unfinished = arrived,
          .complete = own_->load(std::memory_order_relaxed) - arrived,
          .missing = frame_ != nullptr ? frame_->length() - arrived : 0,
          .finished = finished_};
}

void FrameReader::Commit(size_t bytes) {
  if (frame_ != nullptr)
    frame_->Commit(bytes);
  else
    end_ += bytes;
}

}  // namespace varve::server::kafka
