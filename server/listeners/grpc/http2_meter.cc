#include "server/listeners/grpc/http2_meter.h"

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "common/base/error.h"
#include "server/api/broker_memory.h"
#include "server/api/connection_memory.h"
#include "server/listeners/grpc/header_block.h"
#include "server/listeners/grpc/header_limit.h"
#include "server/listeners/grpc/window_updates.h"

namespace varve::server {
namespace {

// Collects a header of fixed size that may arrive in pieces.
template <size_t kSize>
struct SplitHeader {
  // Takes bytes from the front, and returns true when the header is complete.
  bool Fill(std::string_view* input) {
    const size_t taken = input->copy(bytes.data() + filled, kSize - filled);
    input->remove_prefix(taken);
    filled = (filled + taken) % kSize;
    return filled == 0;
  }
  std::array<char, kSize> bytes{};
  size_t filled = 0;
};

// Follows the frames of one direction (RFC 9113, section 4.1).
class Http2Cursor {
 public:
  enum Type : char { kData = 0, kHeaders = 1, kReset = 3, kContinuation = 9 };
  explicit Http2Cursor(size_t preface_bytes) : left_(preface_bytes) {}

  // The preface appears as data of stream 0. Returns whether the bytes may wait for later ones.
  bool Advance(std::string_view bytes, Http2Cursor& opposite, const auto& on_frame,
               const auto& on_payload) {
    const bool begins_frame = between_frames();
    while (!bytes.empty()) {
      if (const size_t size = std::min(left_, bytes.size()); size > 0) {
        updates_.OnPayload(bytes.substr(0, size));
        on_payload(bytes.substr(0, size));
        bytes.remove_prefix(size);
        left_ -= size;
      } else if (header_.Fill(&bytes)) {
        left_ = http2::FrameSize(header()) - http2::kFrameHeaderBytes;
        updates_.OnFrame(header());
        if (is(kData)) opposite.updates_.OnDataReceived(stream(), static_cast<int64_t>(left_));
        on_frame();
      }
    }
    if (begins_frame && between_frames() && updates_.MayWait()) return true;
    updates_.NoteForwarded();
    return false;
  }
  WindowUpdates& updates() { return updates_; }
  [[nodiscard]] bool is(Type type) const { return header()[3] == type; }
  [[nodiscard]] bool has_fields() const { return is(kHeaders) || is(kContinuation); }
  [[nodiscard]] bool ends_stream() const {
    return (is(kData) || is(kHeaders)) && (header()[4] & 1) != 0;
  }
  [[nodiscard]] uint32_t stream() const { return http2::StreamOf(header()); }
  [[nodiscard]] bool between_frames() const { return left_ == 0 && header_.filled == 0; }
  [[nodiscard]] std::string_view header() const {
    return {header_.bytes.data(), header_.bytes.size()};
  }

 private:
  SplitHeader<http2::kFrameHeaderBytes> header_;
  size_t left_;
  WindowUpdates updates_;
};

class Http2Meter final : public RelayMeter {
 public:
  Http2Meter(Gate& gate, const Clock& clock, ClientRef client, std::function<std::string()> tenant,
             std::function<void()> wake, std::function<void(std::string_view why)> report)
      : gate_(gate),
        clock_(clock),
        client_(std::move(client)),
        report_(std::move(report)),
        memory_(&gate, std::move(tenant), std::move(wake)) {
    memory_.ShowIn(client_);
  }

  size_t Allowance() override { return memory_.Allowance(level_); }
  bool OnInput(std::string_view bytes) override {
    progress_.received += bytes.size();
    const bool may_wait = input_.Advance(
        bytes, output_,
        [this] {
          if (input_.has_fields()) headers_.OnFrame(input_.header());
          if (input_.is(Http2Cursor::kHeaders)) BeginCall(input_.stream());
          if (input_.is(Http2Cursor::kReset)) CancelCall(input_.stream());
        },
        [this](std::string_view payload) {
          if (input_.has_fields()) headers_.OnPayload(payload);
          const auto call = calls_.find(input_.stream());
          if (input_.is(Http2Cursor::kData) && call != calls_.end()) AddData(call->second, payload);
        });
    if (headers_.exceeded())
      FailOn(MakeErrorText(Reason::REQUEST_TOO_LARGE, HeaderLimit::Describe()));
    memory_.Allowance(level_);
    return may_wait;
  }
  bool OnOutput(std::string_view bytes) override {
    return output_.Advance(
        bytes, input_,
        [this] {
          if (output_.is(Http2Cursor::kReset) || output_.ends_stream()) EndCall(output_.stream());
        },
        [this](std::string_view payload) {
          if (output_.is(Http2Cursor::kData)) progress_.sent += payload.size();
        });
  }
  [[nodiscard]] bool busy() const override { return !calls_.empty() || unsent() > 0; }
  void OnTick(bool library_reads) override {
    progress_.unsent = unsent();
    progress_.awaits_client = library_reads;
    FailOn(memory_.Check(clock_.Now(), progress_));
  }
  [[nodiscard]] bool failed() const override { return !failure_.ok(); }
  [[nodiscard]] std::string Farewell() const override {
    if (!output_.between_frames()) return {};
    return http2::GoAwayFrame(last_stream_, MessageOf(failure_));
  }

