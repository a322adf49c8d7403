// The loads of the rows stack-* on librdkafka, with its defaults and idempotence. load_program.h
// has the arguments. An argument with a dot in its name is a setting of librdkafka.
#include <librdkafka/rdkafka.h>

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "tests/bench/load_program.h"

namespace varve::bench {
namespace {

using Settings = std::map<std::string, std::string>;
constexpr int kTimeoutMs = 60'000;
// The interval between commits that Kafka Streams has for exactly-once processing.
constexpr std::chrono::milliseconds kTransactionTime{100};

void Check(rd_kafka_resp_err_t error) {
  if (error != RD_KAFKA_RESP_ERR_NO_ERROR) Fail(rd_kafka_err2str(error));
}

void Check(rd_kafka_error_t* error) {
  if (error != nullptr) Fail(rd_kafka_error_string(error));
}

rd_kafka_t* Open(rd_kafka_type_t type, const Arguments& arguments, Settings settings) {
  settings.insert({{"bootstrap.servers", arguments.Text("to")}, {"log_level", "2"}});
  if (!arguments.Text("ca").empty()) {
    settings.insert({{"security.protocol", "sasl_ssl"},
                     {"ssl.ca.location", arguments.Text("ca")},
                     {"sasl.mechanism", "SCRAM-SHA-256"},
                     {"sasl.username", arguments.Text("user")},
                     {"sasl.password", arguments.Text("password")}});
  }
  for (const auto& [name, value] : arguments.all()) {
    if (name.find('.') != std::string::npos) settings[name] = value;
  }
  char error[512];
  rd_kafka_conf_t* conf = rd_kafka_conf_new();
  for (const auto& [name, value] : settings) {
    if (rd_kafka_conf_set(conf, name.c_str(), value.c_str(), error, sizeof error)) Fail(error);
  }
  if (type == RD_KAFKA_PRODUCER) {
    rd_kafka_conf_set_dr_msg_cb(
        conf, [](rd_kafka_t*, const rd_kafka_message_t* message, void*) { Check(message->err); });
  }
  rd_kafka_t* client = rd_kafka_new(type, conf, error, sizeof error);
  if (client == nullptr) Fail(error);
  return client;
}

// A producer for one topic, which lives until the program ends.
class Writer {
 public:
  Writer(const Arguments& arguments, const std::string& topic, const Settings& settings)
      : client_(Open(RD_KAFKA_PRODUCER, arguments, settings)),
        topic_(rd_kafka_topic_new(client_, topic.c_str(), nullptr)) {}

  rd_kafka_t* client() const { return client_; }

  void Send(std::string_view key, std::string_view value) {
    while (rd_kafka_produce(topic_, RD_KAFKA_PARTITION_UA, RD_KAFKA_MSG_F_COPY,
                            const_cast<char*>(value.data()), value.size(), key.data(), key.size(),
                            nullptr) != 0) {
      if (rd_kafka_last_error() != RD_KAFKA_RESP_ERR__QUEUE_FULL) Check(rd_kafka_last_error());
      rd_kafka_poll(client_, 10);
    }
    if (++sent_ % 1024 == 0) rd_kafka_poll(client_, 0);
  }

  void Flush() { Check(rd_kafka_flush(client_, kTimeoutMs)); }

