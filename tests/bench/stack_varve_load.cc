// The loads of the rows stack-* on libvarve, with all its defaults. load_program.h has the
// arguments. It must also compile against the last release, which is the baseline.
#include <varve/varve.h>

#include <chrono>
#include <cstdint>
#include <semaphore>
#include <string>
#include <utility>
#include <vector>

#include "tests/bench/load_program.h"

namespace varve::bench {
namespace {

constexpr std::chrono::seconds kTimeout{60};

void Check(const Status& status) {
  if (!status.ok()) Fail(status.ToString());
}

template <class T>
T Checked(Result<T> result) {
  Check(result.status());
  return *std::move(result);
}

Client Connect(const Arguments& arguments) {
  return Checked(Client::Create({.bootstrap = {arguments.Text("to")}},
                                {.tls_ca = arguments.Text("ca"),
                                 .user = arguments.Text("user"),
                                 .password = arguments.Text("password")}));
}

Consumer Join(const Client& client, const Arguments& arguments) {
  return Checked(Consumer::Create(
      client, {.group = arguments.Text("group"), .topics = {arguments.Text("topic")}}));
}

void Produce(const Arguments& arguments, Meter& meter) {
  const Client client = Connect(arguments);
  Producer producer = Checked(Producer::Create(client));
  const Payloads payloads(arguments);
  const std::string topic = arguments.Text("topic");
  Checked(producer.SendSync({.topic = topic, .key = "first", .value = payloads.Value(0)}));
  for (int64_t number = 0; meter.going(); ++number) {
    meter.Count();
    const std::string key = Payloads::Key(number);
    Check(producer.Send({.topic = topic, .key = key, .value = payloads.Value(number)}));
  }
  Check(producer.Flush(kTimeout));
  meter.Report();
}

void Poll(const Arguments& arguments, Meter& meter) {
  const Client client = Connect(arguments);
  Consumer consumer = Join(client, arguments);
  while (meter.going()) {
    const Records records = Checked(consumer.Poll(std::chrono::seconds(1)));
    for (const ReadRecord& record : records) {
      if (!record.value) Fail("a record has no value");
      meter.Count();
    }
    consumer.Finish(records);
  }
  Check(consumer.Commit(kTimeout));
  meter.Report();
}

void Run(const Arguments& arguments, Meter& meter) {
  const Client client = Connect(arguments);
  Consumer consumer = Join(client, arguments);
  Check(consumer.Run([&](const ReadRecord&) {
    meter.Count();
    if (!meter.going()) consumer.Stop();
  }));
  meter.Report();
}

// Copies `topic` to `out` exactly once.
void Copy(const Arguments& arguments, Meter& meter) {
  const Client client = Connect(arguments);
  Consumer consumer = Join(client, arguments);
  const std::string out = arguments.Text("out");
  Check(consumer.Transform(
      arguments.Text("group"), [&](const ReadRecord& record, TransformOutput& output) {
        meter.Count();
        if (!meter.going()) consumer.Stop();
        return output.Send({.topic = out, .key = record.key, .value = record.value});
      }));
  meter.Report();
}

// Keeps `window` calls in flight, each with one message.
void SendToQueue(const Arguments& arguments, Meter& meter) {
  const Client client = Connect(arguments);
  QueueClient queues(client);
  const QueueTarget target{.queue = arguments.Text("queue")};
  const std::vector<QueueMessage> message{{.body = Payloads(arguments).Value(0)}};
  const int64_t window = arguments.Number("window", 1);
  std::counting_semaphore<> free_calls(window);
  Check(queues.Send(target.queue, message[0]));
  while (meter.going()) {
    free_calls.acquire();
    meter.Count();
    queues.SendAsync(target, message, [&](Result<std::vector<Status>> results) {
      Check(Checked(std::move(results)).at(0));
      free_calls.release();
    });
  }
  for (int64_t call = 0; call < window; ++call) free_calls.acquire();
  meter.Report();
}

// `window` is the prefetch.
void WorkOnQueue(const Arguments& arguments, Meter& meter) {
  const Client client = Connect(arguments);
  QueueConsumer consumer = Checked(QueueConsumer::Create(
      client, {.queue = arguments.Text("queue"),
               .prefetch = static_cast<uint32_t>(arguments.Number("window", 1))}));
  Check(consumer.Run([&](const QueueDelivery&) {
    meter.Count();
    if (!meter.going()) consumer.Stop();
  }));
  meter.Report();
}

}  // namespace
}  // namespace varve::bench

int main(int argc, char** argv) {
  namespace bench = varve::bench;
  return bench::RunMode(argc, argv,
                        {{"produce", bench::Produce},
                         {"poll", bench::Poll},
                         {"run", bench::Run},
                         {"copy", bench::Copy},
                         {"send", bench::SendToQueue},
                         {"work", bench::WorkOnQueue}});
}
