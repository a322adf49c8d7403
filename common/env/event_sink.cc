#include "common/env/event_sink.h"

#include <array>

namespace varve {
namespace {

class DiscardingSink final : public EventSink {
 public:
  void Emit(const Event&) override {}
};

}  // namespace

std::string_view EventLevelName(EventLevel level) {
  constexpr std::array kNames{"debug", "info", "warn", "error"};
  return kNames[static_cast<size_t>(level)];
}

Event& Event::Partition(GroupId group) {
  raft_group = group;
  return *this;
}

Event& Event::Topic(std::string_view name, std::optional<PartitionId> partition) {
  subject = {EventSubject::Kind::kTopic, std::string(name), {}, partition};
  return *this;
}

Event& Event::Group(std::string_view name) {
  subject = {EventSubject::Kind::kGroup, std::string(name)};
  return *this;
}

Event& Event::TransactionalId(std::string_view id) {
  subject = {EventSubject::Kind::kTransactionalId, std::string(id)};
  return *this;
}

Event& Event::Queue(std::string_view virtual_host, std::string_view name) {
  subject = {EventSubject::Kind::kQueue, std::string(name), std::string(virtual_host)};
  return *this;
}

Event& Event::Broker(std::string_view field, NodeId node) {
  if (node == NodeId{}) return *this;
  brokers.push_back(node);
  return Field(field, node);
}

EventSink& NoEvents() {
  static EventSink& sink = *new DiscardingSink;
  return sink;
}

}  // namespace varve
