// SendScope: attributes the records that one call of a handler sends to that call.
#ifndef VARVE_CLIENT_PRODUCER_SEND_SCOPE_H_
#define VARVE_CLIENT_PRODUCER_SEND_SCOPE_H_

#include <functional>
#include <memory>

#include "client/core/thread_number.h"
#include "common/env/clock.h"
#include "varve/status.h"

namespace varve::client {

class RecordSender;

// Keep it on the stack of the thread that runs the handler. It follows the records that this thread
// sends through any Producer, and those that their callbacks send in place of a failed one. Only a
// Flush inside the scope receives their failures. It never reports those of another scope. Records
// of a transaction are left to its Commit. The scope allocates nothing until the handler sends or
// flushes.
class SendScope {
 public:
  // A failure of another thread that a Flush in the scope returns is received for `committer`
  // alone.
  explicit SendScope(MonoTime began = RealClock().Now(),
                     ThreadNumber committer = NewThreadNumber());
  // Without a call of Finish, each Producer reports the failures as if another thread had sent.
  ~SendScope();
  SendScope(const SendScope&) = delete;
  SendScope& operator=(const SendScope&) = delete;

  // If this is false, Finish has nothing to report.
  [[nodiscard]] bool used() const { return sender_ != nullptr; }
  // Ends the scope on this thread. Returns false, and never calls `done`, if nothing is pending and
  // nothing has failed. Otherwise `done` runs once, when all records have been reported, with the
  // first failure that the handler has not received. It runs within this call or on a thread
  // of the library, possibly after the scope is destroyed. It must not block, throw or close a
  // Producer.
  bool Finish(std::function<void(const Status&)> done);

  // The sender of this thread's innermost scope, or null outside of any.
  static RecordSender* CurrentSender();
  // When that scope began. It requires one.
  static MonoTime CurrentBeginning();

 private:
  SendScope* const outer_;
  const MonoTime began_;
  const ThreadNumber committer_;
  std::shared_ptr<RecordSender> sender_;
  bool finished_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_SEND_SCOPE_H_
