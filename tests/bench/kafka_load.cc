// The librdkafka client with which `scripts/benchmark versus-kafka` loads both Kafka and varve.
//
//   kafka_load BOOTSTRAP TOPIC SECONDS produce RATE        (records per second; 0 is unlimited)
//   kafka_load BOOTSTRAP TOPIC SECONDS deliver RATE        (the same, with a consumer)
//   kafka_load BOOTSTRAP TOPIC 0 read 0                    (the whole topic)
//   kafka_load BOOTSTRAP TOPIC SECONDS transactions SIZE   (records in each transaction)
//
// Further arguments of the form NAME=VALUE are settings of librdkafka, except for give_up_ms: the
// program exits with 3 when it falls so far behind its rate.
// Records are 1 KiB of random bytes with a key, for librdkafka's own partitioner. They are sent
// with idempotence and acks=all. One JSON object reports the count, the time, and the latency from
// when a record was due until it was acknowledged or, with `deliver`, consumed. `slowest` has
// the due time, in seconds of the monotonic clock, and the latency of each second's slowest record.
#include <librdkafka/rdkafka.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <random>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace {

using Clock = std::chrono::steady_clock;
using Settings = std::vector<std::pair<std::string, std::string>>;
constexpr size_t kRecordBytes = 1024;
constexpr int kTimeoutMs = 60'000;
constexpr int kGaveUp = 3;

struct Latency {
  Clock::time_point due;
  double ms = 0;
};

[[noreturn]] void Fail(const std::string& why, int code = 1) {
  std::fprintf(stderr, "kafka_load: %s\n", why.c_str());
  std::_Exit(code);
}

void Check(rd_kafka_error_t* error) {
  if (error != nullptr) Fail(rd_kafka_error_string(error));
}

rd_kafka_t* NewClient(rd_kafka_type_t type, rd_kafka_conf_t* conf, const Settings& settings) {
  char error[512];
  for (const auto& [name, value] : settings) {
    if (rd_kafka_conf_set(conf, name.c_str(), value.c_str(), error, sizeof error)) Fail(error);
  }
  rd_kafka_t* client = rd_kafka_new(type, conf, error, sizeof error);
  if (client == nullptr) Fail(error);
  return client;
}

double SecondsSince(Clock::time_point start) {
  return std::chrono::duration<double>(Clock::now() - start).count();
}

// A record's key is the time at which it was due.
Latency LatencyOf(const rd_kafka_message_t& message) {
  Clock::rep due = 0;
  if (message.key_len != sizeof due) Fail("the topic has a record of another program");
  std::memcpy(&due, message.key, sizeof due);
  const Clock::time_point time{Clock::duration(due)};
  return {time, SecondsSince(time) * 1e3};
}

// A consumer of all partitions of a topic.
class Reader {
 public:
  Reader(Settings settings, const std::string& name, int64_t from) {
    // librdkafka pauses for a second whenever its queue is full.
    settings.insert(settings.begin(), {{"queued.min.messages", "10000000"},
                                       {"queued.max.messages.kbytes", "1000000"},
                                       {"enable.auto.commit", "false"},
                                       {"enable.partition.eof", "true"}});
    rd_kafka_t* consumer = NewClient(RD_KAFKA_CONSUMER, rd_kafka_conf_new(), settings);
    rd_kafka_topic_t* topic = rd_kafka_topic_new(consumer, name.c_str(), nullptr);
    const struct rd_kafka_metadata* metadata = nullptr;
    if (rd_kafka_metadata(consumer, 0, topic, &metadata, kTimeoutMs)) Fail("no broker answers");
    partitions_ = metadata->topics[0].partition_cnt;
    rd_kafka_metadata_destroy(metadata);
    queue_ = rd_kafka_queue_new(consumer);
    for (int each = 0; each < partitions_; ++each)
      rd_kafka_consume_start_queue(topic, each, from, queue_);
  }

  // Returns how many records there were, and the seconds from the first to the last.
  std::pair<size_t, double> ReadToEnd() {
    size_t count = 0;
    Clock::time_point first;
    Clock::time_point last;
    for (int ended = 0; ended < partitions_;) {
      if (Next()->err) {
        ++ended;
        continue;
      }
      last = Clock::now();
      if (count++ == 0) first = last;
    }
    return {count, std::chrono::duration<double>(last - first).count()};
  }

  std::vector<Latency> ReadAges(size_t count) {
    std::vector<Latency> ages;
    while (ages.size() < count)
      if (const Message message = Next(); !message->err) ages.push_back(LatencyOf(*message));
    return ages;
  }

 private:
  using Message = std::unique_ptr<rd_kafka_message_t, decltype(&rd_kafka_message_destroy)>;

