#include "client/producer/send_scope.h"

#include <utility>

#include "client/producer/record_sender.h"

namespace varve::client {
namespace {

thread_local SendScope* innermost_send_scope = nullptr;

}  // namespace

SendScope::SendScope(MonoTime began, ThreadNumber committer)
    : outer_(std::exchange(innermost_send_scope, this)), began_(began), committer_(committer) {}

SendScope::~SendScope() {
  if (finished_) return;
  innermost_send_scope = outer_;
  if (sender_ != nullptr) sender_->Abandon();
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
  if (scope->sender_ == nullptr) scope->sender_ = std::make_shared<RecordSender>(scope->committer_);
  return scope->sender_.get();
}

MonoTime SendScope::CurrentBeginning() { return innermost_send_scope->began_; }

}  // namespace varve::client
