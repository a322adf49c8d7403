#include "server/net/streams/plaintext_refusal.h"

#include <array>
#include <string>
#include <utility>

#include "server/net/tls/handshake.h"

namespace varve::server {
namespace {

class PlaintextRefusal final : public StreamConnection {
 public:
  PlaintextRefusal(AcceptedStream accepted, PlaintextExplainer explain)
      : accepted_(std::move(accepted)), explain_(std::move(explain)) {}

  void Start() override { Read(); }
  void OnTick(MonoTime now) override {
    if (now - accepted_.accepted_at > kLoginTimeout.count() * kSecond) End("");
  }
  void Drain() override { End(""); }
  void Close(const absl::Status& /*why*/) override { End(""); }

 private:
  void Read() {
    if (filled_ == input_.size()) return End("");
    accepted_.stream->Read(std::span(input_).subspan(filled_),
                           [this](const absl::StatusOr<size_t>& bytes) {
                             if (!bytes.ok() || *bytes == 0) return End("");
                             filled_ += *bytes;
                             Answer();
                           });
  }

  void Answer() {
    std::string_view unread(input_.data() + taken_, filled_ - taken_);
    const bool done = !explain_ || explain_(&unread, &output_);
    taken_ = filled_ - unread.size();
    done ? End(output_) : Write();
  }

  void Write() {
    if (output_.empty()) return Read();
    const std::array<std::string_view, 1> pieces = {output_};
    accepted_.stream->Write(pieces, [this](const absl::StatusOr<size_t>& bytes) {
      if (!bytes.ok() || *bytes == 0) return End("");
      output_.erase(0, *bytes);
      Write();
    });
  }

  // Closing the stream drops the handlers above, which point to this object.
  void End(std::string_view last_bytes) {
    if (std::exchange(ended_, true)) return;
    accepted_.stream->Close(last_bytes);
    accepted_.on_closed(absl::OkStatus());
  }

  const AcceptedStream accepted_;
  const PlaintextExplainer explain_;
  std::array<char, 4096> input_{};
  size_t filled_ = 0;
  size_t taken_ = 0;
  std::string output_;
  bool ended_ = false;
};

}  // namespace

std::shared_ptr<StreamConnection> NewPlaintextRefusal(AcceptedStream accepted,
                                                      PlaintextExplainer explain) {
  return std::make_shared<PlaintextRefusal>(std::move(accepted), std::move(explain));
}

}  // namespace varve::server
