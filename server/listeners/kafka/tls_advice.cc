#include "server/listeners/kafka/tls_advice.h"

#include <cstdint>
#include <limits>
#include <utility>

#include "common/base/strings.h"
#include "server/kafka_protocol/codec.h"
#include "server/kafka_protocol/wire/api_versions.h"
#include "server/kafka_protocol/wire/find_coordinator.h"
#include "server/kafka_protocol/wire/init_producer_id.h"
#include "server/kafka_protocol/wire/metadata.h"
#include "server/kafka_protocol/wire/sasl_handshake.h"

namespace varve::server::kafka {
namespace {

constexpr char kTlsAdvice[] = "this port requires TLS: set security.protocol to SSL or SASL_SSL";
// The first requests of a client are much shorter. Other protocols read as a huge length.
constexpr size_t kMaxAdvisedRequestBytes = 2048;
// Before a SASL login the Java client does not send its name, but it uses the last eight ids.
constexpr int32_t kFirstJavaSaslCorrelationId = std::numeric_limits<int32_t>::max() - 7;
// The Java client counts its requests from 0, and may need two ApiVersions before its first
// Metadata.
constexpr int32_t kLastOpeningId = 2;

template <class Response>
void AppendAdvice(const RequestHeader& header, Response response, std::string* output) {
  const ApiInfo& api = Response::kApi;
  if (header.version < api.min_version || header.version > api.max_version) return;
  Encoder encoder = BeginResponse(api, header.version, header.correlation_id);
  Visit(encoder, response);
  for (const SharedBytes& piece : std::move(encoder).Finish()) *output += piece.view();
}

// kafka-python prints no field of these responses, but it logs a response that it cannot decode.
// The text reads as an error code or a length beyond the response, so it never means success.
void AppendBareAdvice(const RequestHeader& header, std::string* output) {
  constexpr std::string_view kText = kTlsAdvice;
  std::string start(2 * sizeof(int32_t), '\0');
  StoreBig(start.data(), static_cast<int32_t>(sizeof(int32_t) + kText.size()));
  StoreBig(start.data() + sizeof(int32_t), header.correlation_id);
  output->append(start).append(kText);
}

void AppendMetadataAdvice(const RequestHeader& header, std::string* output) {
  // Clients do not take a response without brokers for the state of the cluster.
  wire::MetadataResponse response;
  auto& topic = response.topics.emplace_back();
  topic.error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
  topic.name = kTlsAdvice;
  // Java's admin client ignores topics here, but warns of a broker that it cannot reach. Java
  // refuses a host in brackets without a DNS query. Only a client that has just started is told
  // this way, because the response replaces the brokers that it knows.
  if (header.client_id.starts_with("adminclient-") && header.correlation_id <= kLastOpeningId)
    response.brokers.emplace_back().host = StrCat("[", kTlsAdvice, "]");
  AppendAdvice(header, std::move(response), output);
}

// Only the Java client gains from an answer. librdkafka suggests the cause itself if the connection
// ends here, and other clients would wait for a timeout instead of failing at once.
bool OfferAdviceApis(const RequestHeader& header, std::string_view frame, std::string* output) {
  const bool is_java = frame.find("apache-kafka-java") != std::string_view::npos ||
                       header.correlation_id >= kFirstJavaSaslCorrelationId;
  if (!is_java) return false;
  wire::ApiVersionsResponse response;
  for (const ApiInfo* api : {&wire::kMetadataApi, &wire::kSaslHandshakeApi, &wire::kApiVersionsApi,
                             &wire::kInitProducerIdApi})
    response.api_keys.push_back({api->key, api->min_version, api->max_version});
  // Later versions need the request's keys in the response.
  response.api_keys.push_back({wire::kFindCoordinatorApi.key, 0, 3});
  // KIP-511: a client that is too new gets version 0 and asks again.
  RequestHeader answered = header;
  if (header.version > wire::kApiVersionsApi.max_version) {
    answered.version = 0;
    response.error_code = ErrorCode::UNSUPPORTED_VERSION;
  }
  AppendAdvice(answered, std::move(response), output);
  return true;
}

// Returns whether the client may send another request.
bool AdviseOnRequest(std::string_view frame, std::string* output) {
  const absl::StatusOr<RequestHeader> header = DecodeRequestHeader(frame);
  if (!header.ok()) return false;
  // The name is in the default client id, and in newer versions in ApiVersions as well.
  // confluent-kafka-python is librdkafka.
  if (frame.find("kafka-python") != std::string_view::npos &&
      frame.find("confluent-kafka-python") == std::string_view::npos) {
    AppendBareAdvice(*header, output);
    return true;  // It would drop a response that arrives together with the end of the connection.
  }
  if (header->api_key == kApiVersionsKey) return OfferAdviceApis(*header, frame, output);
  // A client may send these two before Metadata, and gives up if the broker lacks them. A retriable
  // error keeps it going.
  if (header->api_key == wire::kFindCoordinatorApi.key) {
    wire::FindCoordinatorResponse response;
    response.error_code = ErrorCode::COORDINATOR_NOT_AVAILABLE;
    response.error_message = kTlsAdvice;
    AppendAdvice(*header, std::move(response), output);
    return true;
  }
  if (header->api_key == wire::kInitProducerIdApi.key) {
    wire::InitProducerIdResponse response;
    response.error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
    AppendAdvice(*header, response, output);
    return true;
  }
  if (header->api_key == wire::kSaslHandshakeApi.key) {
    wire::SaslHandshakeResponse response;
    response.error_code = ErrorCode::UNSUPPORTED_SASL_MECHANISM;
    response.mechanisms = {kTlsAdvice};
    AppendAdvice(*header, std::move(response), output);
  } else if (header->api_key == wire::kMetadataApi.key) {
    AppendMetadataAdvice(*header, output);
  }
  return false;
}

}  // namespace

bool AdviseTls(std::string_view* input, std::string* output) {
  while (input->size() >= sizeof(uint32_t)) {
    const size_t length = LoadBig<uint32_t>(input->data());
    if (length > kMaxAdvisedRequestBytes) return true;
    if (input->size() < sizeof(uint32_t) + length) break;
    const std::string_view frame = input->substr(sizeof(uint32_t), length);
    input->remove_prefix(sizeof(uint32_t) + length);
    if (!AdviseOnRequest(frame, output)) return true;
  }
  return false;
}

}  // namespace varve::server::kafka
