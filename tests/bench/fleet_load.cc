// Many small clients, each with connections of its own, on librdkafka or on libvarve.
//
//   fleet_load kafka|grpc ADDRESS TOPIC PARTITIONS PRODUCERS RATE READERS SECONDS SIZE
//
// Each producer sends RATE keyed records a second at random times, and lingers for 2 ms. With a
// RATE of 0 it does not linger, and waits for each acknowledgement. Each reader reads all new
// records. A latency runs from when the record was due until a reader has it, or without readers
// until it is acknowledged.
//
//   FLEET_CA                    a file of certificate authorities, which turns TLS on
//   FLEET_USER, FLEET_PASSWORD  the login
//   FLEET_MECHANISM             the SASL mechanism of librdkafka (SCRAM-SHA-256)
//   FLEET_IDEMPOTENCE           enable.idempotence of librdkafka (true)
//   FLEET_WARM_UP               seconds of unmeasured load once all clients are connected (4)
//
// Both libraries use acks=all, copy each record and partition with murmur2. Only libvarve
// verifies checksums, because librdkafka's default is not to.
// The program prints "begin" and "end" around the measured time, and then one JSON object, whose
// latencies are in ms. It exits with 1 if a record fails or is missing.
#include <librdkafka/rdkafka.h>
#include <varve/client.h>
#include <varve/producer.h>
#include <varve/reader.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <functional>
#include <latch>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <random>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

namespace {

constexpr int kTimeoutMs = 30'000;
constexpr std::chrono::milliseconds kTimeout(kTimeoutMs);
constexpr int kPollMs = 1000;

[[noreturn]] void Fail(const std::string& why) {
  std::fprintf(stderr, "fleet_load: %s\n", why.c_str());
  std::_Exit(1);
}

void Check(rd_kafka_resp_err_t error) {
  if (error != RD_KAFKA_RESP_ERR_NO_ERROR) Fail(rd_kafka_err2str(error));
}

void Check(const varve::Status& status) {
  if (!status.ok()) Fail(status.ToString());
}

template <class T>
T Checked(varve::Result<T> result) {
  Check(result.status());
  return *std::move(result);
}

std::string Variable(const char* name, const char* fallback = "") {
  const char* value = std::getenv(name);
  return value != nullptr ? value : fallback;
}

template <class T>
T Number(const std::string& text, T least) {
  char* end = nullptr;
  const double value = std::strtod(text.c_str(), &end);
  if (text.empty() || *end != 0 || !(value >= least && value <= 1e9))
    Fail("expected a number from " + std::to_string(least) + " to a billion, not '" + text + "'");
  return static_cast<T>(value);
}

// All times are seconds of the monotonic clock.
double Now() {
  return std::chrono::duration<double>(std::chrono::steady_clock::now().time_since_epoch()).count();
}

void SleepUntil(double time) {
  // check-allow(sleep): this sets the rate and the length of the load.
  std::this_thread::sleep_for(std::chrono::duration<double>(time - Now()));
}

// A record's key is the time at which it was due.
double DueOf(std::string_view key) {
  double due = 0;
  if (key.size() != sizeof due) Fail("the topic has a record of another program");
  std::memcpy(&due, key.data(), sizeof due);
  return due;
}

struct Target {
  bool kafka = false;
  std::string address;
  std::string topic;
  int partitions = 0;
  std::string ca = Variable("FLEET_CA");
  std::string user = Variable("FLEET_USER");
  std::string password = Variable("FLEET_PASSWORD");
};

rd_kafka_t* KafkaClient(const Target& target, rd_kafka_type_t type, rd_kafka_conf_t* conf,
                        std::map<std::string, std::string> settings) {
  const bool tls = !target.ca.empty();
  settings.insert({{"bootstrap.servers", target.address},
                   {"socket.nagle.disable", "true"},
                   {"log_level", "3"},
                   {"security.protocol", tls ? "ssl" : "plaintext"}});
  if (tls) settings["ssl.ca.location"] = target.ca;
  if (!target.user.empty()) {
    settings["security.protocol"] = tls ? "sasl_ssl" : "sasl_plaintext";
    settings["sasl.mechanism"] = Variable("FLEET_MECHANISM", "SCRAM-SHA-256");
    settings["sasl.username"] = target.user;
    settings["sasl.password"] = target.password;
  }
  char error[512];
  for (const auto& [name, value] : settings) {
    if (rd_kafka_conf_set(conf, name.c_str(), value.c_str(), error, sizeof error)) Fail(error);
  }
  rd_kafka_t* client = rd_kafka_new(type, conf, error, sizeof error);
  if (client == nullptr) Fail(error);
  return client;
}

varve::Client GrpcClient(const Target& target) {
  return Checked(varve::Client::Create(
      {.bootstrap = {target.address}},
      {.tls_ca = target.ca, .user = target.user, .password = target.password}));
}

// One producer of either library.
class Sender {
 public:
  using OnAcknowledged = std::function<void(double due)>;

