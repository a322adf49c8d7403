#include "server/listeners/grpc/transport/login_allowance.h"

#include <algorithm>
#include <utility>

#include "server/listeners/grpc/transport/http2_frames.h"

namespace varve::server {

namespace {

constexpr size_t kHealthRequestRoom = 64;
constexpr size_t kCancellationsBeforeLogin = 32;
// The pace of a connection. A cancelled call forces a pause, in which its handler can start.
constexpr Nanos kTimePerCall = 5 * kMillisecond;
constexpr Nanos kTimePerCancellation = 150 * kMillisecond;
constexpr Nanos kTimePerDiscardedKiB = kMillisecond / 10;

}  // namespace

size_t LoginAllowance::room() const {
  const size_t limit = small_limit_ + (large_ ? limits::kMaxMetadataBytes : 0);
  return limit - std::min(limit, passed_bytes_ + waiting_.size());
}

uint32_t LoginAllowance::next_stream() const {
  const bool is_call = waiting_.size() >= http2::kFrameHeaderBytes && http2::IsHeaders(waiting_);
  return is_call ? http2::StreamOf(waiting_) : 0;
}

void LoginAllowance::SpendTime(Nanos cost) { busy_until_ = std::max(busy_until_, now_) + cost; }

RelayStep LoginAllowance::Pass(std::string_view bytes, MonoTime now, bool handler_runs) {
  now_ = now;
  input_.Advance(
      bytes,
      [this] {
        if (input_.has_fields()) headers_.OnFrame(input_.header());
      },
      [this](std::string_view payload) {
        if (input_.has_fields()) headers_.OnPayload(payload);
      });
  RelayStep step{.to_library = std::string(bytes.substr(0, preface_left_))};
  preface_left_ -= step.to_library.size();
  waiting_.append(bytes.substr(step.to_library.size()));
  if (call_open_ && open_stream_ == 0 && !handler_runs) {
    call_open_ = false;
    passed_bytes_ = 0;
    grown_ = grown_ || large_ || call_overdue();
  }
  PassFrames(step);
  const bool too_large = headers_.ExceededBy(next_stream());
  if (!call_open_ && passed_bytes_ + waiting_.size() < small_limit_) EndLargeCall();
  if (!call_open_ && next_stream() != 0 && room() == 0 && !too_large) BeginLargeCall(step);
  call_waits_ = call_open_ && next_stream() != 0;
  step.retry = step.retry || paused() || call_waits_;
  spent_ =
      cancellations_ > kCancellationsBeforeLogin || (!call_open_ && !step.retry && Next() == 0);
  return step;
}

void LoginAllowance::PassFrames(RelayStep& step) {
  std::string kept;
  std::string_view rest = waiting_;
  while (rest.size() >= http2::kFrameHeaderBytes) {
    const uint32_t stream = http2::StreamOf(rest);
    if (rest[3] == Http2Cursor::kData && stream != 0 && stream <= last_stream_ &&
        stream != open_stream_) {
      if (!output_.started() || !output_.may_insert()) {
        step.retry = true;
        break;
      }
      kept += Discard(&rest, step);
      continue;
    }
    const std::string_view frame = rest.substr(0, http2::WholeFrameSize(rest));
    if (frame.empty()) break;
    rest.remove_prefix(frame.size());
    // Header blocks keep their order, because each may change the HPACK table.
    const bool waits = http2::IsHeaders(frame) ? !kept.empty() || !BeginCall(frame, step)
                                               : !kept.empty() && stream > last_stream_;
    (waits ? kept : step.to_library).append(frame);
    if (waits) continue;
    passed_bytes_ += frame.size();
    if (frame[3] == Http2Cursor::kReset && stream == open_stream_) {
      open_stream_ = 0;
      ++cancellations_;
      SpendTime(kTimePerCancellation);
    }
  }
  waiting_.swap(kept.append(rest));  // An assignment would keep the larger buffer.
}

// gRPC would ignore the request of a call that has ended, but its read buffer would grow. So the
// bytes are dropped here, and returned to the client's window.
std::string LoginAllowance::Discard(std::string_view* frames, RelayStep& step) {
  const uint32_t stream = http2::StreamOf(*frames);
  const size_t length = http2::FrameSize(*frames) - http2::kFrameHeaderBytes;
  const size_t arrived = std::min(length, frames->size() - http2::kFrameHeaderBytes);
  frames->remove_prefix(http2::kFrameHeaderBytes + arrived);
  SpendTime(kTimePerDiscardedKiB * static_cast<Nanos>(1 + arrived / limits::kKiB));
  if (arrived > 0)
    step.to_client += http2::FrameHeader(Http2Cursor::kWindowUpdate, 0, 4) + http2::Word(arrived);
  return arrived == length ? "" : http2::FrameHeader(Http2Cursor::kData, stream, length - arrived);
}

bool LoginAllowance::BeginCall(std::string_view frames, RelayStep& step) {
  const uint32_t stream = http2::StreamOf(frames);
  if (call_open_ || paused() || headers_.ExceededBy(stream)) return false;
  const http2::FieldCount count = http2::CountFields(frames);
  const bool large = grown_ || table_entries_ + count.fields > kHeaders ||
                     passed_bytes_ + frames.size() + kHealthRequestRoom > small_limit_;
  if (large && !BeginLargeCall(step)) return false;
  table_entries_ += count.inserted;
  last_stream_ = std::max(last_stream_, stream);
  open_stream_ = stream;
  began_ = now_;
  replied_ = false;
  call_open_ = step.restarts_timeout = true;
  SpendTime(kTimePerCall);
  return true;
}

bool LoginAllowance::BeginLargeCall(RelayStep& step) {
  if (std::exchange(large_, true) || large_calls_.fetch_add(1) < kLargeCalls) return true;
  EndLargeCall();
  step.retry = true;
  return false;
}

void LoginAllowance::EndLargeCall() {
  if (std::exchange(large_, false)) large_calls_.fetch_sub(1);
}

void LoginAllowance::OnReply(std::string_view bytes) {
  const auto on_frame = [this] {
    if (open_stream_ == 0 || output_.stream() != open_stream_) return;
    replied_ = replied_ || output_.has_fields();
    if (!output_.is(Http2Cursor::kReset) && !output_.ends_stream()) return;
    open_stream_ = 0;
    cancellations_ = 0;
  };
  output_.Advance(bytes, on_frame, [](std::string_view) {});
}

std::string LoginAllowance::PassAll() {
  EndLargeCall();
  return std::exchange(waiting_, {});
}

std::string LoginAllowance::DescribeLimits() const {
  if (headers_.exceeded()) return HeaderLimit::Describe();
  return StrCat("before its login a connection may send ", small_limit_ + limits::kMaxMetadataBytes,
                " bytes of headers in a call and ", small_limit_,
                " bytes between calls, and cancel ", kCancellationsBeforeLogin, " calls in a row");
}

std::string LoginAllowance::Farewell() const {
  const uint32_t stream = open_stream_ != 0 ? open_stream_ : next_stream();
  const std::string why = spent_ ? DescribeLimits() : "the connection has not logged in in time";
  const bool too_large = spent_ && cancellations_ <= kCancellationsBeforeLogin;
  const auto code =
      too_large ? absl::StatusCode::kResourceExhausted : absl::StatusCode::kUnavailable;
  const std::string status =
      stream == 0 ? "" : http2::StatusFrame(stream, open_stream_ != 0 && replied_, code, why);
  return http2::LastFrames(output_, status, std::max(last_stream_, stream), why);
}

}  // namespace varve::server
