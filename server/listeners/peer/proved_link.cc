#include "server/listeners/peer/proved_link.h"

#include <optional>
#include <utility>

#include "common/base/error.h"
#include "server/listeners/peer/direct_codec.h"

namespace varve::server {
namespace {

// A connection that was opened before proofs were required catches up on them, so securing a
// cluster breaks none. It waits at first, because the other side may still need that connection to
// receive the secret.
constexpr int kTicksUntilLateProof = 3;
constexpr int kTicksUntilUnprovedEnd = 6;

// What both sides do alike. Confined to the connection's thread.
class ProofExchange : public LinkHandler {
 public:
  ProofExchange(std::shared_ptr<LinkConnection> link, PeerSecrets& secrets,
                std::shared_ptr<LinkHandler> handler)
      : link_(std::move(link)), secrets_(secrets), handler_(std::move(handler)) {}

  void OnFrame(LinkFrame frame) final {
    if (const absl::Status status = Take(std::move(frame)); !status.ok()) Refuse(status);
  }
  std::string Farewell(const absl::Status& why) final { return handler_->Farewell(why); }
  void OnTick(MonoTime now) final {
    if (!proved_ && secrets_.required()) {
      if (++unproved_ticks_ == kTicksUntilLateProof) Begin();
      if (unproved_ticks_ == kTicksUntilUnprovedEnd)
        Refuse(MakeError(Reason::PEER_REFUSED, "the cluster's secret was not proved in time"));
    }
    handler_->OnTick(now);
  }
  void OnEnd(const LinkEnd& end) override { handler_->OnEnd(end); }

 protected:
  virtual absl::Status Take(LinkFrame frame) = 0;
  // Idempotent.
  virtual void Begin() = 0;

  // Keeps the one frame that may arrive before the proof.
  absl::Status Hold(LinkFrame frame) {
    if (held_) return UnexpectedFrame(frame);
    held_ = std::move(frame);
    return absl::OkStatus();
  }
  void Finish() {
    proved_ = true;
    if (held_) handler_->OnFrame(*std::exchange(held_, std::nullopt));
  }
  void Refuse(const absl::Status& why) { link_->Close(why, handler_->Farewell(why)); }

  const std::shared_ptr<LinkConnection> link_;
  PeerSecrets& secrets_;
  const std::shared_ptr<LinkHandler> handler_;
  bool proved_ = false;

 private:
  std::optional<LinkFrame> held_;
  int unproved_ticks_ = 0;
};

class CallerProof final : public ProofExchange {
 public:
  CallerProof(std::shared_ptr<LinkConnection> link, PeerSecrets& secrets,
              std::shared_ptr<LinkHandler> handler, PeerTarget target,
              absl::AnyInvocable<void(std::string)> on_pass)
      : ProofExchange(std::move(link), secrets, std::move(handler)),
        target_(std::move(target)),
        on_pass_(std::move(on_pass)),
        insists_(on_pass_ != nullptr || secrets.required()) {
    if (insists_) Begin();
  }

 private:
  void Begin() override {
    if (!attempt_ && !std::exchange(asked_, true))
      link_->Send(EncodeLinkFrame(LinkFrameType::kAskChallenge, {}));
  }

  absl::Status Take(LinkFrame frame) override {
    if (frame.type == LinkFrameType::kChallenge && !attempt_) {
      VARVE_ASSIGN_OR_RETURN(attempt_, secrets_.Prove(frame.payload.view(), target_));
      link_->Send(EncodeLinkFrame(LinkFrameType::kProof, attempt_->proof));
    } else if (frame.type == LinkFrameType::kAdmission && attempt_ && !proved_) {
      VARVE_ASSIGN_OR_RETURN(std::string pass, secrets_.Confirm(*attempt_, frame.payload.view()));
      Finish();
      if (on_pass_ != nullptr) on_pass_(std::move(pass));
    } else if (insists_ && !proved_) {
      return frame.type == LinkFrameType::kAccept ? Hold(std::move(frame)) : UnexpectedFrame(frame);
    } else {
      handler_->OnFrame(std::move(frame));
    }
    return absl::OkStatus();
  }

  const PeerTarget target_;
  absl::AnyInvocable<void(std::string)> on_pass_;
  const bool insists_;
  bool asked_ = false;
  std::optional<ProofAttempt> attempt_;
};

class AcceptorProof final : public ProofExchange {
 public:
  AcceptorProof(std::shared_ptr<LinkConnection> link, PeerSecrets& secrets,
                std::shared_ptr<LinkHandler> handler, std::string host)
      : ProofExchange(std::move(link), secrets, std::move(handler)), host_(std::move(host)) {}

  void OnEnd(const LinkEnd& end) override {
    if (proved_) secrets_.ForgetPass(pass_);
    ProofExchange::OnEnd(end);
  }

 private:
  void Begin() override {
    if (!challenge_.empty()) return;
    challenge_ = secrets_.Challenge();
    link_->Send(EncodeLinkFrame(LinkFrameType::kChallenge, challenge_));
  }

  absl::Status Take(LinkFrame frame) override {
    if (frame.type == LinkFrameType::kAskChallenge) {
      Begin();
    } else if (frame.type == LinkFrameType::kProof && !challenge_.empty() && !proved_) {
      return Admit(frame.payload.view());
    } else if (proved_ || open_ || (!has_opening_ && !secrets_.required())) {
      open_ = has_opening_ = true;
      handler_->OnFrame(std::move(frame));
    } else {
      has_opening_ = true;
      Begin();
      return Hold(std::move(frame));
    }
    return absl::OkStatus();
  }

  absl::Status Admit(std::string_view proof) {
    VARVE_ASSIGN_OR_RETURN(PeerAdmission admission, secrets_.Admit(challenge_, proof, host_));
    pass_ = std::move(admission.pass);
    link_->Send(EncodeLinkFrame(LinkFrameType::kAdmission, admission.answer));
    if (!has_opening_) link_->Establish({});
    Finish();
    return absl::OkStatus();
  }

  const std::string host_;
  std::string challenge_;
  std::string pass_;
  bool has_opening_ = false;
  bool open_ = false;  // The handler gets frames.
};

}  // namespace

void DialPeer(const std::shared_ptr<LinkConnection>& link, PeerTarget target,
              const CertificateStore* tls, PeerSecrets* secrets,
              std::shared_ptr<LinkHandler> handler) {
  tls = DiallingCertificates(tls);
  if (tls == nullptr && secrets != nullptr)
    handler = std::make_shared<CallerProof>(link, *secrets, std::move(handler), target, nullptr);
  link->Dial(std::move(target.address), tls, std::move(handler));
}

void DialForPass(const std::shared_ptr<LinkConnection>& link, PeerTarget target,
                 PeerSecrets& secrets, absl::AnyInvocable<void(std::string pass)> on_pass,
                 std::shared_ptr<LinkHandler> handler) {
  auto proof =
      std::make_shared<CallerProof>(link, secrets, std::move(handler), target, std::move(on_pass));
  link->Dial(std::move(target.address), nullptr, std::move(proof));
}

std::shared_ptr<LinkHandler> DemandingProof(std::shared_ptr<LinkConnection> link, std::string host,
                                            PeerSecrets& secrets,
                                            std::shared_ptr<LinkHandler> handler) {
  return std::make_shared<AcceptorProof>(std::move(link), secrets, std::move(handler),
                                         std::move(host));
}

}  // namespace varve::server
