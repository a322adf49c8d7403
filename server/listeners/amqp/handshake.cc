#include "server/listeners/amqp/handshake.h"

#include "common/base/limits.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "server/api/version.h"
#include "server/listeners/amqp/codec.h"
#include "server/queues/core/message.h"

namespace varve::server::amqp {
namespace {

std::string EncodeServerProperties() {
  pb::FieldTable properties;
  pb::FieldTable* capabilities = queues::SetField(&properties, "capabilities")->mutable_table();
  for (const char* name : {"publisher_confirms", "exchange_exchange_bindings", "basic.nack",
                           "consumer_cancel_notify", "connection.blocked", "consumer_priorities",
                           "authentication_failure_close", "per_consumer_qos", "direct_reply_to"})
    queues::SetField(capabilities, name)->set_boolean(true);
  queues::SetField(&properties, "product")->set_text("varve");
  queues::SetField(&properties, "version")->set_text(kVersion);
  queues::SetField(&properties, "platform")->set_text("C++");
  return queues::EncodeFieldTable(properties);
}

// A missing field reads as false, as empty text and as an empty table.
const pb::FieldValue& FieldOrVoid(const pb::FieldTable& table, std::string_view name) {
  const pb::FieldValue* value = queues::FindField(table, name);
  return value != nullptr ? *value : pb::FieldValue::default_instance();
}

}  // namespace

void Handshake::Start(bool offer_external) {
  const std::string properties = EncodeServerProperties();
  ConnectionStart start;
  start.server_properties = {properties};
  start.mechanisms = {offer_external ? "PLAIN AMQPLAIN EXTERNAL" : "PLAIN AMQPLAIN"};
  start.locales = {"en_US"};
  writer_.WriteMethod(0, start);
  step_ = Step::kStartOk;
}

MaybeFailure Handshake::OnMethod(std::string_view payload) {
  const MethodId id = MethodIdOf(payload);
  if (step_ == Step::kStartOk && id == ConnectionStartOk::kId) return OnStartOk(payload);
  if (step_ == Step::kTuneOk && id == ConnectionTuneOk::kId) return OnTuneOk(payload);
  if (step_ == Step::kOpen && id == ConnectionOpen::kId) return OnOpen(payload);
  return Failure{ReplyCode::kCommandInvalid,
                 StrCat("unexpected method ", id >> 16, ".", id & 0xffff, " on channel 0"), id};
}

MaybeFailure Handshake::OnStartOk(std::string_view payload) {
  ConnectionStartOk method;
  if (!DecodeMethod(payload, method)) return MalformedMethod(ConnectionStartOk::kId);
  pb::FieldTable properties;
  if (MaybeFailure failure = DecodeTable(method.client_properties, properties)) return failure;
  const pb::FieldTable& capabilities = FieldOrVoid(properties, "capabilities").table();
  const std::string& product = FieldOrVoid(properties, "product").text();
  const std::string& name = FieldOrVoid(properties, "connection_name").text();
  negotiated_.client_name = ToValidUtf8(name.empty() ? product : name, limits::kMaxClientIdBytes);
  negotiated_.takes_cancel = FieldOrVoid(capabilities, "consumer_cancel_notify").boolean();
  negotiated_.takes_blocked = FieldOrVoid(capabilities, "connection.blocked").boolean();
  negotiated_.ambiguous_prefetch = product == "py-amqp";
  sasl_ = {std::string(method.mechanism), std::string(method.response.bytes)};
  step_ = Step::kLogin;
  return std::nullopt;
}

void Handshake::AcceptLogin() {
  writer_.WriteMethod(0,
                      ConnectionTune{{}, kMaxChannels, kMaxFrameBytes, kProposedHeartbeatSeconds});
  step_ = Step::kTuneOk;
}

MaybeFailure Handshake::OnTuneOk(std::string_view payload) {
  ConnectionTuneOk method;
  if (!DecodeMethod(payload, method)) return MalformedMethod(ConnectionTuneOk::kId);
  // Zero means that the client has no limit of its own.
  const uint16_t channels = method.channel_max == 0 ? kMaxChannels : method.channel_max;
  const uint32_t frame_bytes = method.frame_max == 0 ? kMaxFrameBytes : method.frame_max;
  if (channels > kMaxChannels)
    return Failure{ReplyCode::kNotAllowed,
                   StrCat("negotiated channel_max = ", channels,
                          " is higher than the maximum allowed value (", kMaxChannels, ")"),
                   ConnectionTuneOk::kId};
  if (frame_bytes < kMinFrameBytes || frame_bytes > kMaxFrameBytes)
    return Failure{ReplyCode::kNotAllowed,
                   StrCat("negotiated frame_max = ", frame_bytes, " is not between ",
                          kMinFrameBytes, " and ", kMaxFrameBytes),
                   ConnectionTuneOk::kId};
  negotiated_.max_channel = channels;
  negotiated_.max_frame_bytes = frame_bytes;
  negotiated_.heartbeat = method.heartbeat * kSecond;
  writer_.set_max_frame_bytes(frame_bytes);
  step_ = Step::kOpen;
  return std::nullopt;
}

MaybeFailure Handshake::OnOpen(std::string_view payload) {
  ConnectionOpen method;
  if (!DecodeMethod(payload, method)) return MalformedMethod(ConnectionOpen::kId);
  negotiated_.virtual_host = method.virtual_host;
  step_ = Step::kDone;
  return std::nullopt;
}

}  // namespace varve::server::amqp