  virtual ~Sender() = default;
  virtual void Send(double due, std::string_view value, std::optional<uint32_t> partition) = 0;
  virtual void SendAndWait(double due, std::string_view value) = 0;
  // Reports acknowledgements as they come, at most until `time`, if the library needs a thread for
  // it.
  virtual void ServeUntil(double time) = 0;
  virtual void Flush() = 0;
};

class KafkaSender : public Sender {
 public:
  KafkaSender(const Target& target, int linger_ms, OnAcknowledged on_acknowledged)
      : on_acknowledged_(std::move(on_acknowledged)) {
    rd_kafka_conf_t* conf = rd_kafka_conf_new();
    rd_kafka_conf_set_opaque(conf, this);
    rd_kafka_conf_set_dr_msg_cb(conf, &KafkaSender::OnDelivery);
    client_ = KafkaClient(target, RD_KAFKA_PRODUCER, conf,
                          {{"enable.idempotence", Variable("FLEET_IDEMPOTENCE", "true")},
                           {"partitioner", "murmur2_random"},
                           {"message.timeout.ms", std::to_string(kTimeoutMs)},
                           {"linger.ms", std::to_string(linger_ms)}});
    topic_ = rd_kafka_topic_new(client_, target.topic.c_str(), nullptr);
  }

  void Send(double due, std::string_view value, std::optional<uint32_t> partition) override {
    if (rd_kafka_produce(topic_,
                         partition ? static_cast<int32_t>(*partition) : RD_KAFKA_PARTITION_UA,
                         RD_KAFKA_MSG_F_COPY, const_cast<char*>(value.data()), value.size(), &due,
                         sizeof due, nullptr) != 0)
      Check(rd_kafka_last_error());
    ++in_flight_;
  }

  void SendAndWait(double due, std::string_view value) override {
    Send(due, value, std::nullopt);
    Flush();
  }

  void ServeUntil(double time) override {
    for (int ms = 1; ms > 0 && in_flight_ > 0;) {
      ms = static_cast<int>(std::max(time - Now(), 0.0) * 1e3);
      rd_kafka_poll(client_, ms);
    }
  }

  // rd_kafka_flush would also wake the thread of every broker.
  void Flush() override {
    while (in_flight_ > 0) rd_kafka_poll(client_, kPollMs);
  }

 private:
  static void OnDelivery(rd_kafka_t*, const rd_kafka_message_t* message, void* opaque) {
    Check(message->err);
    auto& sender = *static_cast<KafkaSender*>(opaque);
    --sender.in_flight_;
    sender.on_acknowledged_(DueOf({static_cast<const char*>(message->key), message->key_len}));
  }

  OnAcknowledged on_acknowledged_;
  rd_kafka_t* client_ = nullptr;
  rd_kafka_topic_t* topic_ = nullptr;
  int in_flight_ = 0;
};

class GrpcSender : public Sender {
 public:
  GrpcSender(const Target& target, int linger_ms, OnAcknowledged on_acknowledged)
      : topic_(target.topic),
        on_acknowledged_(std::move(on_acknowledged)),
        producer_(Checked(varve::Producer::Create(
            GrpcClient(target),
            {.linger = std::chrono::milliseconds(linger_ms), .delivery_timeout = kTimeout}))) {}

  void Send(double due, std::string_view value, std::optional<uint32_t> partition) override {
    Check(
        producer_.Send({.topic = topic_, .partition = partition, .key = KeyOf(due), .value = value},
                       [this, due](const varve::DeliveryReport& report) {
                         Check(report.status);
                         on_acknowledged_(due);
                       }));
  }

  void SendAndWait(double due, std::string_view value) override {
    Check(producer_.SendSync({.topic = topic_, .key = KeyOf(due), .value = value}).status());
    on_acknowledged_(due);
  }

  void ServeUntil(double) override {}
  void Flush() override { Check(producer_.Flush(kTimeout)); }

 private:
  static std::string_view KeyOf(const double& due) {
    return {reinterpret_cast<const char*>(&due), sizeof due};
  }

  std::string topic_;
  OnAcknowledged on_acknowledged_;
  varve::Producer producer_;
};

// One reader of all partitions, of either library. It starts at their ends, once constructed.
class Receiver {
 public:
  using OnRecord = std::function<void(std::string_view key)>;

  Receiver(const Target& target, OnRecord on_record)
      : on_record_(std::move(on_record)), next_offsets_(target.partitions, -1) {}
  virtual ~Receiver() = default;
  // Reports the records that have arrived, and waits up to kPollMs for the first.
  virtual void Poll() = 0;

