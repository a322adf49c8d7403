#include "server/mirror/source_connection.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "server/api/memory_plan.h"
#include "server/kafka_protocol/codec.h"
#include "server/kafka_protocol/wire/api_versions.h"
#include "server/kafka_protocol/wire/sasl_authenticate.h"
#include "server/kafka_protocol/wire/sasl_handshake.h"
#include "server/security/crypto.h"

namespace varve::server::mirror {
namespace {

constexpr Nanos kConnectTimeout = 5 * kSecond;
// For each read or write, so that a large response may take longer.
constexpr Nanos kSilenceTimeout = 10 * kSecond;
constexpr Nanos kLongestIdle = 60 * kSecond;
constexpr Nanos kMemoryPatience = 30 * kSecond;
constexpr Nanos kMemoryRetry = 2 * kMillisecond;

std::string EncodeSourceRequest(const Exchange& exchange, int16_t version, int32_t correlation_id,
                                std::string_view client_id) {
  kafka::Encoder encoder(exchange.api, version);
  encoder.Integer(exchange.api.key, 2);
  encoder.Integer(version, 2);
  encoder.Integer(correlation_id, 4);
  // The client id has the classic form in every version.
  encoder.Integer(static_cast<int64_t>(client_id.size()), 2);
  for (const char c : client_id) encoder.Integer(c, 1);
  encoder.EndStruct();
  exchange.request(encoder);
  std::string frame;
  for (const SharedBytes& piece : std::move(encoder).Finish()) frame += piece.view();
  return frame;
}

absl::Status ClosedBySource() {
  return MakeError(Reason::UNAVAILABLE,
                   "it closed the connection; it may be stopping, or require TLS or a login");
}

}  // namespace

std::string DescribeSourceError(kafka::ErrorCode code) {
  using enum kafka::ErrorCode;
  std::string_view meaning;
  if (code == TOPIC_AUTHORIZATION_FAILED || code == GROUP_AUTHORIZATION_FAILED ||
      code == CLUSTER_AUTHORIZATION_FAILED)
    meaning = " (the mirror's user lacks a right)";
  if (code == LEADER_NOT_AVAILABLE || code == NOT_LEADER_OR_FOLLOWER ||
      code == FENCED_LEADER_EPOCH || code == UNKNOWN_LEADER_EPOCH || code == OFFSET_NOT_AVAILABLE)
    meaning = " (the leader is changing)";
  if (code == COORDINATOR_LOAD_IN_PROGRESS || code == COORDINATOR_NOT_AVAILABLE ||
      code == NOT_COORDINATOR)
    meaning = " (the coordinator is changing)";
  if (code == UNKNOWN_TOPIC_OR_PARTITION || code == UNKNOWN_TOPIC_ID) meaning = " (unknown topic)";
  if (code == CORRUPT_MESSAGE || code == KAFKA_STORAGE_ERROR) meaning = " (damaged storage)";
  if (code == UNSTABLE_OFFSET_COMMIT) meaning = " (a transaction is open)";
  return StrCat("Kafka error ", static_cast<int>(code), meaning);
}

absl::Status DecodeSourceResponse(const Exchange& exchange, int16_t version, int32_t correlation_id,
                                  const SharedBytes& frame) {
  kafka::Decoder decoder(exchange.api, version, frame);
  if (decoder.Integer(0, 4) != correlation_id)
    return MakeError(Reason::SOURCE_FAILED, "its response belongs to another request");
  if (exchange.api.key != kafka::kApiVersionsKey) decoder.EndStruct();
  exchange.response(decoder);
  return AddContext(decoder.status(), StrCat("its ", exchange.api.name, " response is invalid"));
}

bool SourceConnection::reusable() const {
  const MonoTime now = parts_.runtime.clock.Now();
  return now - last_used_ < kLongestIdle && (!login_ends_ || now < *login_ends_);
}

Async<absl::Status> SourceConnection::Open(std::string address, SourceLogin login) {
  VARVE_CO_ASSIGN_OR_RETURN(const HostPort target, ParseHostPort(address));
  const Future<absl::Status> connected(parts_.runtime, kConnectTimeout);
  connection_ = parts_.connector.Connect(target, login.tls, connected.Setter());
  VARVE_CO_RETURN_IF_ERROR(co_await connected);

  client_id_ = login.client_id;
  kafka::wire::ApiVersionsRequest request;
  kafka::wire::ApiVersionsResponse response;
  const Exchange exchange = ExchangeOf(request, response, 0, 0);
  versions_[kafka::kApiVersionsKey] = {0, 0};
  VARVE_CO_RETURN_IF_ERROR(co_await Call(exchange));
  for (const auto& api : response.api_keys)
    versions_[api.api_key] = {api.min_version, api.max_version};
  if (login.mechanism.empty()) co_return absl::OkStatus();
  co_return co_await LogIn(login);
}

Async<absl::Status> SourceConnection::LogIn(const SourceLogin& login) {
  kafka::wire::SaslHandshakeRequest offer{login.mechanism};
  kafka::wire::SaslHandshakeResponse offered;
  const Exchange handshake = ExchangeOf(offer, offered, 1, 1);
  VARVE_CO_RETURN_IF_ERROR(co_await Call(handshake));
  if (offered.error_code != kafka::ErrorCode::NONE)
    co_return MakeError(Reason::SOURCE_FAILED, "it does not offer the mechanism ", login.mechanism);

  // Kafka accepts only letters and digits in some parts of a SCRAM message.
  std::string nonce = ToBase64(SecretRandomBytes(30));
  std::erase_if(nonce, [](char c) { return c == '+' || c == '/'; });
  SaslClient client(login, std::move(nonce));
  std::optional<std::string> message = client.First();
  while (message) {
    kafka::wire::SaslAuthenticateRequest request{*message};
    kafka::wire::SaslAuthenticateResponse response;
    const Exchange exchange = ExchangeOf(request, response, 0, 2);
    VARVE_CO_RETURN_IF_ERROR(co_await Call(exchange));
    // OAUTHBEARER refuses a token with a message instead of an error.
    if (login.refused != nullptr &&
        (response.error_code != kafka::ErrorCode::NONE || !response.auth_bytes.empty()))
      *login.refused = true;
    if (response.error_code != kafka::ErrorCode::NONE)
      co_return MakeError(
          Reason::SOURCE_FAILED, "it refused the login: ",
          EscapeText(response.error_message.value_or(DescribeSourceError(response.error_code)),
                     200));
    constexpr int64_t kLongestLoginMs = int64_t{24} * 3600 * 1000;
    if (response.session_lifetime_ms > 0)
      login_ends_ =
          last_used_ + std::min(response.session_lifetime_ms, kLongestLoginMs) * kMillisecond / 2;
    VARVE_CO_ASSIGN_OR_RETURN(message, client.Next(response.auth_bytes));
  }
  co_return absl::OkStatus();
}

Async<absl::Status> SourceConnection::Call(const Exchange& exchange) {
  const auto offered = versions_.find(exchange.api.key);
  if (offered == versions_.end() || offered->second.second < exchange.min_version ||
      offered->second.first > exchange.max_version)
    co_return MakeError(Reason::SOURCE_FAILED, "it does not support versions ",
                        exchange.min_version, " to ", exchange.max_version, " of ",
                        exchange.api.name);
  const int16_t version = std::min(offered->second.second, exchange.max_version);
  correlation_id_ = correlation_id_ % (1 << 30) + 1;
  unsent_ = EncodeSourceRequest(exchange, version, correlation_id_, client_id_);
  VARVE_CO_RETURN_IF_ERROR(co_await Send());
  VARVE_CO_ASSIGN_OR_RETURN(const SharedBytes frame, co_await Receive());
  last_used_ = parts_.runtime.clock.Now();
  co_return DecodeSourceResponse(exchange, version, correlation_id_, frame);
}

Async<absl::Status> SourceConnection::Send() {
  for (std::string_view rest = unsent_; !rest.empty();) {
    const Future<absl::StatusOr<size_t>> written(parts_.runtime, kSilenceTimeout);
    connection_->stream().Write({&rest, 1}, written.Setter());
    VARVE_CO_ASSIGN_OR_RETURN(const size_t bytes, co_await written);
    if (bytes == 0) co_return ClosedBySource();
    rest.remove_prefix(bytes);
  }
  co_return absl::OkStatus();
}

Async<absl::Status> SourceConnection::ReadExactly(char* to, size_t bytes) {
  for (size_t filled = 0; filled < bytes;) {
    const Future<absl::StatusOr<size_t>> read(parts_.runtime, kSilenceTimeout);
    connection_->stream().Read({to + filled, bytes - filled}, read.Setter());
    VARVE_CO_ASSIGN_OR_RETURN(const size_t more, co_await read);
    if (more == 0) co_return ClosedBySource();
    filled += more;
  }
  co_return absl::OkStatus();
}

AsyncOr<SharedBytes> SourceConnection::Receive() {
  VARVE_CO_RETURN_IF_ERROR(co_await ReadExactly(length_, sizeof length_));
  const size_t size = LoadBig<uint32_t>(length_);
  if (size > kLargestTransferBytes)
    co_return MakeError(Reason::SOURCE_FAILED, "its response has ", size, " bytes, more than ",
                        kLargestTransferBytes,
                        correlation_id_ == 1 ? "; the port may require TLS, or not be Kafka's"
                                             : "; a batch may be larger than 32 MiB");
  const MonoTime patience_ends = parts_.runtime.clock.Now() + kMemoryPatience;
  while (frame_ == nullptr) {
    absl::StatusOr<MemoryPermit> memory =
        parts_.gate.Reserve(parts_.memory, MemoryUse::kRequests, size);
    if (memory.ok()) {
      frame_ = std::make_shared<Frame>();
      frame_->bytes.reset(new char[size]);
      frame_->memory = *std::move(memory);
    } else if (parts_.runtime.clock.Now() > patience_ends) {
      co_return AddContext(memory.status(), "this broker has no memory for the response");
    } else {
      co_await Sleep(parts_.runtime, kMemoryRetry);
    }
  }
  VARVE_CO_RETURN_IF_ERROR(co_await ReadExactly(frame_->bytes.get(), size));
  const std::string_view bytes(frame_->bytes.get(), size);
  co_return SharedBytes(std::exchange(frame_, nullptr), bytes);
}

}  // namespace varve::server::mirror
