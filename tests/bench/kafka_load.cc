// The librdkafka client with which `scripts/benchmark versus-kafka` loads both Kafka and varve.
//
//   kafka_load BOOTSTRAP TOPIC SECONDS produce RATE        (records per second; 0 is unlimited)
//   kafka_load BOOTSTRAP TOPIC SECONDS transactions SIZE   (records in each transaction)
//
// Further arguments of the form NAME=VALUE are settings of librdkafka.
// Records are 1 KiB of random bytes, sent with idempotence and acks=all. One JSON object reports
// the count, the time, and the latency from when a record was due until it was acknowledged.
#include <librdkafka/rdkafka.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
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

[[noreturn]] void Fail(const std::string& why) {
  std::fprintf(stderr, "kafka_load: %s\n", why.c_str());
  std::_Exit(1);
}

void Check(rd_kafka_error_t* error) {
  if (error != nullptr) Fail(rd_kafka_error_string(error));
}

// Gives each partition in turn about one batch, as the Java producer and varve's own do. At
// saturation, librdkafka's own choice keeps only one or two partitions busy at a time.
int32_t NextPartitionPerBatch(const rd_kafka_topic_t*, const void*, size_t, int32_t partitions,
                              void*, void*) {
  constexpr size_t kRecordsPerBatch = 960;
  static std::atomic<size_t> records = 0;
  return static_cast<int32_t>(records++ / kRecordsPerBatch % static_cast<size_t>(partitions));
}

// A producer whose delivery reports are served by a thread of their own.
class Load {
 public:
  Load(const Settings& settings, const std::string& topic, bool saturating)
      : payloads_(1024 * kRecordBytes, 0) {
    std::generate(payloads_.begin(), payloads_.end(), std::mt19937(std::random_device()()));
    rd_kafka_conf_t* conf = rd_kafka_conf_new();
    char error[512];
    for (const auto& [name, value] : settings) {
      if (rd_kafka_conf_set(conf, name.c_str(), value.c_str(), error, sizeof error)) Fail(error);
    }
    if (saturating) {
      rd_kafka_topic_conf_t* topic_conf = rd_kafka_topic_conf_new();
      rd_kafka_topic_conf_set_partitioner_cb(topic_conf, &NextPartitionPerBatch);
      rd_kafka_conf_set_default_topic_conf(conf, topic_conf);
    }
    rd_kafka_conf_set_opaque(conf, this);
    rd_kafka_conf_set_dr_msg_cb(conf, &Load::OnDelivery);
    producer_ = rd_kafka_new(RD_KAFKA_PRODUCER, conf, error, sizeof error);
    if (producer_ == nullptr) Fail(error);
    topic_ = rd_kafka_topic_new(producer_, topic.c_str(), nullptr);
    poller_ = std::jthread([this](const std::stop_token& stop) {
      while (!stop.stop_requested()) rd_kafka_poll(producer_, 100);
    });
  }

  rd_kafka_t* producer() { return producer_; }

  // Waits while librdkafka's queue is full.
  void Send(Clock::time_point due) {
    char* payload = &payloads_[sent_++ * kRecordBytes % payloads_.size()];
    void* note = reinterpret_cast<void*>(due.time_since_epoch().count());
    while (rd_kafka_produce(topic_, RD_KAFKA_PARTITION_UA, 0, payload, kRecordBytes, nullptr, 0,
                            note) != 0) {
      const rd_kafka_resp_err_t error = rd_kafka_last_error();
      if (error != RD_KAFKA_RESP_ERR__QUEUE_FULL) Fail(rd_kafka_err2str(error));
      // check-allow(sleep): librdkafka has no event for free space in its queue.
      std::this_thread::sleep_for(std::chrono::milliseconds(2));
    }
  }

  void AwaitAcknowledgements() {
    for (size_t seen = 0; (seen = acknowledged_.load()) != sent_;) acknowledged_.wait(seen);
  }

  // Returns the sorted latencies since the last call, in milliseconds.
  std::vector<double> TakeLatencies() {
    if (rd_kafka_flush(producer_, kTimeoutMs) != RD_KAFKA_RESP_ERR_NO_ERROR)
      Fail("records were not acknowledged in time");
    AwaitAcknowledgements();
    std::sort(latencies_.begin(), latencies_.end());
    return std::exchange(latencies_, {});
  }

