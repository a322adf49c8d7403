// Adds up the numbers in a queue until none comes for SECONDS: queue_worker HOST:PORT QUEUE SECONDS
// A message that is no number is retried twice, and then moves to the queue QUEUE.dead.
#include <varve/varve.h>

#include <charconv>
#include <chrono>
#include <iostream>
#include <string>

namespace {

int Fail(const varve::Status& status) {
  std::cerr << status.ToString() << "\n";
  return 1;
}

varve::Status CreateQueues(const varve::Client& client, const std::string& name) {
  varve::QueueClient queues(client);
  if (const auto dead = queues.Create({.name = name + ".dead"}); !dead.ok()) return dead.status();
  const varve::QueueSettings settings{.dead_letter_exchange = "",
                                      .dead_letter_routing_key = name + ".dead",
                                      .delivery_limit = 2,
                                      .backoff = std::chrono::milliseconds(100)};
  return queues.Create({.name = name, .settings = settings}).status();
}

varve::QueueSettlement Add(const std::string& body, int64_t& sum) {
  using Action = varve::QueueSettlement::Action;
  int number = 0;
  const auto [end, error] = std::from_chars(body.data(), body.data() + body.size(), number);
  if (error != std::errc() || end != body.data() + body.size()) return {Action::kRelease};
  sum += number;
  return {Action::kAcknowledge};
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 4) {
    std::cerr << "usage: queue_worker HOST:PORT QUEUE SECONDS\n";
    return 2;
  }
  auto client = varve::Client::Create({.bootstrap = {argv[1]}, .client_id = "example-worker"});
  if (!client.ok()) return Fail(client.status());
  if (auto status = CreateQueues(*client, argv[2]); !status.ok()) return Fail(status);
  auto consumer = varve::QueueConsumer::Create(*client, {.queue = argv[2]});
  if (!consumer.ok()) return Fail(consumer.status());
  int64_t sum = 0;
  while (true) {
    auto tasks = consumer->Poll(std::chrono::seconds(std::stoi(argv[3])));
    if (tasks.status().retryable()) continue;  // The consumer is reconnecting.
    if (!tasks.ok()) return Fail(tasks.status());
    if (tasks->empty()) break;
    // If this fails, the message may come again. A real task must be safe to repeat.
    consumer->SettleAsync(*tasks, Add(tasks->front().message.body, sum), [](const auto& settled) {
      if (!settled.ok()) std::cerr << settled.ToString() << "\n";
    });
  }
  std::cout << "the sum is " << sum << "\n";
}
