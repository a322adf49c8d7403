// Copies the lines of a topic to a file, each once, although some are delivered several times:
//   process_once HOST:PORT GROUP TOPIC FILE
// The file has the position after each record, so the program can skip duplicates. After a restore,
// other records can have the same offsets. A position does not match there, so the program fails
// instead of taking those records for duplicates.
#include <varve/varve.h>

#include <chrono>
#include <fstream>
#include <iostream>

// check-allow(layers): users compile an example without the root of varve's sources
#include "process_once_file.h"

int main(int argc, char** argv) {
  if (argc != 5) return std::cerr << "usage: process_once HOST:PORT GROUP TOPIC FILE\n", 2;
  Positions next = ReadPositions(argv[4]);
  std::ofstream file(argv[4], std::ios::app);

  auto client = varve::Client::Create({.bootstrap = {argv[1]}, .client_id = "example-once"});
  if (!client.ok()) return std::cerr << client.status().ToString() << "\n", 2;
  // For tests only: rewinds after one record in a hundred, as if the program had crashed.
  varve::ConsumerOptions options{.group = argv[2], .topics = {argv[3]}};
  options.redelivery = {.probability = 0.01, .seed = 1};
  varve::Consumer* member = nullptr;
  varve::Status history;  // not OK if the file belongs to another history of the topic
  options.listener.assigned = [&](const std::vector<varve::TopicPartition>& partitions) {
    for (const varve::TopicPartition& each : partitions)
      if (history.ok() && next.contains(each.partition))
        history = member->SeekToPosition(each, next[each.partition]);
  };
  auto consumer = varve::Consumer::Create(*client, options);
  if (!consumer.ok()) return std::cerr << consumer.status().ToString() << "\n", 2;
  member = &*consumer;

  uint64_t once = 0, delivered = 0;
  while (true) {
    auto records = consumer->Poll(std::chrono::seconds(3));
    if (records.status().reason() == "LOG_DIVERGED") history = records.status();
    if (!history.ok())
      return std::cerr << argv[4] << " does not match the topic: " << history.ToString() << "\n", 1;
    if (!records.ok()) std::cerr << records.status().ToString() << "\n";
    if (!varve::Consumer::CanContinue(records.status())) return 1;
    if (!records.ok()) continue;
    if (records->empty()) break;
    once += WriteNew(*consumer, *records, next, file);
    delivered += records->size();
    if (!file.flush()) return std::cerr << "cannot write " << argv[4] << "\n", 1;
    const varve::Status committed = consumer->Commit(*records, std::chrono::seconds(10));
    if (!committed.ok()) std::cerr << committed.ToString() << "\n";  // it only causes duplicates
  }
  if (!consumer->missing_topics().empty()) return std::cerr << "no topic " << argv[3] << "\n", 1;
  const varve::Status closed = consumer->Close(std::chrono::seconds(10));
  std::cout << once << " records, " << delivered - once << " delivered again\n";
  if (!closed.ok()) return std::cerr << closed.ToString() << "\n", 1;
}