 protected:
  void Report(size_t partition, int64_t offset, std::string_view key) {
    const int64_t expected = std::exchange(next_offsets_[partition], offset + 1);
    if (expected >= 0 && offset != expected)
      Fail("got offset " + std::to_string(offset) + " in place of " + std::to_string(expected));
    on_record_(key);
  }

 private:
  OnRecord on_record_;
  std::vector<int64_t> next_offsets_;
};

class KafkaReceiver : public Receiver {
 public:
  KafkaReceiver(const Target& target, OnRecord on_record) : Receiver(target, std::move(on_record)) {
    // librdkafka pauses for a second whenever its queue is full.
    rd_kafka_t* client = KafkaClient(target, RD_KAFKA_CONSUMER, rd_kafka_conf_new(),
                                     {{"queued.min.messages", "10000000"},
                                      {"queued.max.messages.kbytes", "1000000"},
                                      {"enable.auto.commit", "false"}});
    rd_kafka_topic_t* topic = rd_kafka_topic_new(client, target.topic.c_str(), nullptr);
    queue_ = rd_kafka_queue_new(client);
    // All queries come first, because each would wait behind a pending fetch.
    std::vector<int64_t> starts(target.partitions);
    std::vector<int64_t> ends(target.partitions);
    for (int each = 0; each < target.partitions; ++each)
      Check(rd_kafka_query_watermark_offsets(client, target.topic.c_str(), each, &starts[each],
                                             &ends[each], kTimeoutMs));
    for (int each = 0; each < target.partitions; ++each)
      rd_kafka_consume_start_queue(topic, each, ends[each], queue_);
  }

  void Poll() override {
    rd_kafka_consume_callback_queue(queue_, kPollMs, &KafkaReceiver::OnMessage, this);
  }

 private:
  static void OnMessage(rd_kafka_message_t* message, void* opaque) {
    Check(message->err);
    static_cast<KafkaReceiver*>(opaque)->Report(
        message->partition, message->offset,
        {static_cast<const char*>(message->key), message->key_len});
  }

  rd_kafka_queue_t* queue_ = nullptr;
};

class GrpcReceiver : public Receiver {
 public:
  GrpcReceiver(const Target& target, OnRecord on_record)
      : Receiver(target, std::move(on_record)),
        reader_(Checked(varve::Reader::Create(GrpcClient(target)))) {
    Check(reader_.AssignTopic(target.topic, varve::StartPosition::End(), kTimeout));
    if (std::ssize(reader_.positions()) != target.partitions)
      Fail("the topic has another number of partitions");
    const double deadline = Now() + kTimeoutMs / 1e3;
    while (!Positioned()) {
      if (Now() > deadline) Fail("a reader did not find the end of the topic");
      Check(reader_.Poll(std::chrono::milliseconds(20)).status());
    }
  }

  void Poll() override {
    for (const varve::ReadRecord& record :
         Checked(reader_.Poll(std::chrono::milliseconds(kPollMs))))
      Report(record.partition, record.offset, record.key.value_or(""));
  }

 private:
  bool Positioned() const {
    return std::ranges::all_of(reader_.positions(),
                               [](const auto& each) { return each.next_offset >= 0; });
  }

  varve::Reader reader_;
};

template <class Base, class Kafka, class Grpc, class... Arguments>
std::unique_ptr<Base> Connect(const Target& target, Arguments... arguments) {
  if (target.kafka) return std::make_unique<Kafka>(target, arguments...);
  return std::make_unique<Grpc>(target, arguments...);
}

struct Moment {
  double time = 0;
  double cpu_seconds = 0;  // of this process
};

Moment Announce(const char* line) {
  std::puts(line);
  std::fflush(stdout);
  return {Now(), static_cast<double>(std::clock()) / CLOCKS_PER_SEC};
}

// Prints the first members of the report.
void PrintRate(size_t records, double seconds, double cpu_seconds) {
  std::printf(R"({"records": %zu, "seconds": %f, "per_s": %.1f, "cpu_seconds": %f, )", records,
              seconds, static_cast<double>(records) / seconds, cpu_seconds);
}

// Skips all destructors, because the clients' threads are still running.
[[noreturn]] void Exit() {
  std::fflush(stdout);
  std::_Exit(0);
}

struct Load {
  int producers = 0;
  double rate = 0;
  int readers = 0;
  double seconds = 0;
  int value_bytes = 0;
  double warm_up = 0;
};

// Runs each producer and reader on a thread of its own.
class Fleet {
 public:
  Fleet(Target target, Load load)
      : target_(std::move(target)),
        load_(load),
        connected_(load.producers + load.readers),
        flushed_(load.producers),
        senders_(load.producers) {}

