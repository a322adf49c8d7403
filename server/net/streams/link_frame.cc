#include "server/net/streams/link_frame.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr size_t kSharedPartBytes = 4096;

// The bytes of the small parts that follow one another from `at` on.
size_t SmallRunBytes(const std::vector<SharedBytes>& parts, size_t at) {
  size_t sum = 0;
  for (; at < parts.size() && parts[at].size() < kSharedPartBytes; ++at) sum += parts[at].size();
  return sum;
}

}  // namespace

std::vector<SharedBytes> EncodeLinkFrame(LinkFrameType type, std::string_view head,
                                         std::vector<SharedBytes> parts) {
  size_t bytes = head.size();
  for (const SharedBytes& part : parts) bytes += part.size();
  std::string run;
  run.reserve(kLinkHeaderBytes + head.size() + SmallRunBytes(parts, 0));
  ByteWriter out(&run);
  out.Put<char>(kLinkMagic);
  out.Put(static_cast<uint8_t>(type));
  out.Put<uint16_t>(0);
  out.Put(static_cast<uint32_t>(bytes));
  out.PutBytes(head);
  std::vector<SharedBytes> pieces;
  for (size_t i = 0; i < parts.size(); ++i) {
    if (parts[i].size() < kSharedPartBytes) {
      run.append(parts[i].view());
      continue;
    }
    if (!run.empty()) pieces.push_back(SharedBytes::Take(std::exchange(run, {})));
    pieces.push_back(std::move(parts[i]));
    run.reserve(SmallRunBytes(parts, i + 1));
  }
  if (!run.empty()) pieces.push_back(SharedBytes::Take(std::move(run)));
  return pieces;
}

absl::StatusOr<std::optional<LinkFrame>> LinkFrameReader::Next(size_t max_bytes) {
  if (!type_) {
    if (end_ - begin_ < kLinkHeaderBytes) return std::optional<LinkFrame>();
    VARVE_RETURN_IF_ERROR(BeginFrame(max_bytes));
  }
  if (filled_ < size_) return std::optional<LinkFrame>();
  const std::string_view view(payload_.get(), size_);
  const LinkFrameType type = *type_;
  type_.reset();
  return std::optional(LinkFrame{type, SharedBytes(std::exchange(payload_, nullptr), view)});
}

absl::Status LinkFrameReader::BeginFrame(size_t max_bytes) {
  ByteReader header({buffer_.data() + begin_, kLinkHeaderBytes});
  const auto magic = header.Get<char>();
  const auto type = header.Get<uint8_t>();
  const auto reserved = header.Get<uint16_t>();
  const auto size = header.Get<uint32_t>();
  if (magic != kLinkMagic || type > static_cast<uint8_t>(LinkFrameType::kAdmission) ||
      reserved != 0)
    return MakeError(Reason::INVALID_REQUEST, "the other side sent bytes that are not a frame");
  if (size > max_bytes)
    return MakeError(Reason::REQUEST_TOO_LARGE, "the other side sent a frame of ", size,
                     " bytes, and the limit is ", max_bytes);
  begin_ += kLinkHeaderBytes;
  type_ = static_cast<LinkFrameType>(type);
  size_ = size;
  filled_ = std::min(size_, end_ - begin_);
  if (size_ > 0) payload_.reset(new char[size_]);
  std::copy_n(buffer_.data() + begin_, filled_, payload_.get());
  begin_ += filled_;
  return absl::OkStatus();
}

std::span<char> LinkFrameReader::Space() {
  if (type_) return {payload_.get() + filled_, size_ - filled_};
  std::memmove(buffer_.data(), buffer_.data() + begin_, end_ - begin_);
  end_ -= std::exchange(begin_, 0);
  return std::span(buffer_).subspan(end_);
}

void LinkFrameReader::Commit(size_t bytes) { (type_ ? filled_ : end_) += bytes; }

}  // namespace varve::server
