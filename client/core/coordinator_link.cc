#include "client/core/coordinator_link.h"

#include <google/protobuf/message_lite.h>

#include <algorithm>
#include <set>
#include <utility>

#include "client/core/status_mapping.h"
#include "client_wire/group.pb.h"

namespace varve::client {
namespace {

// Hints that are followed at once; brokers that name each other are not asked in a loop.
constexpr uint32_t kMostHints = 3;

// Requests to coordinators do no harm when they are done twice.
bool MayRepeat(const Status& status) {
  return status.retryable() || status.outcome() == RequestOutcome::kUnknown;
}

// A partition that is refused now may have been committed by an earlier attempt.
Status DoubtRefusedCommit(const Status& status, google::protobuf::MessageLite& reply) {
  auto* commit = dynamic_cast<wire::CommitOffsetsReply*>(&reply);
  if (commit == nullptr) return status;
  if (!status.ok()) return WithOutcome(status, RequestOutcome::kUnknown);
  for (wire::CommitOffsetResult& result : *commit->mutable_results()) {
    wire::ErrorInfo info;
    if (result.error().details().empty() ||
        !info.ParseFromString(result.error().details(0).value()))
      continue;
    (*info.mutable_metadata())["outcome"] = "UNKNOWN";
    result.mutable_error()->mutable_details(0)->set_value(info.SerializeAsString());
  }
  return status;
}

}  // namespace

struct CoordinatorLink::Request {
  std::string method;
  std::shared_ptr<const google::protobuf::MessageLite> message;
  std::shared_ptr<google::protobuf::MessageLite> reply;
  Nanos patience = 0;
  Done done;
  uint32_t hints = 0;
  uint32_t failures = 0;
  std::set<std::string> tls_failures = {};  // by address
  bool in_doubt = false;                    // An attempt may have taken effect.
};

void CoordinatorLink::Call(std::string method,
                           std::shared_ptr<const google::protobuf::MessageLite> request,
                           std::shared_ptr<google::protobuf::MessageLite> reply, Nanos patience,
                           Done done) {
  Attempt(std::make_shared<Request>(
      Request{std::move(method), std::move(request), std::move(reply), patience, std::move(done)}));
}

std::string CoordinatorLink::NextBroker() {
  const std::vector<std::string> brokers = core_->brokers().InOrder();
  for (const std::string& address : brokers)
    if (!tried_.contains(address)) return address;
  tried_.clear();
  return brokers.front();
}

void CoordinatorLink::Attempt(std::shared_ptr<Request> request) {
  if (closed_) return;
  const auto answered = [weak = weak_from_this(), request](const Status& status,
                                                           const std::string& asked) {
    const std::shared_ptr<CoordinatorLink> self = weak.lock();
    if (self != nullptr && !self->closed_) self->OnAnswer(request, asked, status);
  };
  if (coordinator_.empty()) {
    return core_->CallKnown(NextBroker(), request->method, request->message, request->reply,
                            request->patience, answered);
  }
  core_->CallAt(coordinator_, request->method, *request->message, request->reply, request->patience,
                answered);
}

void CoordinatorLink::OnAnswer(std::shared_ptr<Request> request, const std::string& address,
                               const Status& status) {
  // A broker with a bad certificate is skipped, unless it is the coordinator or all have one.
  if (HasReason(status, Reason::TLS_FAILED) && address != coordinator_) {
    request->tls_failures.insert(address);
    const auto failed = [&](const std::string& broker) {
      return request->tls_failures.contains(broker);
    };
    if (!std::ranges::all_of(core_->brokers().InOrder(), failed))
      return OnAnswer(std::move(request), address, Error(Reason::UNAVAILABLE, status.message()));
  }
  if (status.ok() || !MayRepeat(status)) {
    coordinator_ = address;
    tried_.clear();
    core_->LearnFrom(address);
    if (const auto since = std::exchange(in_trouble_since_, std::nullopt)) {
      core_->ReportRecovery(
          StrCat("the coordinator answers again after ", (core_->Now() - *since) / kSecond, " s"),
          *since);
      on_trouble_(Status());
    }
    return request->done(request->in_doubt ? DoubtRefusedCommit(status, *request->reply) : status);
  }
  if (status.outcome() == RequestOutcome::kUnknown) request->in_doubt = true;
  const auto again = [weak = weak_from_this(), request] {
    if (const std::shared_ptr<CoordinatorLink> self = weak.lock()) self->Attempt(request);
  };
  if (HasReason(status, Reason::CONCURRENT_TRANSACTIONS)) {
    coordinator_ = address;
    return core_->RunAfter(ShortPauseAfter(++request->failures), again);
  }
  const std::string leader(status.Detail("leader_address"));
  if (HasReason(status, Reason::NOT_LEADER) && !leader.empty()) {
    coordinator_ = leader;
    if (++request->hints <= kMostHints) return Attempt(std::move(request));
  } else if (coordinator_ == address || coordinator_.empty()) {
    // Somebody else knows better, or will soon.
    coordinator_.clear();
    tried_.insert(address);
  }
  if (!in_trouble_since_) {
    in_trouble_since_ = core_->Now();
    core_->Log(LogLevel::kWarning, StrCat("the coordinator does not answer: ", status.message()));
  }
  on_trouble_(status);
  request->hints = 0;
  core_->RunAfter(core_->BackoffFor(++request->failures), again);
}

}  // namespace varve::client
