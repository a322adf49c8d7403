// Any bytes as the input of an AMQP connection, through the frame reader, every decoder and the
// session. The first byte chooses whether a valid handshake precedes them, and how they are cut.
// Each published message must survive encoding, the output must be well framed, and the session
// must give back all that it counted.
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "common/base/check.h"
#include "server/listeners/amqp/content.h"
#include "tests/support/server/amqp_harness.h"

namespace varve::server::amqp {
namespace {

std::string EncodedHeader(pb::QueueMessage message) {
  message.clear_body();
  FrameWriter writer;
  WriteContent(writer, 1, message);
  const SharedBytes frame = writer.Take().front();
  return std::string(frame.view().substr(kFrameHeaderBytes, frame.size() - kFrameOverhead));
}

// The length of the routing key chooses the outcome.
void ReportPublishes(ScriptedQueues& queues) {
  for (auto& [channel, request] : std::exchange(queues.published, {})) {
    const std::string header = EncodedHeader(request.message);
    pb::QueueMessage decoded;
    VARVE_CHECK(!DecodeContentHeader(header, decoded) && EncodedHeader(decoded) == header);

    std::vector<PublishOutcome> outcomes(1);
    outcomes[0].kind = static_cast<PublishOutcome::Kind>(request.message.routing_key().size() % 4);
    outcomes[0].error = MakeError(Reason::UNKNOWN_EXCHANGE, request.message.exchange());
    if (request.mandatory)
      outcomes[0].returned = std::make_unique<pb::QueueMessage>(request.message);
    channel->OnPublished(std::move(outcomes));
    std::vector<ChannelDelivery> deliveries(1);
    deliveries[0].message = std::move(request.message);
    channel->OnDeliveries(std::move(deliveries));
  }
}

void CheckFraming(std::string_view output) {
  if (output.starts_with("AMQP") || output.starts_with("HTTP")) return;
  while (!output.empty()) {
    VARVE_CHECK(output.size() >= kFrameOverhead);
    const size_t size = LoadBig<uint32_t>(&output[3]) + kFrameOverhead;
    VARVE_CHECK(size <= output.size() && output[size - 1] == kFrameEnd);
    output.remove_prefix(size);
  }
}

void RunSession(uint8_t mode, std::string_view input) {
  SessionHarness harness;
  if ((mode & 1) != 0) harness.WriteHandshake();
  harness.client.WriteRaw(input);
  bool input_ended = false;
  while (!harness.session->ended()) {
    harness.Run((mode & 2) != 0 ? 7 : SIZE_MAX);
    CheckFraming(harness.Receive());
    const bool waited = !harness.queues.answers.empty() || !harness.queues.published.empty();
    ReportPublishes(harness.queues);
    harness.queues.Answer();
    if (waited || !harness.unread.empty() || harness.session->ended()) continue;
    VARVE_CHECK(!std::exchange(input_ended, true), "the session outlived its input");
    harness.session->OnInput(0);
  }
  CheckFraming(harness.Receive());
  const AmqpMetrics& metrics = harness.shared.metrics;
  VARVE_CHECK(harness.queues.open_channels == 0 && metrics.channels == 0);
}

}  // namespace
}  // namespace varve::server::amqp

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size > 0)
    varve::server::amqp::RunSession(data[0], {reinterpret_cast<const char*>(data) + 1, size - 1});
  return 0;
}
