// QueueSender: sends the messages that a client has for one queue in order, and together.
#ifndef VARVE_CLIENT_QUEUE_QUEUE_SENDER_H_
#define VARVE_CLIENT_QUEUE_QUEUE_SENDER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "client_wire/queue.pb.h"
#include "common/env/clock.h"
#include "varve/status.h"

namespace varve::client {

// Each target has at most one request in flight. A call goes at once if its target has none.
// Otherwise it waits, and the next request takes the waiting calls in their order.
//
// A target is a queue, or an exchange with one routing key, so that an unavailable queue does not
// hold back the messages of others. A call with several routing keys waits for nothing.
//
// Not thread-safe. It must live until its transport has answered every request.
class QueueSender {
 public:
  using Results = Result<std::vector<Status>>;
  using Done = std::function<void(Results)>;
  using Request = wire::SendMessagesRequest;
  // Must call `done` once, after its own return and by the deadline, with a status for each
  // message.
  using Transport = std::function<void(std::shared_ptr<const Request>, MonoTime, Done done)>;

  QueueSender(const Clock& clock, Transport transport)
      : clock_(clock), transport_(std::move(transport)) {}

  // `request` has `bytes` when it is serialised. `done` must not throw.
  void Send(std::shared_ptr<Request> request, size_t bytes, MonoTime deadline, Done done);

 private:
  struct Call {
    std::shared_ptr<Request> request;  // Its messages move into a request of several calls.
    int messages = 0;
    size_t bytes = 0;
    MonoTime deadline;
    Done done;
    size_t most_calls = SIZE_MAX;  // in a request that begins with this one
  };
  // The virtual host, the queue, the exchange and the routing key.
  using Target = std::tuple<std::string, std::string, std::string, std::string>;
  using Targets = std::map<Target, std::deque<Call>, std::less<>>;

  // Sends the next request, or forgets the target if no call is waiting.
  void SendNext(Targets::iterator target);
  void OnAnswer(Targets::iterator target, const Request& request, std::vector<Call> calls,
                Results results);
  static std::vector<Call> TakeCalls(std::deque<Call>& waiting);
  // Puts the calls back, to be sent in two requests.
  static void Split(const Request& request, std::vector<Call> calls, std::deque<Call>& waiting);

  const Clock& clock_;
  const Transport transport_;
  Targets targets_;  // with a request in flight, and the calls that wait for it
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_QUEUE_QUEUE_SENDER_H_