  // A record, or the end of a partition.
  Message Next() {
    Message message(rd_kafka_consume_queue(queue_, kTimeoutMs), &rd_kafka_message_destroy);
    if (message == nullptr) Fail("records were not delivered in time");
    if (message->err && message->err != RD_KAFKA_RESP_ERR__PARTITION_EOF)
      Fail(rd_kafka_err2str(message->err));
    return message;
  }

  int partitions_ = 0;
  rd_kafka_queue_t* queue_ = nullptr;
};

// A producer whose delivery reports are served by a thread of their own.
class Load {
 public:
  Load(const Settings& settings, const std::string& topic) : payloads_(1024 * kRecordBytes, 0) {
    std::generate(payloads_.begin(), payloads_.end(), std::mt19937(std::random_device()()));
    rd_kafka_conf_t* conf = rd_kafka_conf_new();
    rd_kafka_conf_set_opaque(conf, this);
    rd_kafka_conf_set_dr_msg_cb(conf, &Load::OnDelivery);
    producer_ = NewClient(RD_KAFKA_PRODUCER, conf, settings);
    topic_ = rd_kafka_topic_new(producer_, topic.c_str(), nullptr);
    poller_ = std::jthread([this](const std::stop_token& stop) {
      while (!stop.stop_requested()) rd_kafka_poll(producer_, 100);
    });
  }

  rd_kafka_t* producer() { return producer_; }

  // Waits while librdkafka's queue is full.
  void Send(Clock::time_point due) {
    char* payload = &payloads_[sent_++ * kRecordBytes % payloads_.size()];
    const Clock::rep key = due.time_since_epoch().count();
    while (rd_kafka_produce(topic_, RD_KAFKA_PARTITION_UA, 0, payload, kRecordBytes, &key,
                            sizeof key, nullptr) != 0) {
      const rd_kafka_resp_err_t error = rd_kafka_last_error();
      if (error != RD_KAFKA_RESP_ERR__QUEUE_FULL) Fail(rd_kafka_err2str(error));
      // check-allow(sleep): librdkafka has no event for free space in its queue.
      std::this_thread::sleep_for(std::chrono::milliseconds(2));
    }
  }

  void AwaitAcknowledgements() {
    for (size_t seen = 0; (seen = acknowledged_.load()) != sent_;) acknowledged_.wait(seen);
  }

  // Returns the latencies since the last call.
  std::vector<Latency> TakeLatencies() {
    if (rd_kafka_flush(producer_, kTimeoutMs) != RD_KAFKA_RESP_ERR_NO_ERROR)
      Fail("records were not acknowledged in time");
    AwaitAcknowledgements();
    return std::exchange(latencies_, {});
  }

 private:
  static void OnDelivery(rd_kafka_t*, const rd_kafka_message_t* message, void* opaque) {
    if (message->err != RD_KAFKA_RESP_ERR_NO_ERROR) Fail(rd_kafka_err2str(message->err));
    auto& load = *static_cast<Load*>(opaque);
    const std::lock_guard lock(load.mutex_);
    load.latencies_.push_back(LatencyOf(*message));
    ++load.acknowledged_;
    load.acknowledged_.notify_one();
  }

  std::string payloads_;
  rd_kafka_t* producer_ = nullptr;
  rd_kafka_topic_t* topic_ = nullptr;
  size_t sent_ = 0;
  std::atomic<size_t> acknowledged_ = 0;
  std::mutex mutex_;                // A flush serves delivery reports beside the poller.
  std::vector<Latency> latencies_;  // Guarded by mutex_ while records are in flight.
  std::jthread poller_;
};

