// Writers of partition 0, for the benchmarks of conditional appends and the linearizability test.
//
//   append_load ADDRESSES TOPIC append|send SECONDS  prints one writer's records per second
//   append_load ADDRESSES TOPIC keys|end SECONDS     prints 16 writers' appends and conflicts
//   append_load ADDRESSES TOPIC script SECONDS       answers each line "keys|end OFFSET VALUE..."
#include <varve/varve.h>

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <functional>
#include <iostream>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

namespace {

using Seconds = std::chrono::duration<double>;

double RateOf(const std::function<void()>& write, Seconds duration) {
  const auto began = std::chrono::steady_clock::now();
  Seconds passed{0};
  int count = 0;
  for (; passed < duration; passed = std::chrono::steady_clock::now() - began, ++count) write();
  return count / passed.count();
}

// The end of the records, or the error.
varve::Result<int64_t> Append(varve::ConditionalWriter& writer, bool on_keys,
                              const std::vector<varve::ConditionalRecord>& records,
                              const varve::LogPosition& position) {
  if (on_keys) {
    const auto stored = writer.AppendIfKeysUnchanged(records, position);
    if (!stored.ok()) return stored.status();
    return stored->last_offset + 1;
  }
  const auto next = writer.Append(records, position);
  if (!next.ok()) return next.status();
  return next->offset;
}

std::string AnswerOf(const varve::Result<int64_t>& end) {
  if (end.ok()) return "stored " + std::to_string(*end);
  const varve::Status error = end.status();
  if (error.reason() == "OFFSET_CONFLICT")
    return "conflict " + std::string(error.Detail("log_end"));
  return error.outcome() == varve::RequestOutcome::kNotApplied ? "refused 0" : "unknown 0";
}

// A value ends with "=" and its key.
void FollowScript(varve::ConditionalWriter writer) {
  for (std::string line; std::getline(std::cin, line);) {
    std::istringstream words(line);
    std::string condition;
    varve::LogPosition position;
    words >> condition >> position.offset;
    std::vector<varve::ConditionalRecord> records;
    for (std::string value; words >> value;)
      records.push_back({.key = value.substr(value.find('=') + 1), .value = value});
    std::cout << AnswerOf(Append(writer, condition == "keys", records, position)) << '\n'
              << std::flush;
  }
}

void Require(const varve::Status& status) {
  if (status.ok()) return;
  std::cerr << status << '\n';
  std::_Exit(1);
}

// Each writer has one key, and reads the partition to its end before each attempt.
void Compete(const varve::Client& client, const varve::TopicPartition& partition, bool on_keys,
             Seconds duration) {
  constexpr int kWriters = 16;
  constexpr std::chrono::seconds kPatience(30);
  std::atomic<int> stored = 0, conflicts = 0;
  const auto until = std::chrono::steady_clock::now() + duration;
  const auto write = [&](int number) {
    varve::ConditionalWriter writer = *varve::ConditionalWriter::Create(client, partition);
    varve::Reader reader = *varve::Reader::Create(client);
    Require(reader.Assign({{partition, varve::StartPosition::Start()}}));
    const varve::ConditionalRecord record{std::to_string(number), std::string(300, 'v')};
    while (std::chrono::steady_clock::now() < until) {
      Require(reader.StopAtEnd(kPatience));
      while (!reader.AtStop()) Require(reader.Poll(kPatience).status());
      const varve::Status status =
          Append(writer, on_keys, {record}, *reader.PositionOf(partition, kPatience)).status();
      if (status.reason() != "OFFSET_CONFLICT") Require(status);
      ++(status.ok() ? stored : conflicts);
    }
  };
  std::vector<std::thread> threads;
  threads.reserve(kWriters);
  for (int number = 0; number < kWriters; ++number) threads.emplace_back(write, number);
  for (std::thread& thread : threads) thread.join();
  std::cout << stored << ' ' << conflicts << '\n';
}

}  // namespace

int main(int argc, char** argv) {
  const std::string mode = argc == 5 ? argv[3] : "";
  if (mode != "append" && mode != "send" && mode != "keys" && mode != "end" && mode != "script") {
    std::cerr << "usage: append_load ADDRESSES TOPIC append|send|keys|end|script SECONDS\n";
    return 2;
  }
  const varve::Client client = *varve::Client::Create({.bootstrap = {argv[1]}});
  const std::string topic = argv[2];
  const Seconds seconds(std::stod(argv[4]));
  if (mode == "script") {
    const auto timeout = std::chrono::duration_cast<std::chrono::milliseconds>(seconds);
    FollowScript(*varve::ConditionalWriter::Create(client, {topic, 0}, {.timeout = timeout}));
    return 0;
  }
  if (mode == "keys" || mode == "end") {
    Compete(client, {topic, 0}, mode == "keys", seconds);
    return 0;
  }
  varve::ConditionalWriter writer = *varve::ConditionalWriter::Create(client, {topic, 0});
  varve::Producer producer = *varve::Producer::Create(client, {.linger = {}});
  const std::string value(300, 'v');
  varve::LogPosition end;
  const auto write = [&] {
    if (mode == "append") {
      end = *writer.Append({{.value = value}}, end);
    } else {
      producer.SendSync({.topic = topic, .partition = 0, .value = value}).value();
    }
  };
  RateOf(write, seconds / 10);
  std::cout << RateOf(write, seconds) << '\n';
  return 0;
}
