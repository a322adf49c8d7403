// Writes records to two partitions, so that they become visible together or not at all.
//   varve_example_transaction [host:port [topic]]       The topic must not exist yet.
#include <varve/varve.h>

#include <chrono>
#include <cstdio>

namespace {

constexpr std::chrono::seconds kPatience{30};

// Pays an amount from account 0 to account 1, which refuses more than 50.
varve::Status Pay(varve::TransactionalProducer& producer, const std::string& topic, int amount) {
  const std::string text = std::to_string(amount);
  varve::Status status = producer.Begin(kPatience);
  if (status.ok())
    status = producer.SendSync({.topic = topic, .partition = 0, .value = "-" + text}).status();
  if (status.ok() && amount > 50) {
    std::printf("account 1 refuses %d\n", amount);
    return producer.Abort(kPatience);  // the first record is in the log, but no reader sees it
  }
  if (status.ok()) status = producer.Send({.topic = topic, .partition = 1, .value = "+" + text});
  if (status.ok()) status = producer.Commit(kPatience);
  return status;  // on failure, producer.state() says what to do
}

int Fail(const varve::Status& status) {
  std::fprintf(stderr, "%s\n", status.ToString().c_str());
  return 1;
}

}  // namespace

int main(int argc, char** argv) {
  varve::ClientOptions options;
  if (argc > 1) options.bootstrap = {argv[1]};
  const std::string topic = argc > 2 ? argv[2] : "bookings";
  const auto client = varve::Client::Create(options);
  if (!client.ok()) return Fail(client.status());
  const auto created = varve::Admin(*client).CreateTopic({.name = topic, .partitions = 2});
  if (!created.ok()) return Fail(created.status());

  varve::TransactionalProducer producer =
      *varve::TransactionalProducer::Create(*client, {.transactional_id = "example-till"});
  varve::Status status = Pay(producer, topic, 100);
  if (status.ok()) status = Pay(producer, topic, 20);
  if (!status.ok()) return Fail(status);

  varve::Reader reader = *varve::Reader::Create(*client);
  status = reader.AssignTopic(topic, varve::StartPosition::Start(), kPatience);
  if (!status.ok()) return Fail(status);
  for (int seen = 0; seen < 2;) {
    const varve::Result<varve::Records> records = reader.Poll(kPatience);
    if (!records.ok()) return Fail(records.status());
    for (const varve::ReadRecord& record : *records) {
      std::printf("account %u: %s\n", record.partition, std::string(*record.value).c_str());
      ++seen;
    }
  }
}
