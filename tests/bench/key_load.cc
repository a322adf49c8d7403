// The loads of the rows keys-* on libvarve, with all its defaults. load_program.h has the common
// arguments, and `keys` is the number of different keys.
#include <varve/raw_calls.h>
#include <varve/varve.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "tests/bench/load_program.h"

namespace varve::bench {
namespace {

constexpr std::chrono::seconds kTimeout{120};
constexpr int kCallers = 32;

void Check(const Status& status) {
  if (!status.ok()) Fail(status.ToString());
}

template <class T>
T Checked(Result<T> result) {
  Check(result.status());
  return *std::move(result);
}

Client Connect(const Arguments& arguments) {
  return Checked(Client::Create({.bootstrap = {arguments.Text("to")}}));
}

// Reports one record that took this time.
[[noreturn]] void ReportTime(Meter::Clock::duration time) {
  std::printf("begin\n{\"records\": 1, \"seconds\": %.9f, \"cpu_seconds\": 0}\n",
              std::chrono::duration<double>(time).count());
  std::fflush(stdout);
  std::_Exit(0);
}

// It ends with a read by key if `indexed` is 1, so the time includes that of the leaders' index.
void Produce(const Arguments& arguments, Meter& meter) {
  const Client client = Connect(arguments);
  Producer producer = Checked(Producer::Create(client));
  const Payloads payloads(arguments);
  const std::string topic = arguments.Text("topic");
  const int64_t keys = arguments.Number("keys", INT64_MAX);
  for (int64_t number = 0; meter.going(); ++number) {
    meter.Count();
    const std::string key = std::to_string(number % keys);
    Check(producer.Send({.topic = topic, .key = key, .value = payloads.Value(number)}));
  }
  Check(producer.Flush(kTimeout));
  if (arguments.Number("indexed", 0) != 0)
    Checked(IndexedTopic(client, topic, {kTimeout}).Latest("0"));
  meter.Report();
}

// Reports the median time of the requests in `file`, each of which follows a byte with its length.
void Call(const Arguments& arguments, Meter& /*meter*/) {
  const Client client = Connect(arguments);
  std::ifstream file(arguments.Text("file"), std::ios::binary);
  std::vector<Meter::Clock::duration> times;
  for (int length = 0; (length = file.get()) > 0;) {
    RawCalls calls{arguments.Text("method"), {std::string(static_cast<size_t>(length), '\0')}};
    file.read(calls.requests[0].data(), length);
    const auto began = Meter::Clock::now();
    Checked(PerformCalls(client, calls).at(0));
    times.push_back(Meter::Clock::now() - began);
  }
  std::ranges::sort(times);
  ReportTime(times.at(times.size() / 2));
}

// The callers wait for SendOnce if `once` is 1, and else for SendSync.
void Wait(const Arguments& arguments, Meter& meter) {
  const Client client = Connect(arguments);
  Producer producer = Checked(Producer::Create(client));
  const std::string topic = arguments.Text("topic"), run = arguments.Text("group");
  const IndexedTopic indexed(client, topic);
  const Payloads payloads(arguments);
  const bool once = arguments.Number("once", 0) != 0;
  std::mutex mutex;
  const auto call = [&] {
    for (std::unique_lock lock(mutex); meter.going(); lock.lock()) {
      meter.Count();
      const int64_t number = meter.records();
      lock.unlock();
      const std::string key = Payloads::Key(number), &value = payloads.Value(number);
      Check(once ? indexed.SendOnce({run + std::to_string(number), key, value}).status()
                 : producer.SendSync({.topic = topic, .key = key, .value = value}).status());
    }
  };
  {
    std::vector<std::jthread> callers(kCallers);
    for (std::jthread& caller : callers) caller = std::jthread(call);
  }
  meter.Report();
}

// Sends a total to `out` for each record. Without a `state` topic, that is only the record's size.
// With `first=1`, it reports the time from its start until it has committed one total.
void Total(const Arguments& arguments, Meter& meter) {
  const auto began = Meter::Clock::now();
  const Client client = Connect(arguments);
  const std::string group = arguments.Text("group"), out = arguments.Text("out");
  Consumer consumer =
      Checked(Consumer::Create(client, {.group = group, .topics = {arguments.Text("topic")}}));
  const TransformOptions options{.state_topic = arguments.Text("state")};
  const bool first = arguments.Number("first", 0) != 0, keeps = !options.state_topic.empty();
  const auto add = [&](const ReadRecord& record, TransformOutput& output) {
    if (!first) meter.Count();
    if (first || !meter.going()) consumer.Stop();
    const uint64_t before = keeps ? std::stoull(output.state().value_or("0")) : 0;
    const std::string total = std::to_string(before + record.value->size());
    if (keeps) output.SetState(total);
    return output.Send({.topic = out, .key = record.key, .value = total});
  };
  Check(consumer.Transform(group, add, options));
  const auto time = Meter::Clock::now() - began;
  Check(consumer.Close(kTimeout));
  first ? ReportTime(time) : meter.Report();
}

}  // namespace
}  // namespace varve::bench

int main(int argc, char** argv) {
  namespace bench = varve::bench;
  return bench::RunMode(argc, argv,
                        {{"produce", bench::Produce},
                         {"call", bench::Call},
                         {"wait", bench::Wait},
                         {"total", bench::Total}});
}
