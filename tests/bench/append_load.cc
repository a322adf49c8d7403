// One writer of partition 0, for the row conditional-append and for the linearizability test.
//
//   append_load ADDRESSES TOPIC append|send SECONDS   prints the records per second of a new topic
//   append_load ADDRESSES TOPIC script SECONDS        answers each line "OFFSET VALUE..." in time
#include <varve/varve.h>

#include <chrono>
#include <functional>
#include <iostream>
#include <iterator>
#include <sstream>
#include <string>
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

std::string AnswerOf(const varve::Result<varve::LogPosition>& next) {
  if (next.ok()) return "stored " + std::to_string(next->offset);
  const varve::Status error = next.status();
  if (error.reason() == "OFFSET_CONFLICT")
    return "conflict " + std::string(error.Detail("log_end"));
  return error.outcome() == varve::RequestOutcome::kNotApplied ? "refused 0" : "unknown 0";
}

void FollowScript(varve::ConditionalWriter writer) {
  for (std::string line; std::getline(std::cin, line);) {
    std::istringstream words(line);
    varve::LogPosition expected;
    words >> expected.offset;
    const std::vector<std::string> values(std::istream_iterator<std::string>(words), {});
    std::vector<varve::ConditionalRecord> records;
    records.reserve(values.size());
    for (const std::string& value : values) records.push_back({.value = value});
    std::cout << AnswerOf(writer.Append(records, expected)) << '\n' << std::flush;
  }
}

}  // namespace

int main(int argc, char** argv) {
  const std::string mode = argc == 5 ? argv[3] : "";
  if (mode != "append" && mode != "send" && mode != "script") {
    std::cerr << "usage: append_load ADDRESSES TOPIC append|send|script SECONDS\n";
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
