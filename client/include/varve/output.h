// Output: sends the records of one call of a handler, from any thread.
#ifndef VARVE_OUTPUT_H_
#define VARVE_OUTPUT_H_

#include <memory>
#include <utility>

#include "varve/api.h"
#include "varve/callbacks.h"
#include "varve/producer.h"
#include "varve/record.h"
#include "varve/run.h"
#include "varve/status.h"

namespace varve {
namespace client {
class RecordSender;
}
inline namespace v0 {

// The records that are sent through it belong to the call of the handler that has got it, whichever
// Client the producer has. Thread-safe, and cheap to copy: give other threads a copy.
//
// The handler must wait until those threads have called Send, but need not wait for the reports. A
// Send after the handler has succeeded fails with INVALID_REQUEST, and is logged as an error.
class VARVE_API Output {
 public:
  // Run calls it for its handler. Outside of a handler, as in a test, the records belong to no
  // call.
  explicit Output(Producer& producer);
  // INVALID_CONFIG if the producer has holds_commits = false.
  [[nodiscard]] static Status Validate(const Producer& producer);

  // These work as those of Producer.
  Status Send(const SendArgument::Record& record, DeliveryCallback callback = {}) const;
  template <MoveOnlyCallback<const DeliveryReport&> F>
  Status Send(const SendArgument::Record& record, F&& callback) const {
    return Send(record, ShareCallback(std::forward<F>(callback)));
  }
  Result<Delivery> SendSync(const SendArgument::Record& record) const;

 private:
  std::weak_ptr<client::ProducerCore> producer_;
  std::shared_ptr<client::RecordSender> call_;
};

}  // namespace v0

namespace client {

// Turns `handler(input, Output&)` into a handler of the input alone.
template <class Handler>
auto WithOutput(Producer& producer, Handler& handler) {
  return [&producer, &handler](const auto& input) {
    Output output(producer);
    return client::CallHandler(handler, input, output);
  };
}

}  // namespace client
}  // namespace varve

#endif  // VARVE_OUTPUT_H_
