// ChunkedBody: decodes a request body in the chunked transfer coding (RFC 9112, section 7.1).
#ifndef VARVE_SERVER_LISTENERS_HTTP_CHUNKED_BODY_H_
#define VARVE_SERVER_LISTENERS_HTTP_CHUNKED_BODY_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace varve::server {

// It takes the bytes as they arrive, and drops extensions and trailers. Not thread-safe.
class ChunkedBody {
 public:
  // Of a line. Extensions and trailers may together exceed the data by as much.
  static constexpr size_t kMaxLineBytes = 4096;

  explicit ChunkedBody(size_t max_bytes) : max_bytes_(max_bytes) {}

  // Appends the data in `bytes` to `body`. Returns the bytes that follow the end or an error.
  std::string_view Decode(std::string_view bytes, std::string& body);
  [[nodiscard]] bool ended() const { return state_ == State::kEnded; }
  // INVALID_REQUEST or REQUEST_TOO_LARGE if an error has ended it.
  [[nodiscard]] const absl::Status& status() const { return status_; }

 private:
  enum class State : uint8_t { kSize, kData, kAfterData, kTrailers, kEnded };

  absl::Status OnLine(std::string_view line);

  const size_t max_bytes_;
  State state_ = State::kSize;
  absl::Status status_;
  std::string line_;
  size_t missing_ = 0;  // of the current chunk
  size_t data_bytes_ = 0;
  size_t framing_bytes_ = 0;  // of extensions and trailers
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_CHUNKED_BODY_H_