// Each of these returns how many records or transactions it completed.
size_t Produce(Load& load, Clock::duration length, int rate, Clock::duration give_up) {
  const Clock::time_point start = Clock::now();
  for (int64_t count = 0;; ++count) {
    const Clock::time_point due =
        rate == 0 ? Clock::now() : start + std::chrono::nanoseconds(1'000'000'000) * count / rate;
    if (due - start >= length) return count;
    // check-allow(sleep): this sets the rate of the load. A wake-up for each record costs too much.
    std::this_thread::sleep_until(rate > 1000 ? std::chrono::ceil<std::chrono::milliseconds>(due)
                                              : due);
    load.Send(due);
    if (Clock::now() - due > give_up) Fail("the brokers do not keep up with the rate", kGaveUp);
  }
}

size_t RunTransactions(Load& load, Clock::duration length, int records) {
  size_t count = 0;
  for (const Clock::time_point end = Clock::now() + length; Clock::now() < end; ++count) {
    Check(rd_kafka_begin_transaction(load.producer()));
    for (int record = 0; record < records; ++record) load.Send(Clock::now());
    // The commit would wait too, but it polls for the reports in steps of 10 ms.
    load.AwaitAcknowledgements();
    Check(rd_kafka_commit_transaction(load.producer(), kTimeoutMs));
  }
  return count;
}

double ClockSeconds(Clock::time_point time) {
  return std::chrono::duration<double>(time.time_since_epoch()).count();
}

// Prints the last members of the report.
void PrintLatencies(std::vector<Latency> latencies, Clock::time_point start) {
  std::sort(latencies.begin(), latencies.end(),
            [](const Latency& a, const Latency& b) { return a.ms < b.ms; });
  std::map<int64_t, Latency> slowest;
  for (const Latency& each : latencies)
    slowest[(each.due - start) / std::chrono::seconds(1)] = each;
  std::printf(R"("p50_ms": %f, "p99_ms": %f, "start": %f, "slowest": [)",
              latencies[latencies.size() / 2].ms, latencies[latencies.size() * 99 / 100].ms,
              ClockSeconds(start));
  const char* separator = "";
  for (const auto& [second, each] : slowest)
    std::printf("%s[%f, %f]", std::exchange(separator, ", "), ClockSeconds(each.due), each.ms);
  std::printf("]}");
}

void Write(const Settings& common, const std::string& topic, int seconds, const std::string& mode,
           int number, Clock::duration give_up) {
  const bool transactional = mode == "transactions";
  const bool light = transactional || (number > 0 && number <= 1000);
  // While a partition has a batch in flight, librdkafka spins as soon as a waiting record is older
  // than linger.ms. At saturation batches fill up anyway, so a long linger only avoids that.
  const char* linger_ms = light ? "0" : number == 0 ? "10000" : "5";
  Settings settings = {{"enable.idempotence", "true"},
                       {"queue.buffering.max.kbytes", "32768"},
                       {"linger.ms", linger_ms}};
  if (transactional) settings.emplace_back("transactional.id", "kafka-load");
  settings.insert(settings.end(), common.begin(), common.end());
  Load load(settings, topic);
  if (transactional) Check(rd_kafka_init_transactions(load.producer(), kTimeoutMs));
  std::future<std::vector<Latency>> delivered;
  if (mode == "deliver") {
    Reader reader(common, topic, RD_KAFKA_OFFSET_END);
    reader.ReadToEnd();
    delivered = std::async(std::launch::async, [reader, number, seconds]() mutable {
      reader.ReadAges(number);
      return reader.ReadAges(static_cast<size_t>(number) * seconds);
    });
  }
  const auto run = [&](std::chrono::seconds length) {
    return transactional ? RunTransactions(load, length, number)
                         : Produce(load, length, number, give_up);
  };
  const size_t warm_up = run(std::chrono::seconds(1));
  load.TakeLatencies();
  const Clock::time_point start = Clock::now();
  const size_t count = run(std::chrono::seconds(seconds));
  std::vector<Latency> latencies = load.TakeLatencies();
  if (delivered.valid()) latencies = delivered.get();
  const double taken = SecondsSince(start);
  if (latencies.empty()) Fail("no record was sent");
  std::printf(R"({"count": %zu, "warm_up": %zu, "seconds": %f, )", count, warm_up, taken);
  PrintLatencies(std::move(latencies), start);
}

}  // namespace

int main(int argc, char** argv) {
  const std::vector<std::string> words(argv + 1, argv + argc);
  const std::vector<std::string> modes = {"produce", "deliver", "read", "transactions"};
  if (words.size() < 5 || std::count(modes.begin(), modes.end(), words[3]) == 0) {
    Fail(
        "usage: kafka_load BOOTSTRAP TOPIC SECONDS produce|deliver|read|transactions NUMBER "
        "[NAME=VALUE...]");
  }
  Settings settings = {{"bootstrap.servers", words[0]}, {"socket.nagle.disable", "true"}};
  Clock::duration give_up = Clock::duration::max();
  for (size_t at = 5; at < words.size(); ++at) {
    const size_t equals = words[at].find('=');
    if (equals == std::string::npos) Fail("expected NAME=VALUE, not " + words[at]);
    const std::string name = words[at].substr(0, equals);
    const std::string value = words[at].substr(equals + 1);
    if (name == "give_up_ms")
      give_up = std::chrono::milliseconds(std::stoi(value));
    else
      settings.emplace_back(name, value);
  }
  if (words[3] == "read") {
    const auto [count, seconds] = Reader(settings, words[1], RD_KAFKA_OFFSET_BEGINNING).ReadToEnd();
    std::printf(R"({"count": %zu, "warm_up": 0, "seconds": %f})", count, seconds);
  } else {
    Write(settings, words[1], std::stoi(words[2]), words[3], std::stoi(words[4]), give_up);
  }
  std::puts("");
  std::fflush(stdout);
  std::_Exit(0);  // librdkafka's threads are still running.
}
