// Carries a W3C trace context from a producer to a reader: tracing HOST:PORT TOPIC
// It prints the spans that a tracing library, such as OpenTelemetry, would export.
#include <varve/varve.h>

#include <iostream>
#include <random>

thread_local std::string current_trace;  // of the request that this thread is working on

std::string RandomId(size_t digits) {
  thread_local std::mt19937_64 random(std::random_device{}());
  std::string id;
  while (id.size() < digits) id += "0123456789abcdef"[random() % 16];
  return id;
}

// Runs on the thread that calls Send, so it sees that thread's trace.
varve::SendAdditions BeginSendSpan(const varve::ProducerRecord&) {
  const std::string span = RandomId(16);
  const auto end_span = [trace = current_trace, span](const varve::DeliveryReport& end) {
    std::cout << "send trace=" << trace << " span=" << span << " " << end.status.ToString() << "\n";
  };
  return {.headers = {{"traceparent", "00-" + current_trace + "-" + span + "-01"}},
          .on_delivery = end_span};
}

void RecordReceiveSpan(const varve::ReadRecord& record) {
  for (const varve::HeaderView& header : record.headers) {
    if (header.key != "traceparent" || !header.value || header.value->size() != 55) continue;
    std::cout << "receive trace=" << header.value->substr(3, 32)
              << " parent=" << header.value->substr(36, 16) << "\n";
  }
}

int Fail(const varve::Status& status) {
  std::cerr << status.ToString() << "\n";
  return 1;
}

int main(int argc, char** argv) {
  if (argc != 3) return std::cerr << "usage: tracing HOST:PORT TOPIC\n", 2;
  auto client = varve::Client::Create({.bootstrap = {argv[1]}, .client_id = "example-tracing"});
  if (!client.ok()) return Fail(client.status());
  auto producer = varve::Producer::Create(*client, {}, {.on_send = BeginSendSpan});
  if (!producer.ok()) return Fail(producer.status());
  auto reader = varve::Reader::Create(*client, {}, {.on_receive = RecordReceiveSpan});
  if (!reader.ok()) return Fail(reader.status());

  current_trace = RandomId(32);
  const auto sent = producer->SendSync({.topic = argv[2], .value = "traced"});
  if (!sent.ok()) return Fail(sent.status());
  const varve::Status assigned =
      reader->Assign({{{argv[2], sent->partition}, varve::StartPosition::Offset(sent->offset)}});
  if (!assigned.ok()) return Fail(assigned);
  const auto records = reader->Poll(std::chrono::seconds(30));
  if (!records.ok()) return Fail(records.status());
  if (records->empty()) return std::cerr << "the record did not arrive\n", 1;
}