  [[noreturn]] void Run() {
    for (int each = 0; each < load_.producers; ++each)
      std::thread(&Fleet::Produce, this, each).detach();
    for (int each = 0; each < load_.readers; ++each) std::thread(&Fleet::Read, this).detach();
    connected_.wait();
    begin_ = Now() + load_.warm_up;
    end_ = begin_ + load_.seconds;
    started_.count_down();
    SleepUntil(begin_);
    const Moment begin = Announce("begin");
    SleepUntil(end_);
    const Moment end = Announce("end");
    flushed_.wait();
    const std::vector<double> ms = AwaitLatencies();
    PrintRate(sent_, load_.seconds, end.cpu_seconds - begin.cpu_seconds);
    std::printf("\"p50\": %.3f, \"p99\": %.3f}\n", ms[ms.size() / 2], ms[ms.size() * 99 / 100]);
    Exit();
  }

 private:
  bool Measured(double due) const { return due >= begin_ && due < end_; }

  void Produce(int number) {
    senders_[number] = Connect<Sender, KafkaSender, GrpcSender>(target_, load_.rate > 0 ? 2 : 0,
                                                                [this](double due) {
                                                                  if (load_.readers == 0)
                                                                    Arrived(due);
                                                                });
    Sender& sender = *senders_[number];
    const std::string value(load_.value_bytes, 'x');
    // These records make the producer log in at every leader.
    for (int each = 0; each < target_.partitions; ++each) sender.Send(0, value, each);
    sender.Flush();
    connected_.count_down();
    started_.wait();
    if (load_.rate > 0) {
      SendAtRate(sender, value, number);
    } else {
      for (double due = 0; (due = Now()) < end_; sent_ += Measured(due))
        sender.SendAndWait(due, value);
    }
    flushed_.count_down();
  }

  // The seed gives both libraries the same schedule.
  void SendAtRate(Sender& sender, std::string_view value, int seed) {
    std::mt19937 random(seed);
    std::exponential_distribution<double> pause(load_.rate);
    for (double due = begin_ - load_.warm_up; (due += pause(random)) < end_;) {
      // A wake-up for each acknowledgement is only needed to measure its time.
      sender.ServeUntil(load_.readers == 0 ? due : 0);
      SleepUntil(due);
      sender.Send(due, value, std::nullopt);
      sent_ += Measured(due);
    }
    sender.Flush();
  }

  void Read() {
    const auto receiver = Connect<Receiver, KafkaReceiver, GrpcReceiver>(
        target_, [this](std::string_view key) { Arrived(DueOf(key)); });
    connected_.count_down();
    started_.wait();
    for (;;) receiver->Poll();
  }

  void Arrived(double due) {
    if (!Measured(due)) return;
    const double ms = (Now() - due) * 1e3;
    const std::lock_guard lock(mutex_);
    latencies_ms_.push_back(ms);
    arrived_.notify_one();
  }

  // Returns them sorted, once every reader has every record.
  std::vector<double> AwaitLatencies() {
    const size_t expected = sent_ * std::max(load_.readers, 1);
    if (expected == 0) Fail("no record was sent in the measured time");
    std::unique_lock lock(mutex_);
    arrived_.wait_for(lock, kTimeout, [&] { return latencies_ms_.size() >= expected; });
    if (latencies_ms_.size() != expected)
      Fail(std::to_string(latencies_ms_.size()) + " records arrived, not " +
           std::to_string(expected));
    std::sort(latencies_ms_.begin(), latencies_ms_.end());
    return latencies_ms_;
  }

  const Target target_;
  const Load load_;
  std::latch connected_;
  std::latch started_{1};
  std::latch flushed_;
  // They outlive their threads, so that no connection closes in the measured time.
  std::vector<std::unique_ptr<Sender>> senders_;
  std::atomic<double> begin_ = 0;
  std::atomic<double> end_ = 0;
  std::atomic<size_t> sent_ = 0;
  std::mutex mutex_;
  std::condition_variable arrived_;
  std::vector<double> latencies_ms_;  // Guarded by mutex_.
};

}  // namespace

int main(int argc, char** argv) {
  const std::vector<std::string> words(argv + 1, argv + argc);
  if (words.size() != 9 || (words[0] != "kafka" && words[0] != "grpc"))
    Fail(
        "usage: fleet_load kafka|grpc ADDRESS TOPIC PARTITIONS PRODUCERS RATE READERS SECONDS "
        "SIZE");
  const Target target{.kafka = words[0] == "kafka",
                      .address = words[1],
                      .topic = words[2],
                      .partitions = Number(words[3], 1)};
  Fleet fleet(target, {.producers = Number(words[4], 1),
                       .rate = Number(words[5], 0.0),
                       .readers = Number(words[6], 0),
                       .seconds = Number(words[7], 0.1),
                       .value_bytes = Number(words[8], 0),
                       .warm_up = Number(Variable("FLEET_WARM_UP", "4"), 0.0)});
  fleet.Run();
}