 private:
  rd_kafka_t* client_;
  rd_kafka_topic_t* topic_;
  int64_t sent_ = 0;
};

rd_kafka_t* Join(const Arguments& arguments, bool auto_commit) {
  rd_kafka_t* consumer = Open(RD_KAFKA_CONSUMER, arguments,
                              {{"group.id", arguments.Text("group")},
                               {"auto.offset.reset", "earliest"},
                               {"enable.auto.commit", auto_commit ? "true" : "false"}});
  rd_kafka_topic_partition_list_t* topics = rd_kafka_topic_partition_list_new(1);
  rd_kafka_topic_partition_list_add(topics, arguments.Text("topic").c_str(), RD_KAFKA_PARTITION_UA);
  Check(rd_kafka_poll_set_consumer(consumer));
  Check(rd_kafka_subscribe(consumer, topics));
  rd_kafka_topic_partition_list_destroy(topics);
  return consumer;
}

// Waits briefly for a record, and passes its key and value to `handle`.
template <class Handler>
void TakeRecord(rd_kafka_t* consumer, Meter& meter, Handler handle) {
  rd_kafka_message_t* message = rd_kafka_consumer_poll(consumer, 10);
  if (message == nullptr) return;
  if (message->err == RD_KAFKA_RESP_ERR_NO_ERROR) {
    meter.Count();
    handle(std::string_view(static_cast<const char*>(message->key), message->key_len),
           std::string_view(static_cast<const char*>(message->payload), message->len));
  } else if (message->err == RD_KAFKA_RESP_ERR__FATAL) {  // librdkafka recovers from the others.
    Fail(rd_kafka_message_errstr(message));
  }
  rd_kafka_message_destroy(message);
}

void Produce(const Arguments& arguments, Meter& meter) {
  Writer writer(arguments, arguments.Text("topic"), {{"enable.idempotence", "true"}});
  const Payloads payloads(arguments);
  writer.Send("first", payloads.Value(0));
  writer.Flush();
  for (int64_t number = 0; meter.going(); ++number) {
    meter.Count();
    writer.Send(Payloads::Key(number), payloads.Value(number));
  }
  writer.Flush();
  meter.Report();
}

void Poll(const Arguments& arguments, Meter& meter) {
  rd_kafka_t* consumer = Join(arguments, /*auto_commit=*/true);
  while (meter.going()) TakeRecord(consumer, meter, [](std::string_view, std::string_view) {});
  // An automatic commit may just have taken the last offsets.
  const rd_kafka_resp_err_t error = rd_kafka_commit(consumer, nullptr, /*async=*/0);
  if (error != RD_KAFKA_RESP_ERR__NO_OFFSET) Check(error);
  meter.Report();
}

void CommitTransaction(rd_kafka_t* producer, rd_kafka_t* consumer) {
  rd_kafka_topic_partition_list_t* positions = nullptr;
  rd_kafka_consumer_group_metadata_t* group = rd_kafka_consumer_group_metadata(consumer);
  Check(rd_kafka_assignment(consumer, &positions));
  Check(rd_kafka_position(consumer, positions));
  Check(rd_kafka_send_offsets_to_transaction(producer, positions, group, -1));
  Check(rd_kafka_commit_transaction(producer, -1));
  rd_kafka_topic_partition_list_destroy(positions);
  rd_kafka_consumer_group_metadata_destroy(group);
}

// Copies `topic` to `out` exactly once.
void Copy(const Arguments& arguments, Meter& meter) {
  Writer writer(arguments, arguments.Text("out"), {{"transactional.id", arguments.Text("group")}});
  Check(rd_kafka_init_transactions(writer.client(), kTimeoutMs));
  rd_kafka_t* consumer = Join(arguments, /*auto_commit=*/false);
  const auto send = [&](std::string_view key, std::string_view value) { writer.Send(key, value); };
  while (meter.going()) {
    Check(rd_kafka_begin_transaction(writer.client()));
    for (const int64_t before = meter.records(); meter.records() == before;)
      TakeRecord(consumer, meter, send);
    const auto end = Meter::Clock::now() + kTransactionTime;
    while (meter.going() && Meter::Clock::now() < end) TakeRecord(consumer, meter, send);
    CommitTransaction(writer.client(), consumer);
  }
  meter.Report();
}

}  // namespace
}  // namespace varve::bench

int main(int argc, char** argv) {
  namespace bench = varve::bench;
  return bench::RunMode(
      argc, argv, {{"produce", bench::Produce}, {"poll", bench::Poll}, {"copy", bench::Copy}});
}
