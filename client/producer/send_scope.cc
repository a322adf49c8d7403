#include "client/producer/send_scope.h"

#include <utility>

#include "client/producer/record_sender.h"

namespace varve::client {
namespace {

thread_local SendScope* innermost_send_scope = nullptr;

}  // namespace

SendScope::SendScope(std::shared_ptr<RecordSender> sender)
    : outer_(std::exchange(innermost_send_scope, this)), sender_(std::move(sender)) {}

SendScope::~SendScope() {
  if (!finished_) innermost_send_scope = outer_;
}

bool SendScope::Finish(std::function<void(const Status&)> done) {
  if (std::exchange(finished_, true)) return false;
  innermost_send_scope = outer_;
  const std::shared_ptr<RecordSender> sender = std::move(sender_);
  return sender != nullptr && sender->WhenReported(std::move(done));
}

RecordSender* SendScope::CurrentSender() {
  SendScope* const scope = innermost_send_scope;
  if (scope == nullptr) return nullptr;
  if (scope->sender_ == nullptr) scope->sender_ = std::make_shared<RecordSender>(/*is_scope=*/true);
  return scope->sender_.get();
}

}  // namespace varve::client