 private:
  struct OpenCall {
    MemoryPermit memory;
    SplitHeader<5> prefix;  // A flag and the length of the message.
    size_t arrived = 0;
    size_t missing = 0;
  };
  static constexpr size_t kGuaranteedCalls = 2;
  static constexpr size_t kMaxCancellationsPerSecond = 2000;  // Twice the most open calls.

  [[nodiscard]] size_t unsent() const { return Gate::memory_used(*client_, MemoryUse::kReplies); }

  void FailOn(absl::Status status) {
    if (status.ok() || failed()) return;
    failure_ = std::move(status);
    report_(MessageOf(failure_));
  }

  void BeginCall(uint32_t stream) {
    if (stream <= last_stream_ || stream % 2 == 0 || failed()) return;
    absl::StatusOr<MemoryPermit> memory = MemoryPermit();
    if (calls_.size() >= kGuaranteedCalls)
      memory = gate_.Reserve(client_, MemoryUse::kStreams, kGrpcCallBytes);
    if (!memory.ok()) {
      ++gate_.memory().evictions;
      FailOn(AddContext(memory.status(), "there is no memory for another call"));
      return;
    }
    last_stream_ = stream;
    input_.updates().OpenStream(stream);
    output_.updates().OpenStream(stream);
    calls_[stream].memory = *std::move(memory);
  }

  // gRPC 1.51 stops counting a cancelled call at once, but frees it only later (CVE-2023-44487).
  void CancelCall(uint32_t stream) {
    if (!calls_.contains(stream)) return;
    EndCall(stream);
    if (const MonoTime now = clock_.Now(); now - counting_since_ >= kSecond) {
      counting_since_ = now;
      cancellations_ = 0;
    }
    if (++cancellations_ > kMaxCancellationsPerSecond)
      FailOn(MakeError(Reason::INVALID_REQUEST, "a connection may cancel at most ",
                       kMaxCancellationsPerSecond, " calls in a second"));
  }

  void EndCall(uint32_t stream) {
    const auto call = calls_.extract(stream);
    if (!call) return;
    input_.updates().CloseStream(stream);
    output_.updates().CloseStream(stream);
    if (call.mapped().missing == 0) return;
    level_.unfinished -= call.mapped().arrived;
    level_.missing -= call.mapped().missing;
    memory_.Allowance(level_);
  }

  void AddData(OpenCall& call, std::string_view data) {
    while (!data.empty()) {
      if (call.missing == 0) {
        if (!call.prefix.Fill(&data)) return;
        call.missing = LoadBig<uint32_t>(call.prefix.bytes.data() + 1);
        level_.missing += call.missing;
      }
      const size_t size = std::min(call.missing, data.size());
      data.remove_prefix(size);
      call.arrived += size;
      call.missing -= size;
      level_.unfinished += size;
      level_.missing -= size;
      if (call.missing > 0) return;
      level_.unfinished -= std::exchange(call.arrived, 0);
      ++level_.finished;
    }
  }

  Gate& gate_;
  const Clock& clock_;
  const ClientRef client_;
  const std::function<void(std::string_view why)> report_;
  ConnectionMemory memory_;
  Http2Cursor input_{http2::kPrefaceBytes}, output_{0};
  HeaderLimit headers_;
  std::map<uint32_t, OpenCall> calls_;
  uint32_t last_stream_ = 0;
  MonoTime counting_since_ = clock_.Now();
  size_t cancellations_ = 0;
  InputLevel level_;
  ConnectionMemory::Progress progress_;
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
