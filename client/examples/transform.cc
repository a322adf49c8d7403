// Copies a topic to another one in upper case, each record exactly once, even across crashes:
//   transform HOST:PORT FROM TO ID
// Instances share the work. Each has its own ID, and keeps it across restarts. The topic TO needs
// at least as many partitions as FROM.
#include <varve/varve.h>

#include <algorithm>
#include <cctype>
#include <iostream>
#include <string>

namespace {

constexpr std::chrono::seconds kPatience{30};

int Fail(const varve::Status& status) {
  std::cerr << status.ToString() << "\n";
  return 1;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 5) {
    std::cerr << "usage: transform HOST:PORT FROM TO ID\n";
    return 2;
  }
  auto client = varve::Client::Create({.bootstrap = {argv[1]}, .client_id = "example-transform"});
  if (!client.ok()) return Fail(client.status());
  auto consumer = varve::Consumer::Create(*client, {.group = "transform",
                                                    .topics = {argv[2]},
                                                    .member = argv[4],
                                                    .auto_commit = false,
                                                    .session_timeout = std::chrono::seconds(6)});
  if (!consumer.ok()) return Fail(consumer.status());
  auto producer = varve::TransactionalProducer::Create(*client, {.transactional_id = argv[4]});
  if (!producer.ok()) return Fail(producer.status());

  uint64_t done = 0;
  while (true) {
    // Begin comes before Poll, because the first Begin aborts a transaction left by a crash.
    varve::Status status = producer->Begin(*consumer, kPatience);
    if (!status.ok()) return Fail(status);
    const auto records = consumer->Poll(std::chrono::seconds(5));
    if (!records.ok()) return Fail(records.status());
    if (records->empty()) break;
    for (const varve::ReadRecord& record : *records) {
      std::string value(record.value.value_or(""));
      std::transform(value.begin(), value.end(), value.begin(), ::toupper);
      if (status.ok()) status = producer->Send({argv[3], record.partition, record.key, value});
    }
    if (status.ok()) status = producer->Commit(kPatience);
    if (status.ok()) done += records->size();
    // Abort rewinds the consumer, so the next Poll returns the same records.
    if (!status.ok()) status = producer->Abort(kPatience);
    if (!status.ok() && status.reason() != "TRANSACTION_COMMITTED") return Fail(status);
  }
  std::cout << done << " records\n";
  return 0;
}
