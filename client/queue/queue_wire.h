// Conversions between the library's queue types and the messages of varve.v1.QueueService.
#ifndef VARVE_CLIENT_QUEUE_QUEUE_WIRE_H_
#define VARVE_CLIENT_QUEUE_QUEUE_WIRE_H_

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "client_wire/queue.pb.h"
#include "varve/queue_types.h"
#include "varve/status.h"

namespace varve::client {

using WireValueMap = google::protobuf::Map<std::string, wire::QueueValue>;

// The path of a method of QueueService, or of a `name` like "QueueAdminService/SetPolicy".
std::string QueueMethod(std::string_view name);

// These fail with INVALID_REQUEST for text that is not UTF-8 and for a name that a table repeats.
Status QueueTableToWire(const QueueTable& table, WireValueMap* out);
Status NewQueueToWire(const NewQueue& queue, wire::CreateQueueRequest* out);
Status QueueMessageToWire(QueueMessage message, wire::QueueMessage* out);
wire::QueueSettlement SettlementToWire(const std::string& receipt,
                                       const QueueSettlement& settlement);
// A lease outside the range of the field becomes one that the broker refuses.
uint32_t LeaseToWire(std::chrono::milliseconds lease);

QueueTable QueueTableFromWire(const WireValueMap& fields);
QueueDescription QueueFromWire(const wire::Queue& queue);
QueueDescription QueueFromWire(const wire::DescribeQueueReply& reply);
QueueConsumerDescription QueueConsumerFromWire(const wire::QueueConsumer& consumer);
// Takes the bodies.
std::vector<QueueDelivery> DeliveriesFromWire(
    google::protobuf::RepeatedPtrField<wire::QueueDelivery>& deliveries, const std::string& broker);
Status FirstErrorOf(const google::protobuf::RepeatedPtrField<wire::QueueResult>& results);

// An older broker would ignore the virtual host and act on "/", so the request requires the
// feature.
template <class Request>
void SetVirtualHost(const std::string& name, Request* request) {
  if (name.empty() || name == "/") return;
  request->set_virtual_host(name);
  request->add_required_features("virtual_hosts");
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_QUEUE_QUEUE_WIRE_H_
