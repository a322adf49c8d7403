// Reads a topic as a member of a consumer group, until no record arrives for SECONDS:
//   consume_group HOST:PORT GROUP TOPIC SECONDS
#include <varve/varve.h>

#include <chrono>
#include <cstdlib>
#include <iostream>

namespace {

void Say(const char* what, const std::vector<varve::TopicPartition>& partitions) {
  std::cout << what;
  for (const varve::TopicPartition& each : partitions) std::cout << " " << each.partition;
  std::cout << "\n";
}

}  // namespace

int main(int argc, char** argv) {
  const std::chrono::seconds idle(argc == 5 ? std::atoi(argv[4]) : 0);
  if (idle.count() <= 0) {
    std::cerr << "usage: consume_group HOST:PORT GROUP TOPIC SECONDS\n";
    return 2;
  }
  auto client = varve::Client::Create({.bootstrap = {argv[1]}, .client_id = "example-group"});
  if (!client.ok()) {
    std::cerr << client.status().ToString() << "\n";
    return 2;
  }
  varve::ConsumerOptions options{.group = argv[2], .topics = {argv[3]}};
  options.listener.assigned = [](const auto& partitions) { Say("reading", partitions); };
  options.listener.revoked = [](const auto& partitions) { Say("revoked", partitions); };
  options.listener.lost = [](const auto& partitions) { Say("lost", partitions); };
  auto consumer = varve::Consumer::Create(*client, options);
  if (!consumer.ok()) {
    std::cerr << consumer.status().ToString() << "\n";
    return 2;
  }
  uint64_t count = 0;
  while (true) {
    // Each Poll marks the records of the previous one as processed.
    auto records = consumer->Poll(idle);
    if (!records.ok()) {
      std::cerr << records.status().ToString() << "\n";
      if (varve::Consumer::CanContinue(records.status())) continue;
      return 1;
    }
    if (records->empty()) break;
    for (const varve::ReadRecord& record : *records)
      std::cout << record.partition << ":" << record.offset << " " << record.value.value_or("-")
                << "\n";
    count += records->size();
  }
  const bool missing = !consumer->missing_topics().empty();
  const varve::Status status = consumer->Close(std::chrono::seconds(10));
  std::cout << count << " records\n";
  if (!status.ok()) std::cerr << status.ToString() << "\n";
  if (missing) std::cerr << "the topic " << argv[3] << " does not exist\n";
  return status.ok() && !missing ? 0 : 1;
}
