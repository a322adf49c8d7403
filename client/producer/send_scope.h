// SendScope: attributes the records that one call of a handler sends to that call.
#ifndef VARVE_CLIENT_PRODUCER_SEND_SCOPE_H_
#define VARVE_CLIENT_PRODUCER_SEND_SCOPE_H_

#include <functional>
#include <memory>

#include "varve/status.h"

namespace varve::client {

class RecordSender;

// Keep it on the stack of the thread that runs the handler. It follows the records that this thread
// sends through any Producer that holds commits. Their failures concern no other scope and no
// commit, and only a Flush inside the scope returns them. Records of a transaction are left to its
// Commit. The scope allocates nothing until the handler sends or flushes.
class SendScope {
 public:
  // With the CurrentSender of another thread, this thread sends for that thread's scope.
  explicit SendScope(std::shared_ptr<RecordSender> sender = nullptr);
  // Without a call of Finish, nobody learns of the failures.
  ~SendScope();
  SendScope(const SendScope&) = delete;
  SendScope& operator=(const SendScope&) = delete;

  // If this is false, Finish has nothing to report.
  [[nodiscard]] bool used() const { return sender_ != nullptr; }
  // Ends the scope on this thread. Returns false, and never calls `done`, if nothing is pending and
  // nothing has failed. Otherwise `done` runs once, when all records have been reported, with the
  // first failure whose own result the handler has not read. It runs within this call or on another
  // thread, possibly after the scope is destroyed. It must not block, throw or close a Producer.
  bool Finish(std::function<void(const Status&)> done);

  // The sender of this thread's innermost scope, or null outside of any.
  static RecordSender* CurrentSender();

 private:
  SendScope* const outer_;
  std::shared_ptr<RecordSender> sender_;
  bool finished_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_SEND_SCOPE_H_
