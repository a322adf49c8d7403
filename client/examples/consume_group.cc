// Reads a topic as a member of a consumer group, until no record arrives for SECONDS:
//   consume_group HOST:PORT GROUP TOPIC SECONDS
#include <varve/varve.h>

#include <chrono>
#include <cstdlib>
#include <iostream>

namespace {

constexpr std::chrono::seconds kTimeout{10};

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
  if (!client.ok()) return std::cerr << client.status() << "\n", 2;
  varve::ConsumerOptions options{.group = argv[2], .topics = {argv[3]}};
  options.listener.assigned = [](const auto& partitions) { Say("reading", partitions); };
  options.listener.revoked = [](const auto& partitions) { Say("revoked", partitions); };
  options.listener.lost = [](const auto& partitions) { Say("lost", partitions); };
  auto consumer = varve::Consumer::Create(*client, options);
  if (!consumer.ok()) return std::cerr << consumer.status() << "\n", 2;
  uint64_t count = 0;
  while (true) {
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
    std::cout.flush();
    // After a failed commit the records may come again, but none is lost.
    if (auto status = consumer->Commit(*records, kTimeout); !status.ok())
      std::cerr << status << "\n";
  }
  const bool missing = !consumer->missing_topics().empty();
  const varve::Status status = consumer->Close(kTimeout);
  std::cout << count << " records\n";
  if (!status.ok()) std::cerr << status.ToString() << "\n";
  if (missing) std::cerr << "the topic " << argv[3] << " does not exist\n";
  return status.ok() && !missing ? 0 : 1;
}