 private:
  static void OnDelivery(rd_kafka_t*, const rd_kafka_message_t* message, void* opaque) {
    if (message->err != RD_KAFKA_RESP_ERR_NO_ERROR) Fail(rd_kafka_err2str(message->err));
    auto& load = *static_cast<Load*>(opaque);
    const Clock::time_point due(Clock::duration(reinterpret_cast<intptr_t>(message->_private)));
    const std::lock_guard lock(load.mutex_);
    load.latencies_.push_back(std::chrono::duration<double>(Clock::now() - due).count() * 1e3);
    ++load.acknowledged_;
    load.acknowledged_.notify_one();
  }

  std::string payloads_;
  rd_kafka_t* producer_ = nullptr;
  rd_kafka_topic_t* topic_ = nullptr;
  size_t sent_ = 0;
  std::atomic<size_t> acknowledged_ = 0;
  std::mutex mutex_;               // A flush serves delivery reports beside the poller.
  std::vector<double> latencies_;  // Guarded by mutex_ while records are in flight.
  std::jthread poller_;
};

// Each of these returns how many records or transactions it completed.
size_t Produce(Load& load, Clock::duration length, int rate) {
  const Clock::time_point start = Clock::now();
  for (int64_t count = 0;; ++count) {
    const Clock::time_point due =
        rate == 0 ? Clock::now() : start + std::chrono::nanoseconds(1'000'000'000) * count / rate;
    if (due - start >= length) return count;
    // check-allow(sleep): this sets the rate of the load.
    std::this_thread::sleep_until(due);
    load.Send(due);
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

}  // namespace

int main(int argc, char** argv) {
  const std::vector<std::string> words(argv + 1, argv + argc);
  if (words.size() < 5 || (words[3] != "produce" && words[3] != "transactions")) {
    Fail("usage: kafka_load BOOTSTRAP TOPIC SECONDS produce|transactions NUMBER [NAME=VALUE...]");
  }
  const bool transactional = words[3] == "transactions";
  const int number = std::stoi(words[4]);
  const bool light = transactional || (number > 0 && number <= 1000);
  // While a partition has a batch in flight, librdkafka spins as soon as a waiting record is older
  // than linger.ms. At saturation batches fill up anyway, so a long linger only avoids that.
  const char* linger_ms = light ? "0" : number == 0 ? "10000" : "5";
  Settings settings = {{"bootstrap.servers", words[0]},
                       {"enable.idempotence", "true"},
                       {"socket.nagle.disable", "true"},
                       {"queue.buffering.max.kbytes", "32768"},
                       {"linger.ms", linger_ms}};
  if (transactional) settings.emplace_back("transactional.id", "kafka-load");
  const bool saturating = !transactional && number == 0;
  // Otherwise librdkafka calls the partitioner only every 10 ms.
  if (saturating) settings.emplace_back("sticky.partitioning.linger.ms", "0");
  for (size_t at = 5; at < words.size(); ++at) {
    const size_t equals = words[at].find('=');
    if (equals == std::string::npos) Fail("expected NAME=VALUE, not " + words[at]);
    settings.emplace_back(words[at].substr(0, equals), words[at].substr(equals + 1));
  }
  Load load(settings, words[1], saturating);
  if (transactional) Check(rd_kafka_init_transactions(load.producer(), kTimeoutMs));

  const auto run = transactional ? RunTransactions : Produce;
  const size_t warm_up = run(load, std::chrono::seconds(1), number);
  load.TakeLatencies();
  const Clock::time_point start = Clock::now();
  const size_t count = run(load, std::chrono::seconds(std::stoi(words[2])), number);
  const std::vector<double> latencies = load.TakeLatencies();
  if (latencies.empty()) Fail("no record was sent");
  std::printf(R"({"count": %zu, "warm_up": %zu, "seconds": %f, "p50_ms": %f, "p99_ms": %f})"
              "\n",
              count, warm_up, std::chrono::duration<double>(Clock::now() - start).count(),
              latencies[latencies.size() / 2], latencies[latencies.size() * 99 / 100]);
}
