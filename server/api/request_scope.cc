#include "server/api/request_scope.h"

#include <string>
#include <variant>

#include "common/base/limits.h"
#include "server/api/gate.h"
#include "server/api/group_service.h"
#include "server/api/messages.h"
#include "server/api/rpc_table.h"
#include "server/api/transaction_service.h"
#include "server/groups/group_limits.h"

namespace varve::server {
namespace {

// An item's request, result, error and queued task, without the copies of its topic's name.
constexpr size_t kBytesPerItem = 400;
constexpr size_t kNameCopiesPerItem = 3;
// An element of a std::set or std::vector of names or partitions, with its allocation.
constexpr size_t kBytesPerElement = 80;
// A page of a listing while it is collected from the shards.
constexpr size_t kPageBytes = 256 * limits::kKiB;

void AddResource(Resource resource, RequestScope* scope) {
  // Items of one topic usually follow each other.
  if (resource.name.empty() || (!scope->resources.empty() && scope->resources.back() == resource))
    return;
  scope->resources.push_back(resource);
}

RequestScope TopicScope(std::string_view name) { return RequestScope().AddTopic(name); }
RequestScope GroupScope(std::string_view name) { return RequestScope().AddGroup(name); }
RequestScope TransactionScope(std::string_view id) { return RequestScope().AddTransactionalId(id); }

RequestScope MemberScope(std::string_view group, std::string_view member) {
  RequestScope scope = GroupScope(group);
  scope.texts.push_back({"the member name", member, kMaxMemberNameBytes});
  return scope;
}

template <class Items>
RequestScope ItemsScope(const Items& items) {
  RequestScope scope;
  for (const auto& item : items) scope.AddItems(item.topic);
  return scope;
}

}  // namespace

// A token is a name, at most with a partition number.
RequestScope PageScope(std::string_view token) {
  return {.texts = {{"the page token", token, limits::kMaxResourceNameBytes}},
          .bytes = kPageBytes,
          .use = MemoryUse::kStreams};
}

size_t MemoryOf(const PlainRecord& record) {
  size_t bytes = sizeof record + (record.key ? record.key->size() : 0) +
                 (record.value ? record.value->size() : 0);
  for (const auto& [key, value] : record.headers)
    bytes += sizeof record.headers.front() + key.size() + (value ? value->size() : 0);
  return bytes;
}

RequestScope& RequestScope::AddTopic(std::string_view name) {
  AddResource({Resource::Kind::kTopic, name}, this);
  return *this;
}

RequestScope& RequestScope::AddGroup(std::string_view name) {
  AddResource({Resource::Kind::kGroup, name}, this);
  return *this;
}

RequestScope& RequestScope::AddTransactionalId(std::string_view name) {
  AddResource({Resource::Kind::kTransactionalId, name}, this);
  return *this;
}

RequestScope& RequestScope::AddQueue(std::string_view name) {
  AddResource({Resource::Kind::kQueue, name}, this);
  return *this;
}

RequestScope& RequestScope::AddExchange(std::string_view name) {
  AddResource({Resource::Kind::kExchange, name}, this);
  return *this;
}

RequestScope& RequestScope::AddItems(std::string_view topic, size_t count) {
  items += count;
  bytes += count * (kBytesPerItem + kNameCopiesPerItem * topic.size());
  return AddTopic(topic);
}

size_t RecordBytesOf(const ProduceRequest& request) {
  size_t bytes = 0;
  for (const ProduceItem& item : request.items) {
    if (const auto* batch = std::get_if<FrameBuffer>(&item.data)) {
      bytes += batch->payload_bytes();
      continue;
    }
    for (const PlainRecord& record : std::get<std::vector<PlainRecord>>(item.data))
      bytes += MemoryOf(record);
  }
  return bytes;
}

RequestScope ScopeOf(const ProduceRequest& request) {
  RequestScope scope;
  scope.AddItems(request.topic, request.items.size()).AddTransactionalId(request.transactional_id);
  scope.bytes += RecordBytesOf(request);
  return scope;
}

RequestScope ScopeOf(const InitProducerRequest& request) {
  return TransactionScope(request.transactional_id);
}

RequestScope ScopeOf(const FetchRequest& request) {
  RequestScope scope = ItemsScope(request.partitions);
  scope.use = MemoryUse::kStreams;
  return scope;
}

RequestScope ScopeOf(const ListOffsetsRequest& request) { return ItemsScope(request.items); }

RequestScope ScopeOf(const HeartbeatRequest& request) {
  RequestScope scope = MemberScope(request.group, request.member);
  scope.use = MemoryUse::kStreams;
  if (request.subscription) {
    const std::string& pattern = request.subscription->pattern;
    scope.texts.push_back({"the subscription's pattern", pattern, kMaxSubscriptionBytes});
    scope.bytes += pattern.size();
    if (const std::optional<ManagedLoop>& loop = request.subscription->loop)
      scope.texts.push_back(
          {"the dead-letter topic", loop->dead_letter_topic, limits::kMaxTopicNameBytes});
    for (const std::string& topic : request.subscription->topics)
      scope.AddTopic(topic).bytes += kBytesPerElement + topic.size();
  }
  if (!request.held) return scope;
  for (const TopicPartitions& held : *request.held)
    scope.AddTopic(held.topic).bytes += kBytesPerElement * (1 + held.partitions.size());
  return scope;
}

RequestScope ScopeOf(const LeaveGroupRequest& request) {
  return MemberScope(request.group, request.member);
}

RequestScope ScopeOf(const CommitOffsetsRequest& request) {
  RequestScope scope = MemberScope(request.group, request.member);
  if (request.transaction) scope.AddTransactionalId(request.transaction->id);
  for (const CommitOffsetsRequest::Item& item : request.offsets) {
    scope.AddItems(item.topic).bytes +=
        item.metadata.size() + item.dead_letters.size() * sizeof(int64_t);
    // Metadata that is merely too long fails its own item only.
    if (!item.metadata.empty())
      scope.texts.push_back({"the metadata of an offset", item.metadata, limits::kMaxRequestBytes});
  }
  return scope;
}

RequestScope ScopeOf(const FetchOffsetsRequest& request) {
  RequestScope scope = GroupScope(request.group);
  for (const TopicPartitions& topic : request.topics)
    scope.AddItems(topic.topic, topic.partitions.size());
  return scope;
}

RequestScope ScopeOf(const DescribeGroupRequest& request) { return GroupScope(request.group); }

RequestScope ScopeOf(const InitTransactionsRequest& request) {
  return TransactionScope(request.id);
}
RequestScope ScopeOf(const AddToTransactionRequest& request) {
  static constexpr Rights kRights = {
      .topic = Operation::kWrite, .group = Operation::kRead, .transactional_id = Operation::kWrite};
  RequestScope scope = TransactionScope(request.id);
  scope.rights = &kRights;
  for (const TopicPartitions& named : request.topics)
    scope.AddItems(named.topic, named.partitions.size());
  if (request.group) scope.AddGroup(*request.group);
  return scope;
}
RequestScope ScopeOf(const PartitionProducersRequest& request) { return TopicScope(request.topic); }
// It names no transactional id, and may abort anybody's transaction.
RequestScope ScopeOf(const AbortInPartitionRequest& request) {
  static constexpr Rights kRights = {.cluster = Operation::kAlter};
  RequestScope scope = TopicScope(request.topic);
  scope.rights = &kRights;
  return scope;
}
RequestScope ScopeOf(const EndTransactionRequest& request) { return TransactionScope(request.id); }

}  // namespace varve::server
