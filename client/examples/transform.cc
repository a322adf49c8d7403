// Copies a topic to another one in upper case, each record exactly once, even across crashes:
//   transform HOST:PORT FROM TO ID      Instances share the work. Each keeps its own ID.
#include <varve/varve.h>

#include <cctype>
#include <iostream>

constexpr std::chrono::seconds kPatience{30};

int Report(const varve::Status& status) {
  std::cerr << status.ToString() << "\n";
  return 1;
}

// Whether another transaction with the same records may succeed.
bool MayRepeat(const varve::Status& status) {
  return status.retryable() || status.reason() == "TRANSACTION_ABORTED" ||
         status.reason() == "PARTITION_NOT_HELD" || status.reason() == "UNKNOWN_MEMBER";
}

int main(int argc, char** argv) {
  if (argc != 5) return std::cerr << "usage: transform HOST:PORT FROM TO ID\n", 2;
  auto client = varve::Client::Create({.bootstrap = {argv[1]}, .client_id = "example-transform"});
  if (!client.ok()) return Report(client.status());
  varve::ConsumerOptions options{.group = "transform", .topics = {argv[2]}, .member = argv[4]};
  options.auto_commit = false;
  options.session_timeout = std::chrono::seconds(6);
  auto consumer = varve::Consumer::Create(*client, options);
  if (!consumer.ok()) return Report(consumer.status());
  auto producer = varve::TransactionalProducer::Create(*client, {.transactional_id = argv[4]});
  if (!producer.ok()) return Report(producer.status());
  uint64_t done = 0;
  while (true) {
    // Begin comes before Poll, because the first Begin aborts a transaction left by a crash.
    if (auto begun = producer->Begin(*consumer, kPatience); !begun.ok()) return Report(begun);
    const auto records = consumer->Poll(std::chrono::seconds(5));
    if (records.ok() && records->empty()) break;
    varve::Status status = records.status();
    for (size_t i = 0; status.ok() && i < records->size(); ++i) {
      const varve::ReadRecord& record = (*records)[i];
      std::string value(record.value.value_or(""));
      for (char& c : value) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
      status = producer->Send({argv[3], record.partition, record.key, value});  // TO must have it
    }
    if (status.ok()) status = producer->Commit(kPatience);
    if (!status.ok()) {
      Report(status);
      if (!MayRepeat(status)) return 1;
      status = producer->Abort(kPatience);  // the next Poll then returns the same records
      if (status.ok()) continue;
      if (status.reason() != "TRANSACTION_COMMITTED") return Report(status);
    }
    done += records->size();
  }
  if (!consumer->missing_topics().empty()) return std::cerr << "no topic " << argv[2] << "\n", 1;
  std::cout << done << " records\n";
}
