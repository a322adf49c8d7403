// The methods of AMQP 0-9-1 with RabbitMQ's extensions, each described once for both directions.
//
// Fields(v) passes the fields to `v` in wire order. The views of a decoded method point into its
// frame.
#ifndef VARVE_COMMON_AMQP_METHODS_H_
#define VARVE_COMMON_AMQP_METHODS_H_

#include <algorithm>
#include <cstdint>
#include <limits>
#include <string_view>

#include "common/amqp/field_io.h"
#include "common/amqp/protocol.h"

namespace varve::amqp {

template <uint32_t kClass, uint32_t kMethod>
struct Method {
  static constexpr MethodId kId = MakeMethodId(kClass, kMethod);
  void Fields(auto& /*v*/) {}
};

// The id at the start of a method frame's payload, or 0 if the payload is too short.
inline MethodId MethodIdOf(std::string_view payload) {
  return payload.size() < sizeof(MethodId) ? 0 : LoadBig<MethodId>(payload.data());
}

// Returns false unless `payload` is exactly one method of this type.
template <class AnyMethod>
[[nodiscard]] bool DecodeMethod(std::string_view payload, AnyMethod& method) {
  FieldReader reader(payload);
  MethodId id = 0;
  reader(id);
  method.Fields(reader);
  return reader.done() && id == AnyMethod::kId;
}

// Message counts have 32 bits on the wire.
inline uint32_t WireCount(uint64_t count) {
  return static_cast<uint32_t>(std::min<uint64_t>(count, std::numeric_limits<uint32_t>::max()));
}

// The shapes that several methods have.
template <uint32_t kClass, uint32_t kMethod>
struct CloseMethod : Method<kClass, kMethod> {
  uint16_t reply_code = 0;
  std::string_view reply_text;
  MethodId failed_method = 0;
  void Fields(auto& v) { v(reply_code, reply_text, failed_method); }
};
template <uint32_t kMethod>
struct TuneMethod : Method<10, kMethod> {
  uint16_t channel_max = 0;
  uint32_t frame_max = 0;
  uint16_t heartbeat = 0;
  void Fields(auto& v) { v(channel_max, frame_max, heartbeat); }
};
template <uint32_t kClass, uint32_t kMethod>
struct TextMethod : Method<kClass, kMethod> {
  std::string_view text;
  void Fields(auto& v) { v(text); }
};
template <uint32_t kClass, uint32_t kMethod>
struct FlagMethod : Method<kClass, kMethod> {
  bool flag = false;
  void Fields(auto& v) { v(flag); }
};
template <uint32_t kMethod>
struct MessageCountMethod : Method<50, kMethod> {
  uint32_t message_count = 0;
  void Fields(auto& v) { v(message_count); }
};
template <uint32_t kClass, uint32_t kMethod>
struct BindMethod : Method<kClass, kMethod> {
  uint16_t reserved = 0;
  std::string_view destination, source, routing_key;
  bool no_wait = false;
  TableBytes arguments;
  void Fields(auto& v) { v(reserved, destination, source, routing_key, no_wait, arguments); }
};

struct ConnectionStart : Method<10, 10> {
  uint8_t version_major = 0, version_minor = 9;
  TableBytes server_properties;
  LongString mechanisms, locales;
  void Fields(auto& v) { v(version_major, version_minor, server_properties, mechanisms, locales); }
};
struct ConnectionStartOk : Method<10, 11> {
  TableBytes client_properties;
  std::string_view mechanism;
  LongString response;
  std::string_view locale;
  void Fields(auto& v) { v(client_properties, mechanism, response, locale); }
};
using ConnectionTune = TuneMethod<30>;
using ConnectionTuneOk = TuneMethod<31>;
struct ConnectionOpen : Method<10, 40> {
  std::string_view virtual_host, reserved;
  bool reserved_flag = false;
  void Fields(auto& v) { v(virtual_host, reserved, reserved_flag); }
};
using ConnectionOpenOk = TextMethod<10, 41>;  // The text is reserved.
using ConnectionClose = CloseMethod<10, 50>;
using ConnectionCloseOk = Method<10, 51>;
using ConnectionBlocked = TextMethod<10, 60>;  // The text is the reason.
using ConnectionUnblocked = Method<10, 61>;
struct ConnectionUpdateSecret : Method<10, 70> {
  LongString secret;
  std::string_view reason;
  void Fields(auto& v) { v(secret, reason); }
};
using ConnectionUpdateSecretOk = Method<10, 71>;

using ChannelOpen = TextMethod<20, 10>;  // The text is reserved.
struct ChannelOpenOk : Method<20, 11> {
  LongString reserved;
  void Fields(auto& v) { v(reserved); }
};
using ChannelFlow = FlagMethod<20, 20>;  // The flag is `active`.
using ChannelFlowOk = FlagMethod<20, 21>;
using ChannelClose = CloseMethod<20, 40>;
using ChannelCloseOk = Method<20, 41>;

// AMQP 0-8 clients request a ticket before they use a channel. RabbitMQ grants every request.
struct AccessRequest : Method<30, 10> {
  std::string_view realm;
  uint8_t flags = 0;
  void Fields(auto& v) { v(realm, flags); }
};
struct AccessRequestOk : Method<30, 11> {
  uint16_t ticket = 1;
  void Fields(auto& v) { v(ticket); }
};

struct ExchangeDeclare : Method<40, 10> {
  uint16_t reserved = 0;
  std::string_view exchange, type;
  bool passive = false, durable = false, auto_delete = false, internal = false, no_wait = false;
  TableBytes arguments;
  void Fields(auto& v) {
    v(reserved, exchange, type, passive, durable, auto_delete, internal, no_wait, arguments);
  }
};
using ExchangeDeclareOk = Method<40, 11>;
struct ExchangeDelete : Method<40, 20> {
  uint16_t reserved = 0;
  std::string_view exchange;
  bool if_unused = false, no_wait = false;
  void Fields(auto& v) { v(reserved, exchange, if_unused, no_wait); }
};
using ExchangeDeleteOk = Method<40, 21>;
using ExchangeBind = BindMethod<40, 30>;
using ExchangeBindOk = Method<40, 31>;
using ExchangeUnbind = BindMethod<40, 40>;
using ExchangeUnbindOk = Method<40, 51>;

struct QueueDeclare : Method<50, 10> {
  uint16_t reserved = 0;
  std::string_view queue;
  bool passive = false, durable = false, exclusive = false, auto_delete = false, no_wait = false;
  TableBytes arguments;
  void Fields(auto& v) {
    v(reserved, queue, passive, durable, exclusive, auto_delete, no_wait, arguments);
  }
};
struct QueueDeclareOk : Method<50, 11> {
  std::string_view queue;
  uint32_t message_count = 0, consumer_count = 0;
  void Fields(auto& v) { v(queue, message_count, consumer_count); }
};
using QueueBind = BindMethod<50, 20>;
using QueueBindOk = Method<50, 21>;
struct QueuePurge : Method<50, 30> {
  uint16_t reserved = 0;
  std::string_view queue;
  bool no_wait = false;
  void Fields(auto& v) { v(reserved, queue, no_wait); }
};
using QueuePurgeOk = MessageCountMethod<31>;
struct QueueDelete : Method<50, 40> {
  uint16_t reserved = 0;
  std::string_view queue;
  bool if_unused = false, if_empty = false, no_wait = false;
  void Fields(auto& v) { v(reserved, queue, if_unused, if_empty, no_wait); }
};
using QueueDeleteOk = MessageCountMethod<41>;
// Unlike the other binding methods, it has no no-wait flag on the wire.
struct QueueUnbind : BindMethod<50, 50> {
  void Fields(auto& v) { v(reserved, destination, source, routing_key, arguments); }
};
using QueueUnbindOk = Method<50, 51>;

struct BasicQos : Method<60, 10> {
  uint32_t prefetch_size = 0;
  uint16_t prefetch_count = 0;
  bool global = false;
  void Fields(auto& v) { v(prefetch_size, prefetch_count, global); }
};
using BasicQosOk = Method<60, 11>;
struct BasicConsume : Method<60, 20> {
  uint16_t reserved = 0;
  std::string_view queue, consumer_tag;
  bool no_local = false, no_ack = false, exclusive = false, no_wait = false;
  TableBytes arguments;
  void Fields(auto& v) {
    v(reserved, queue, consumer_tag, no_local, no_ack, exclusive, no_wait, arguments);
  }
};
using BasicConsumeOk = TextMethod<60, 21>;  // The text is the consumer tag.
struct BasicCancel : Method<60, 30> {
  std::string_view consumer_tag;
  bool no_wait = false;
  void Fields(auto& v) { v(consumer_tag, no_wait); }
};
using BasicCancelOk = TextMethod<60, 31>;  // The text is the consumer tag.
struct BasicPublish : Method<60, 40> {
  uint16_t reserved = 0;
  std::string_view exchange, routing_key;
  bool mandatory = false, immediate = false;
  void Fields(auto& v) { v(reserved, exchange, routing_key, mandatory, immediate); }
};
struct BasicReturn : Method<60, 50> {
  uint16_t reply_code = 0;
  std::string_view reply_text, exchange, routing_key;
  void Fields(auto& v) { v(reply_code, reply_text, exchange, routing_key); }
};
struct BasicDeliver : Method<60, 60> {
  std::string_view consumer_tag;
  uint64_t delivery_tag = 0;
  bool redelivered = false;
  std::string_view exchange, routing_key;
  void Fields(auto& v) { v(consumer_tag, delivery_tag, redelivered, exchange, routing_key); }
};
struct BasicGet : Method<60, 70> {
  uint16_t reserved = 0;
  std::string_view queue;
  bool no_ack = false;
  void Fields(auto& v) { v(reserved, queue, no_ack); }
};
struct BasicGetOk : Method<60, 71> {
  uint64_t delivery_tag = 0;
  bool redelivered = false;
  std::string_view exchange, routing_key;
  uint32_t message_count = 0;
  void Fields(auto& v) { v(delivery_tag, redelivered, exchange, routing_key, message_count); }
};
using BasicGetEmpty = TextMethod<60, 72>;  // The text is reserved.
struct BasicAck : Method<60, 80> {
  uint64_t delivery_tag = 0;
  bool multiple = false;
  void Fields(auto& v) { v(delivery_tag, multiple); }
};
struct BasicReject : Method<60, 90> {
  uint64_t delivery_tag = 0;
  bool requeue = false;
  void Fields(auto& v) { v(delivery_tag, requeue); }
};
using BasicRecoverAsync = FlagMethod<60, 100>;  // The flag is `requeue`.
using BasicRecover = FlagMethod<60, 110>;
using BasicRecoverOk = Method<60, 111>;
struct BasicNack : Method<60, 120> {
  uint64_t delivery_tag = 0;
  bool multiple = false, requeue = false;
  void Fields(auto& v) { v(delivery_tag, multiple, requeue); }
};

using ConfirmSelect = FlagMethod<85, 10>;  // The flag is `no-wait`.
using ConfirmSelectOk = Method<85, 11>;

using TxSelect = Method<90, 10>;
using TxSelectOk = Method<90, 11>;
using TxCommit = Method<90, 20>;
using TxCommitOk = Method<90, 21>;
using TxRollback = Method<90, 30>;
using TxRollbackOk = Method<90, 31>;

// The methods that a client may send on an open channel: those that manage exchanges, queues and
// consumers, and the others.
#define VARVE_AMQP_QUEUE_METHODS(X) \
  X(ExchangeDeclare)                \
  X(ExchangeDelete)                 \
  X(ExchangeBind)                   \
  X(ExchangeUnbind)                 \
  X(QueueDeclare)                   \
  X(QueueBind)                      \
  X(QueuePurge)                     \
  X(QueueDelete)                    \
  X(QueueUnbind)                    \
  X(BasicQos)                       \
  X(BasicConsume)                   \
  X(BasicCancel)                    \
  X(BasicCancelOk)
#define VARVE_AMQP_CHANNEL_METHODS(X) \
  X(ChannelFlow)                      \
  X(ChannelClose)                     \
  X(AccessRequest)                    \
  X(BasicPublish)                     \
  X(BasicGet)                         \
  X(BasicAck)                         \
  X(BasicReject)                      \
  X(BasicNack)                        \
  X(BasicRecoverAsync)                \
  X(BasicRecover)                     \
  X(ConfirmSelect)                    \
  X(TxSelect)                         \
  X(TxCommit)                         \
  X(TxRollback)

}  // namespace varve::amqp

#endif  // VARVE_COMMON_AMQP_METHODS_H_
