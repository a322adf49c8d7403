#include "server/http/bounded_stream.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "absl/strings/match.h"

namespace varve::server {
namespace {

// The library copies a page once for each range that is asked for, and compresses with brotli at
// its slowest level. A server may ignore both wishes (RFC 9110, sections 14.2 and 12.5.3).
std::string WithoutCostlyHeaders(std::string line) {
  if (absl::StartsWithIgnoreCase(line, "range:")) return {};
  if (!absl::StartsWithIgnoreCase(line, "accept-encoding:")) return line;
  return absl::StrContains(line, "gzip") ? "Accept-Encoding: gzip\r\n" : "";
}

}  // namespace

bool BoundedStream::Arm(int option) const {
  const auto left = std::chrono::duration_cast<std::chrono::microseconds>(
      deadline_ - std::chrono::steady_clock::now());
  if (left.count() <= 0) return false;
  const timeval wait{left.count() / 1'000'000, left.count() % 1'000'000};
  return ::setsockopt(socket_, SOL_SOCKET, option, &wait, sizeof(wait)) == 0;
}

bool BoundedStream::ReceiveLine() {
  size_t end = 0;
  while ((end = received_.find('\n')) == std::string::npos) {
    std::array<char, 1024> block;
    if (left_ == 0 || !Arm(SO_RCVTIMEO)) return false;
    const ssize_t got = ::recv(socket_, block.data(), std::min(block.size(), left_), 0);
    if (got <= 0) return false;
    left_ -= static_cast<size_t>(got);
    received_.append(block.data(), static_cast<size_t>(got));
  }
  line_ = WithoutCostlyHeaders(received_.substr(0, end + 1));
  received_.erase(0, end + 1);
  taken_ = 0;
  return true;
}

ssize_t BoundedStream::read(char* to, size_t size) {
  while (taken_ == line_.size())
    if (!ReceiveLine()) return -1;
  const size_t n = std::min(size, line_.size() - taken_);
  std::memcpy(to, line_.data() + taken_, n);
  taken_ += n;
  return static_cast<ssize_t>(n);
}

std::optional<std::string> BoundedStream::ReadBody(size_t bytes) {
  std::string body = std::exchange(received_, {});
  size_t filled = body.size();
  body.resize(bytes);
  while (filled < bytes) {
    if (!Arm(SO_RCVTIMEO)) return std::nullopt;
    const ssize_t got = ::recv(socket_, body.data() + filled, bytes - filled, 0);
    if (got <= 0) return std::nullopt;
    filled += static_cast<size_t>(got);
  }
  return body;
}

void BoundedStream::EndReading() {
  left_ = 0;
  received_.clear();
}

ssize_t BoundedStream::write(const char* from, size_t size) {
  if (!Arm(SO_SNDTIMEO)) return -1;
  return ::send(socket_, from, size, MSG_NOSIGNAL);
}

}  // namespace varve::server
