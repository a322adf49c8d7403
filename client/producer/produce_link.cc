#include "client/producer/produce_link.h"

#include <google/protobuf/io/coded_stream.h>

#include <utility>

#include "client/core/credentials.h"
#include "client/core/link_listener.h"
#include "client/core/status_mapping.h"
#include "client_wire/log.pb.h"

namespace varve::client {
namespace {

// A link is congested with so many batches in flight, if they take this part of the buffer.
constexpr size_t kBatchesOfCongestion = 32;
constexpr size_t kBufferPartOfCongestion = 16;

// A ProduceStreamRequest whose batch bytes are not copied: everything up to them is encoded here.
OutgoingMessage EncodeBatch(const wire::ProduceBatch& head,
                            std::shared_ptr<const std::string> batch) {
  using google::protobuf::io::CodedOutputStream;
  constexpr uint32_t kLengthDelimited = 2;
  const std::string fields = head.SerializeAsString();
  const auto size = static_cast<uint32_t>(batch->size());
  const uint32_t batch_tag = wire::ProduceBatch::kBatchFieldNumber << 3 | kLengthDelimited;
  const uint32_t message_tag =
      wire::ProduceStreamRequest::kBatchFieldNumber << 3 | kLengthDelimited;
  uint8_t tail_head[16];
  uint8_t* end = CodedOutputStream::WriteVarint32ToArray(batch_tag, tail_head);
  end = CodedOutputStream::WriteVarint32ToArray(size, end);
  const auto tail_head_bytes = static_cast<size_t>(end - tail_head);
  uint8_t prefix[16];
  end = CodedOutputStream::WriteVarint32ToArray(message_tag, prefix);
  end = CodedOutputStream::WriteVarint32ToArray(
      static_cast<uint32_t>(fields.size() + tail_head_bytes + size), end);
  std::string out(reinterpret_cast<char*>(prefix), static_cast<size_t>(end - prefix));
  out += fields;
  out.append(reinterpret_cast<char*>(tail_head), tail_head_bytes);
  return {std::move(out), std::move(batch)};
}

}  // namespace

ProduceLink::ProduceLink(ClientCore& core, std::string address, std::string transactional_id,
                         size_t buffer_bytes, ProduceLinkOwner* owner)
    : core_(core),
      address_(std::move(address)),
      transactional_id_(std::move(transactional_id)),
      buffer_bytes_(buffer_bytes),
      owner_(owner) {}

void ProduceLink::Start() {
  password_generation_ = core_.credentials().generation();
  using Listener = LinkListener<ProduceLink, wire::ProduceStreamReply>;
  stream_ = core_.connector().OpenStream(address_, "/varve.v1.LogService/ProduceStream",
                                         std::make_shared<Listener>(core_, *this, "produce"));
}

ProduceLink::Topic& ProduceLink::TopicOf(const ProducerTopic& target) {
  Topic& topic = topics_[&target];
  if (topic.handle == 0) {
    topic.handle = next_handle_++;
    wire::ProduceStreamRequest request;
    wire::ProduceOpen* open = request.mutable_open();
    open->set_handle(topic.handle);
    open->set_topic(target.name());
    open->set_acks(wire::ACKS_ALL);
    open->set_transactional_id(transactional_id_);
    stream_->Write({request.SerializeAsString(), nullptr});
  }
  return topic;
}

const ProducerPartition* ProduceLink::Longest() const {
  if (!in_flight_.empty()) return in_flight_.begin()->second.partition;
  if (!ready_.empty()) return ready_.front();
  for (const auto& [target, topic] : topics_) {
    if (!topic.waiting.empty()) return topic.waiting.front();
  }
  return nullptr;
}

Nanos ProduceLink::Silence() const { return Longest() == nullptr ? 0 : core_.Now() - waits_since_; }

void ProduceLink::BeginWaiting() { waits_since_ = core_.Now(); }

void ProduceLink::Enqueue(ProducerPartition& partition) {
  if (Longest() == nullptr) BeginWaiting();
  Topic& topic = TopicOf(partition.topic);
  if (!topic.opened) {
    topic.waiting.push_back(&partition);
    return;
  }
  ready_.push_back(&partition);
  Pump();
}

// A broker's work grows with the number of batches. Further ones would only wait there, whereas
// here they grow until their turn comes.
bool ProduceLink::IsCongested() const {
  return in_flight_.size() >= kBatchesOfCongestion &&
         charged_in_flight_ >= buffer_bytes_ / kBufferPartOfCongestion;
}

void ProduceLink::Pump() {
  if (std::exchange(pumping_, true)) return;  // a partition queues up again within its turn
  while (owner_ != nullptr && !ready_.empty() && credit_bytes_ > 0 && credit_records_ > 0 &&
         !moved_ && !IsCongested()) {
    ProducerPartition* partition = ready_.front();
    ready_.pop_front();
    Send(*partition);
    if (owner_ != nullptr) owner_->OnTurnOver(*partition);
  }
  pumping_ = false;
}

void ProduceLink::Send(ProducerPartition& partition) {
  partition.waiting = false;
  const auto [attempt, batch] = owner_->BatchToSend(*this, partition);
  if (batch == nullptr) return;
  wire::ProduceBatch head;
  head.set_request_id(next_request_);
  head.set_handle(topics_[&partition.topic].handle);
  head.set_partition(partition.number);
  in_flight_[next_request_++] = {&partition, attempt, batch->charged};
  charged_in_flight_ += batch->charged;
  credit_bytes_ -= static_cast<int64_t>(batch->bytes->size());
  --credit_records_;  // a broker counts a batch as one: it has not looked into it yet
  stream_->Write(EncodeBatch(head, batch->bytes));
}

void ProduceLink::Forget(const ProducerPartition& partition) {
  std::erase_if(in_flight_, [&](const auto& item) {
    if (item.second.partition != &partition) return false;
    charged_in_flight_ -= item.second.charged;
    return true;
  });
}

void ProduceLink::Abandon() {
  owner_ = nullptr;
  if (stream_) stream_->Cancel();
}

void ProduceLink::GiveUp(const Status& why) {
  if (stream_) stream_->Cancel();
  OnClosed(why);
}

// An acknowledgement lets the next batches go, and compressing large ones takes long.
bool ProduceLink::IsQuick(const wire::ProduceStreamReply& reply) const {
  return owner_ != nullptr && reply.has_ack() && !reply.ack().has_error() &&
         owner_->HasLittleToSend();
}

void ProduceLink::OnMessage(const wire::ProduceStreamReply& reply) {
  if (owner_ == nullptr) return;
  BeginWaiting();
  // The broker reports a removed password within the stream before it ends the stream.
  const wire::Status& error = reply.has_ack() ? reply.ack().error() : reply.opened().error();
  if (core_.credentials().RefusesReplacedPassword(FromWire(error), password_generation_))
    return GiveUp(PreviousPasswordRefused(address_));
  switch (reply.message_case()) {
    case wire::ProduceStreamReply::kOpened:
      return OnOpened(reply.opened());
    case wire::ProduceStreamReply::kAck:
      return OnAck(reply.ack());
    case wire::ProduceStreamReply::kCredit:
      credit_bytes_ += reply.credit().bytes();
      credit_records_ += reply.credit().records();
      if (reply.credit().records() == 0)
        for (ProducerPartition* partition : ready_) owner_->OnThrottled(*partition);
      return Pump();
    case wire::ProduceStreamReply::kMoved:
      return OnMoved();
    case wire::ProduceStreamReply::MESSAGE_NOT_SET:
      return;  // of a newer broker
  }
}

void ProduceLink::OnOpened(const wire::ProduceOpened& opened) {
  for (auto& [target, topic] : topics_) {
    if (topic.handle != opened.handle()) continue;
    const std::vector<ProducerPartition*> waiting = std::move(topic.waiting);
    topic.waiting.clear();
    Status status = FromWire(opened.error());
    // Retryable: fresh metadata shows whether the topic was replaced or this is the wrong broker.
    if (status.ok() && !opened.topic_id().empty() && opened.topic_id() != target->id())
      status = Error(Reason::UNAVAILABLE, "broker ", address_, " has another topic named \"",
                     target->name(), "\"");
    if (!status.ok()) {
      topics_.erase(topics_.find(target));  // the next batch asks again, under another handle
      for (ProducerPartition* partition : waiting) owner_->OnRefused(*partition, status);
      return Pump();
    }
    topic.opened = true;
    ready_.insert(ready_.end(), waiting.begin(), waiting.end());
    break;
  }
  Pump();
}

void ProduceLink::OnAck(const wire::ProduceAck& ack) {
  const auto at = in_flight_.find(ack.request_id());
  if (at == in_flight_.end()) return Pump();  // It was given up, which may have ended a congestion.
  const auto [partition, attempt, charged] = at->second;
  charged_in_flight_ -= charged;
  in_flight_.erase(at);
  owner_->OnAck(*this, *partition, attempt,
                {FromWire(ack.error()), ack.base_offset(), ack.append_time_ms(), ack.duplicate()});
  if (owner_ != nullptr) Pump();
}

std::vector<ProducerPartition*> ProduceLink::TakeUnsent() {
  std::vector<ProducerPartition*> unsent(ready_.begin(), ready_.end());
  ready_.clear();
  for (auto& [target, topic] : topics_) {
    unsent.insert(unsent.end(), topic.waiting.begin(), topic.waiting.end());
    topic.waiting.clear();
  }
  return unsent;
}

void ProduceLink::OnMoved() {
  moved_ = true;
  // The broker ends the stream when what it has got is answered; a drain waits for that.
  stream_->FinishWrites();
  owner_->OnMoved(*this, TakeUnsent());
}

void ProduceLink::OnClosed(const Status& status) {
  if (owner_ == nullptr) return;
  const std::shared_ptr<ProduceLink> self = shared_from_this();
  ProduceLinkOwner* owner = std::exchange(owner_, nullptr);
  std::vector<ProducerPartition*> in_flight;
  in_flight.reserve(in_flight_.size());
  for (const auto& [id, sent] : in_flight_) in_flight.push_back(sent.partition);
  in_flight_.clear();
  owner->OnClosed(*this, status, in_flight, TakeUnsent());
}

}  // namespace varve::client
