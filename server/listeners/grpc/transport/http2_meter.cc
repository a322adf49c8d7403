#include "server/listeners/grpc/transport/http2_meter.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/listeners/grpc/transport/call_backlog.h"
#include "server/listeners/grpc/transport/call_memory.h"
#include "server/listeners/grpc/transport/header_limit.h"
#include "server/listeners/grpc/transport/http2_frames.h"
#include "server/listeners/grpc/transport/late_trailers.h"
#include "server/listeners/grpc/transport/packet_delay.h"

namespace varve::server {
namespace {

class Http2Meter final : public RelayMeter {
 public:
  Http2Meter(Gate& gate, const Clock& clock, ClientRef client, CallCounts& counts,
             std::function<std::string()> tenant, std::function<void()> wake,
             std::function<void(std::string_view why)> report)
      : clock_(clock),
        counts_(counts),
        report_(std::move(report)),
        memory_(gate, std::move(client), counts, std::move(tenant), std::move(wake)) {}

  size_t Allowance() override {
    if (paused()) CountBacklog();
    return std::min(memory_.Allowance(), backlog_.Allowance());
  }
  [[nodiscard]] bool paused() const override { return backlog_.Allowance() == 0; }
  bool OnInput(std::string_view bytes) override {
    const bool may_wait = delay_.Advance(
        PacketDelay::From::kClient, input_, bytes,
        [this] {
          if (input_.has_fields()) headers_.OnFrame(input_.header());
          if (input_.is(Http2Cursor::kHeaders)) BeginCall(input_.stream());
          if (input_.is(Http2Cursor::kReset)) EndCall(input_.stream());
        },
        [this](std::string_view payload) {
          if (input_.has_fields()) headers_.OnPayload(payload);
          if (input_.is(Http2Cursor::kData)) memory_.OnRequestData(input_.stream(), payload);
        });
    if (headers_.exceeded())
      FailOn(MakeErrorText(Reason::REQUEST_TOO_LARGE, HeaderLimit::Describe()));
    CountBacklog();
    if (backlog_.exceeded())
      FailOn(MakeError(Reason::OVERLOADED, "a connection may cancel at most ", CallBacklog::kMost,
                       " calls at once"));
    memory_.OnRead(bytes.size());
    return may_wait;
  }
  bool OnOutput(std::span<char>* bytes) override {
    const bool may_wait = delay_.Advance(
        PacketDelay::From::kLibrary, output_, {bytes->data(), bytes->size()},
        [this] {
          late_trailers_.OnFrame(output_, replied_.contains(output_.stream()));
          if (output_.is(Http2Cursor::kReset) || output_.ends_stream()) EndCall(output_.stream());
          if (output_.has_fields() && replied_.contains(output_.stream()))
            replied_[output_.stream()] = true;
        },
        [this, bytes](std::string_view payload) {
          late_trailers_.OnPayload(output_, *bytes, payload);
          if (output_.is(Http2Cursor::kData)) memory_.OnReplyData(output_.stream(), payload);
        });
    *bytes = late_trailers_.Remove(*bytes);
    return may_wait;
  }
  [[nodiscard]] bool busy() const override { return memory_.busy() || paused(); }
  RelayStep OnTick(bool library_reads) override {
    CountBacklog();
    const absl::Status status = memory_.Check(clock_.Now(), library_reads);
    failed_checks_ = status.ok() ? 0 : failed_checks_ + 1;
    if (status.ok()) return {};
    const std::vector<uint32_t> stalled = memory_.StalledCalls();
    // One round each for requests and replies. After those, the connection itself is at fault.
    if (!stalled.empty() && failed_checks_ <= 2 && input_.may_insert() && output_.may_insert())
      return Cancel(stalled, MessageOf(status));
    FailOn(status);
    return {};
  }
  [[nodiscard]] bool failed() const override { return !failure_.ok(); }
  [[nodiscard]] std::string Farewell() const override {
    const std::string why(failed() ? MessageOf(failure_)
                                   : "the connection's login is no longer valid");
    std::string statuses;
    for (const auto& [stream, replied] : replied_) {
      const auto code = headers_.ExceededBy(stream) ? absl::StatusCode::kResourceExhausted
                                                    : absl::StatusCode::kUnavailable;
      statuses += http2::StatusFrame(stream, replied, code, why);
    }
    return http2::LastFrames(output_, statuses, last_stream_, why);
  }

 private:
  void CountBacklog() {
    const size_t ended =
        counts_.handlers_ended;  // It is read first, so it cannot be the larger one.
    backlog_.Update(clock_.Now(), replied_.size(), counts_.handlers_begun, ended);
  }

  RelayStep Cancel(const std::vector<uint32_t>& streams, std::string_view why) {
    constexpr uint32_t kNoError = 0, kCancel = 8;
    RelayStep step{.retry = true};  // The connection may be read again.
    for (const uint32_t stream : streams) {
      step.to_client +=
          http2::StatusFrame(stream, replied_.at(stream), absl::StatusCode::kUnavailable, why);
      step.to_client += http2::ResetFrame(stream, kNoError);
      step.to_library += http2::ResetFrame(stream, kCancel);
      EndCall(stream);
    }
    return step;
  }

  void FailOn(absl::Status status) {
    if (status.ok() || failed()) return;
    failure_ = std::move(status);
    report_(MessageOf(failure_));
  }

  void BeginCall(uint32_t stream) {
    if (stream <= last_stream_ || stream % 2 == 0 || failed()) return;
    FailOn(memory_.Begin(stream));
    backlog_.OnCall();
    replied_[stream] = false;
    last_stream_ = stream;
    delay_.OpenStream(stream);
  }

  void EndCall(uint32_t stream) {
    if (replied_.erase(stream) == 0) return;
    memory_.End(stream);
    delay_.CloseStream(stream);
  }

  const Clock& clock_;
  const CallCounts& counts_;
  const std::function<void(std::string_view why)> report_;
  Http2Cursor input_{http2::kPrefaceBytes}, output_{0};
  CallMemory memory_;
  HeaderLimit headers_;
  CallBacklog backlog_;
  LateTrailers late_trailers_;
  PacketDelay delay_;
  std::map<uint32_t, bool> replied_;  // For each open call, whether it has had response headers.
  int failed_checks_ = 0;             // in a row
  uint32_t last_stream_ = 0;
  absl::Status failure_;
};

}  // namespace

std::unique_ptr<RelayMeter> NewHttp2Meter(Gate& gate, const Clock& clock, ClientRef client,
                                          CallCounts& counts, std::function<std::string()> tenant,
                                          std::function<void()> wake,
                                          std::function<void(std::string_view why)> report) {
  return std::make_unique<Http2Meter>(gate, clock, std::move(client), counts, std::move(tenant),
                                      std::move(wake), std::move(report));
}

}  // namespace varve::server
