#include "server/listeners/http/chunked_body.h"

#include <charconv>

#include "common/base/error.h"

namespace varve::server {
namespace {

absl::Status BadChunks(std::string_view why) {
  return MakeError(Reason::INVALID_REQUEST, "the chunked body is malformed: ", why);
}

}  // namespace

std::string_view ChunkedBody::Decode(std::string_view bytes, std::string& body) {
  while (!bytes.empty() && !ended()) {
    if (state_ == State::kData) {
      const std::string_view data = bytes.substr(0, missing_);
      body.append(data);
      bytes.remove_prefix(data.size());
      missing_ -= data.size();
      if (missing_ == 0) state_ = State::kAfterData;
      continue;
    }
    const size_t end = bytes.find('\n');
    const std::string_view part = bytes.substr(0, end == std::string_view::npos ? end : end + 1);
    bytes.remove_prefix(part.size());
    line_.append(part);
    if (line_.size() > kMaxLineBytes) {
      status_ = BadChunks("a line is too long");
    } else if (end != std::string_view::npos) {
      status_ = line_.ends_with("\r\n")
                    ? OnLine(std::string_view(line_).substr(0, line_.size() - 2))
                    : BadChunks("a line does not end with CRLF");
      line_.clear();
    }
    if (!status_.ok()) state_ = State::kEnded;
  }
  return bytes;
}

absl::Status ChunkedBody::OnLine(std::string_view line) {
  if (state_ == State::kAfterData) {
    state_ = State::kSize;
    return line.empty() ? absl::OkStatus() : BadChunks("a chunk is longer than its size");
  }
  if (state_ == State::kSize) {
    const auto [digits_end, error] =
        std::from_chars(line.data(), line.data() + line.size(), missing_, 16);
    line.remove_prefix(static_cast<size_t>(digits_end - line.data()));
    const size_t extension = line.find_first_not_of(" \t");
    if (error == std::errc::invalid_argument ||
        (extension != std::string_view::npos && line[extension] != ';'))
      return BadChunks("the size of a chunk is not hexadecimal");
    if (error != std::errc() || missing_ > max_bytes_ - data_bytes_)
      return MakeError(Reason::REQUEST_TOO_LARGE, "the body has more than ", max_bytes_,
                       " bytes, which is the limit of this route");
    data_bytes_ += missing_;
    state_ = missing_ == 0 ? State::kTrailers : State::kData;
  } else if (line.empty()) {
    state_ = State::kEnded;
  }
  framing_bytes_ += line.size();
  return framing_bytes_ <= kMaxLineBytes + data_bytes_
             ? absl::OkStatus()
             : BadChunks("its extensions and trailers are too long");
}

}  // namespace varve::server
