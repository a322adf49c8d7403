#include "server/listeners/grpc/http2_meter.h"

#include <utility>

#include "common/base/error.h"
#include "server/listeners/grpc/call_memory.h"
#include "server/listeners/grpc/cancellation_limit.h"
#include "server/listeners/grpc/header_limit.h"
#include "server/listeners/grpc/packet_delay.h"

namespace varve::server {
namespace {

class Http2Meter final : public RelayMeter {
 public:
  Http2Meter(Gate& gate, const Clock& clock, ClientRef client, std::function<std::string()> tenant,
             std::function<void()> wake, std::function<void(std::string_view why)> report)
      : clock_(clock),
        report_(std::move(report)),
        memory_(gate, std::move(client), std::move(tenant), std::move(wake)) {}

  size_t Allowance() override { return memory_.Allowance(); }
  bool OnInput(std::string_view bytes) override {
    const bool may_wait = delay_.Advance(
        PacketDelay::From::kClient, input_, bytes,
        [this] {
          if (input_.has_fields()) headers_.OnFrame(input_.header());
          if (input_.is(Http2Cursor::kHeaders)) BeginCall(input_.stream());
          if (input_.is(Http2Cursor::kReset) && EndCall(input_.stream()))
            FailOn(cancellations_.OnCancel(clock_.Now()));
        },
        [this](std::string_view payload) {
          if (input_.has_fields()) headers_.OnPayload(payload);
          if (input_.is(Http2Cursor::kData)) memory_.OnRequestData(input_.stream(), payload);
        });
    if (headers_.exceeded())
      FailOn(MakeErrorText(Reason::REQUEST_TOO_LARGE, HeaderLimit::Describe()));
    memory_.OnRead(bytes.size());
    return may_wait;
  }
  bool OnOutput(std::string_view bytes) override {
    return delay_.Advance(
        PacketDelay::From::kLibrary, output_, bytes,
        [this] {
          if (output_.is(Http2Cursor::kReset) || output_.ends_stream()) EndCall(output_.stream());
        },
        [this](std::string_view payload) {
          if (output_.is(Http2Cursor::kData)) memory_.OnReplyData(payload);
        });
  }
  [[nodiscard]] bool busy() const override { return memory_.busy(); }
  void OnTick(bool library_reads) override { FailOn(memory_.Check(clock_.Now(), library_reads)); }
  [[nodiscard]] bool failed() const override { return !failure_.ok(); }
  [[nodiscard]] std::string Farewell() const override {
    if (!output_.between_frames()) return {};
    return http2::GoAwayFrame(last_stream_, MessageOf(failure_));
  }

 private:
  void FailOn(absl::Status status) {
    if (status.ok() || failed()) return;
    failure_ = std::move(status);
    report_(MessageOf(failure_));
  }

  void BeginCall(uint32_t stream) {
    if (stream <= last_stream_ || stream % 2 == 0 || failed()) return;
    FailOn(memory_.Begin(stream));
    if (failed()) return;
    last_stream_ = stream;
    delay_.OpenStream(stream);
  }

  bool EndCall(uint32_t stream) {
    if (!memory_.End(stream)) return false;
    delay_.CloseStream(stream);
    return true;
  }

  const Clock& clock_;
  const std::function<void(std::string_view why)> report_;
  Http2Cursor input_{http2::kPrefaceBytes}, output_{0};
  CallMemory memory_;
  HeaderLimit headers_;
  CancellationLimit cancellations_;
  PacketDelay delay_;
  uint32_t last_stream_ = 0;
  absl::Status failure_;
};

}  // namespace

std::unique_ptr<RelayMeter> NewHttp2Meter(Gate& gate, const Clock& clock, ClientRef client,
                                          std::function<std::string()> tenant,
                                          std::function<void()> wake,
                                          std::function<void(std::string_view why)> report) {
  return std::make_unique<Http2Meter>(gate, clock, std::move(client), std::move(tenant),
                                      std::move(wake), std::move(report));
}

}  // namespace varve::server
