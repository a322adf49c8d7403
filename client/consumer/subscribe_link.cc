#include "client/consumer/subscribe_link.h"

#include <utility>

#include "client/core/credentials.h"
#include "client/core/link_listener.h"
#include "client/core/status_mapping.h"
#include "client_wire/log.pb.h"

namespace varve::client {

void ToWire(const StartPosition& from, wire::Position* to) {
  to->set_leader_epoch(from.leader_epoch);
  switch (from.kind) {
    case StartPosition::Kind::kStart:
      return to->set_start(true);
    case StartPosition::Kind::kEnd:
      return to->set_end(true);
    case StartPosition::Kind::kOffset:
      return to->set_offset(from.value);
    case StartPosition::Kind::kTime:
      return to->set_timestamp_ms(from.value);
    case StartPosition::Kind::kAppendTime:
      return to->set_append_time_ms(from.value);
  }
}

wire::Isolation ToWire(ReadIsolation isolation) {
  return isolation == ReadIsolation::kCommitted ? wire::ISOLATION_READ_COMMITTED
                                                : wire::ISOLATION_READ_UNCOMMITTED;
}

SubscribeLink::SubscribeLink(ClientCore& core, std::string address, ReadIsolation isolation,
                             SubscribeLinkOwner* owner)
    : core_(core),
      address_(std::move(address)),
      isolation_(isolation),
      owner_(owner),
      heard_(core.Now()) {}

void SubscribeLink::Enter(Subscription& subscription, wire::SubscribePartition* message) {
  subscription.link = this;
  subscription.handle = next_handle_++;
  subscription.generation = 0;
  subscriptions_[subscription.handle] = &subscription;
  message->set_handle(subscription.handle);
  message->set_topic(subscription.partition.topic);
  message->set_partition(subscription.partition.partition);
  ToWire(subscription.Resume(), message->mutable_from());
}

void SubscribeLink::Start(Subscription& first, int64_t credit_bytes, int64_t credit_records,
                          uint32_t message_bytes) {
  password_generation_ = core_.credentials().generation();
  using Listener = LinkListener<SubscribeLink, wire::SubscribeReply>;
  stream_ = core_.connector().OpenStream(address_, "/varve.v1.LogService/Subscribe",
                                         std::make_shared<Listener>(core_, *this, "subscribe"));
  wire::SubscribeRequest request;
  wire::SubscribeOpen* open = request.mutable_open();
  Enter(first, open->add_partitions());
  RequireFeatureOf(first.Resume(), *open);
  open->mutable_credit()->set_bytes(credit_bytes);
  open->mutable_credit()->set_records(credit_records);
  open->set_max_message_bytes(message_bytes);
  open->set_omit_repeated_progress(true);
  open->set_isolation(ToWire(isolation_));
  stream_->Write({request.SerializeAsString(), nullptr});
}

void SubscribeLink::Add(Subscription& subscription) {
  wire::SubscribeRequest request;
  Enter(subscription, request.mutable_add()->mutable_partition());
  stream_->Write({request.SerializeAsString(), nullptr});
}

void SubscribeLink::Seek(Subscription& subscription) {
  wire::SubscribeRequest request;
  wire::SubscribeSeek* seek = request.mutable_seek();
  seek->set_handle(subscription.handle);
  seek->set_generation(++subscription.generation);
  ToWire(subscription.Resume(), seek->mutable_to());
  stream_->Write({request.SerializeAsString(), nullptr});
}

void SubscribeLink::Remove(Subscription& subscription) {
  wire::SubscribeRequest request;
  request.mutable_remove()->set_handle(subscription.handle);
  stream_->Write({request.SerializeAsString(), nullptr});
  subscriptions_.erase(subscription.handle);
  subscription.link = nullptr;
}

void SubscribeLink::ReturnCredit(int64_t bytes, int64_t records, int64_t window_bytes,
                                 int64_t window_records) {
  returned_bytes_ += bytes;
  returned_records_ += records;
  if (returned_bytes_ < window_bytes / 4 && returned_records_ < window_records / 4) return;
  wire::SubscribeRequest request;
  request.mutable_credit()->set_bytes(std::exchange(returned_bytes_, 0));
  request.mutable_credit()->set_records(std::exchange(returned_records_, 0));
  stream_->Write({request.SerializeAsString(), nullptr});
}

void SubscribeLink::Abandon() {
  owner_ = nullptr;
  if (stream_) stream_->Cancel();
}

void SubscribeLink::GiveUp(const Status& why) {
  if (stream_) stream_->Cancel();
  OnClosed(why);
}

Subscription* SubscribeLink::Find(uint32_t handle) {
  const auto at = subscriptions_.find(handle);
  return at == subscriptions_.end() ? nullptr : at->second;
}

// With a backlog, handing a message over may wait for a consumer that decodes the previous one.
bool SubscribeLink::IsQuick(const wire::SubscribeReply& reply) {
  constexpr size_t kLargestQuickData = 32 << 10;
  return reply.has_progress() ||
         (reply.has_data() && reply.data().batches().size() <= kLargestQuickData);
}

void SubscribeLink::OnMessage(wire::SubscribeReply& reply) {
  if (owner_ == nullptr) return;
  heard_ = core_.Now();
  questions = 0;
  // The broker reports a removed password within the stream before it ends the stream.
  if (core_.credentials().RefusesReplacedPassword(FromWire(reply.end().error()),
                                                  password_generation_))
    return GiveUp(PreviousPasswordRefused(address_));
  switch (reply.message_case()) {
    case wire::SubscribeReply::kOpened:
      return OnOpened(reply.opened());
    case wire::SubscribeReply::kData:
      return OnData(reply);
    case wire::SubscribeReply::kProgress:
      return OnNews(reply.progress());
    case wire::SubscribeReply::kEnd:
      return OnEnd(reply);
    case wire::SubscribeReply::kRefused:
      return;  // a seek that crossed the end of its handle, which was heard already
    case wire::SubscribeReply::MESSAGE_NOT_SET:
      return;  // of a newer broker
  }
}

template <class News>
void SubscribeLink::OnNews(const News& news) {
  Subscription* subscription = Find(news.handle());
  if (subscription == nullptr || news.generation() != subscription->generation) return;
  subscription->next_offset = news.next_offset();
  subscription->leader_epoch = news.leader_epoch();
  owner_->OnReceived(*this, *subscription,
                     {subscription->epoch, nullptr, 0, news.next_offset(), Status(), address_,
                      news.leader_epoch()},
                     news.high_watermark(), news.log_start());
}

// Requests name topics, so the broker may have opened another topic with the same name. The owner
// then looks the topic up again: either it was replaced, or this is the wrong broker.
void SubscribeLink::OnOpened(const wire::SubscribeOpened& opened) {
  Subscription* subscription = Find(opened.handle());
  if (subscription == nullptr || opened.generation() != subscription->generation) return;
  if (subscription->topic_id.empty()) subscription->topic_id = opened.topic_id();
  if (opened.topic_id().empty() || opened.topic_id() == subscription->topic_id)
    return OnNews(opened);
  Remove(*subscription);
  owner_->OnEnded(*subscription, Status());
}

void SubscribeLink::OnData(wire::SubscribeReply& reply) {
  wire::SubscribeData& data = *reply.mutable_data();
  const auto bytes = static_cast<int64_t>(data.batches().size());
  Subscription* subscription = Find(data.handle());
  if (subscription == nullptr || data.generation() != subscription->generation) {
    return owner_->OnStale(*this, bytes, data.records());
  }
  subscription->next_offset = data.next_offset();
  subscription->leader_epoch = data.leader_epoch();
  InboxItem item;
  item.epoch = subscription->epoch;
  item.batches = std::make_shared<const std::string>(std::move(*data.mutable_batches()));
  item.records = data.records();
  item.next_offset = data.next_offset();
  item.leader_epoch = data.leader_epoch();
  item.address = address_;
  owner_->OnReceived(*this, *subscription, std::move(item), data.high_watermark(), -1);
}

void SubscribeLink::OnEnd(const wire::SubscribeReply& reply) {
  const wire::SubscribeEnd& end = reply.end();
  Subscription* subscription = Find(end.handle());
  if (subscription == nullptr) return;
  subscriptions_.erase(end.handle());
  subscription->link = nullptr;
  // An error from before a seek says nothing of the new position, which is asked for anew.
  const bool current = end.generation() == subscription->generation;
  owner_->OnEnded(*subscription, current ? FromWire(end.error()) : Status());
}

void SubscribeLink::OnClosed(const Status& status) {
  if (owner_ == nullptr) return;
  const std::shared_ptr<SubscribeLink> self = shared_from_this();
  SubscribeLinkOwner* owner = std::exchange(owner_, nullptr);
  std::vector<Subscription*> left;
  for (const auto& [handle, subscription] : subscriptions_) {
    subscription->link = nullptr;
    left.push_back(subscription);
  }
  subscriptions_.clear();
  owner->OnClosed(*this, status, left);
}

}  // namespace varve::client
