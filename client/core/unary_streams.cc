#include "client/core/unary_streams.h"

#include <algorithm>
#include <deque>
#include <map>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "client/core/client_core.h"
#include "client_wire/log.pb.h"
#include "client_wire/topic.pb.h"
#include "common/base/limits.h"
#include "common/record/record_batch.h"

namespace varve::client {
namespace {

constexpr Nanos kUnaryStreamTimeout = 60 * kSecond;
constexpr int64_t kUnaryStreamBytes = limits::kMiB / 2;  // Each call may exceed it by one batch.
constexpr int64_t kUnaryStreamBatches = 1'000;
// A seek or a new partition waits for the fetch in flight.
constexpr uint32_t kUnaryFetchWaitMs = 500;

template <class Request, class Reply>
class UnaryStream : public RpcStream,
                    public std::enable_shared_from_this<UnaryStream<Request, Reply>> {
 public:
  UnaryStream(ClientCore& core, std::string address, std::shared_ptr<RpcStreamListener> listener)
      : core_(core),
        mailbox_(core.mailbox()),
        address_(std::move(address)),
        listener_(std::move(listener)) {}

  void Write(OutgoingMessage message) override {
    Post([this, message = std::move(message)] {
      Request request;
      if (!request.ParseFromString(message.tail ? message.head + *message.tail : message.head))
        return Fail(absl::StatusCode::kInternal, "a request cannot be parsed");
      Take(std::move(request));
    });
  }
  void FinishWrites() override {
    Post([this] { finishing_ = true; });
  }
  void Cancel() override {
    Post([this] { Fail(absl::StatusCode::kCancelled, "the stream was cancelled"); });
  }

 protected:
  virtual void Take(Request request) = 0;
  // Begins the next call, if there is work. No call is in flight.
  virtual void Advance() = 0;

  // `take` gets the answer and a broker's refusal. Any other failure ends the stream.
  template <class Answer, class TakeAnswer>
  void Ask(const char* method, const google::protobuf::MessageLite& request, TakeAnswer take) {
    calling_ = true;
    const auto answer = std::make_shared<Answer>();
    const auto done = [this, self = this->shared_from_this(), answer, take](RpcStatus status) {
      Post([this, answer, take, status = std::move(status)] {
        calling_ = false;
        wire::Status refusal;
        if (status.code != 0 && !IsRefusal(status, &refusal)) return Close(status);
        take(*answer, refusal);
      });
    };
    core_.connector().Call(address_, method, request, answer, kUnaryStreamTimeout, done);
  }
  // The same for a request with `count` items. `take` gets the index and the result of each.
  template <class Answer, class TakeResult>
  void AskEach(const char* method, const google::protobuf::MessageLite& request, int count,
               TakeResult take) {
    Ask<Answer>(method, request, [this, count, take](Answer& answer, const wire::Status& refusal) {
      for (int i = 0; i < count && refusal.code() != 0; ++i)
        *answer.add_results()->mutable_error() = refusal;
      if (answer.results_size() != count)
        return Fail(absl::StatusCode::kInternal, "the reply has the wrong number of results");
      for (int i = 0; i < count; ++i) take(static_cast<size_t>(i), *answer.mutable_results(i));
    });
  }
  template <class TakeAnswer>
  void AskForTopic(const std::string& name, TakeAnswer take) {
    wire::GetTopicRequest request;
    request.set_name(name);
    Ask<wire::GetTopicReply>("/varve.v1.TopicService/GetTopic", request, std::move(take));
  }
  void Deliver(Reply reply) { listener_->OnMessage(std::make_unique<Reply>(std::move(reply))); }

 private:
  static bool IsRefusal(const RpcStatus& status, wire::Status* refusal) {
    const auto code = static_cast<absl::StatusCode>(status.code);
    return code != absl::StatusCode::kUnavailable && code != absl::StatusCode::kDeadlineExceeded &&
           refusal->ParseFromString(status.details) && refusal->code() != 0;
  }
  void Post(Task step) {
    mailbox_->Post([this, self = this->shared_from_this(), step = std::move(step)]() mutable {
      if (listener_ != nullptr) step();
      if (listener_ == nullptr || calling_) return;
      Advance();
      if (finishing_ && !calling_) Close({});
    });
  }
  void Fail(absl::StatusCode code, const char* why) { Close({static_cast<int>(code), why, ""}); }
  void Close(RpcStatus status) { std::exchange(listener_, nullptr)->OnClosed(std::move(status)); }

  ClientCore& core_;
  const std::shared_ptr<Mailbox> mailbox_;
  const std::string address_;
  std::shared_ptr<RpcStreamListener> listener_;  // null once the stream has ended
  bool calling_ = false;
  bool finishing_ = false;
};

class UnaryProduceStream final
    : public UnaryStream<wire::ProduceStreamRequest, wire::ProduceStreamReply> {
 public:
  using UnaryStream::UnaryStream;

 private:
  void Take(wire::ProduceStreamRequest request) override { queue_.push_back(std::move(request)); }
  void Advance() override {
    if (queue_.empty()) return;
    if (queue_.front().has_batch()) return SendBatches(queue_.front().batch().handle());
    if (queue_.front().has_conditional()) {
      SendConditional(queue_.front().conditional());
    } else if (queue_.front().has_if_keys_unchanged()) {
      SendIfKeysUnchanged(queue_.front().if_keys_unchanged());
    } else {
      Open(queue_.front().open());
    }
    queue_.pop_front();
  }

  void Open(const wire::ProduceOpen& open) {
    if (!std::exchange(granted_, true)) Grant(kUnaryStreamBytes, kUnaryStreamBatches);
    AskForTopic(open.topic(),
                [this, open](const wire::GetTopicReply& answer, const wire::Status& refusal) {
                  if (refusal.code() == 0) topics_[open.handle()] = open;
                  wire::ProduceStreamReply reply;
                  reply.mutable_opened()->set_handle(open.handle());
                  reply.mutable_opened()->set_topic_id(answer.topic().id());
                  *reply.mutable_opened()->mutable_error() = refusal;
                  Deliver(std::move(reply));
                });
  }
  void SendBatches(uint32_t handle) {
    wire::ProduceRequest request;
    request.set_topic(topics_[handle].topic());
    request.set_acks(topics_[handle].acks());
    request.set_transactional_id(topics_[handle].transactional_id());
    std::vector<std::pair<uint64_t, int64_t>> sent;  // request ids and sizes
    for (; !queue_.empty() && queue_.front().batch().handle() == handle; queue_.pop_front()) {
      wire::ProduceBatch& batch = *queue_.front().mutable_batch();
      sent.emplace_back(batch.request_id(), batch.batch().size());
      wire::ProduceItem& item = *request.add_items();
      item.set_partition(batch.partition());
      item.set_batch(std::move(*batch.mutable_batch()));
    }
    AskEach<wire::ProduceReply>("/varve.v1.LogService/Produce", request, request.items_size(),
                                [this, sent](size_t i, const wire::ProduceResult& result) {
                                  Acknowledge(sent[i].first, result);
                                  Grant(sent[i].second, 1);
                                });
  }
  void SendConditional(const wire::ConditionalBatch& conditional) {
    wire::AppendRequest request;
    *request.mutable_expected() = conditional.expected();
    const auto read = [offset = conditional.expected().offset()](const wire::AppendReply& answer,
                                                                 wire::ProduceResult& result) {
      result.set_base_offset(offset);
      result.set_leader_epoch(answer.next().leader_epoch());
    };
    AskToAppend<wire::AppendReply>("/varve.v1.LogService/Append", request, conditional.batch(),
                                   read);
  }
  void SendIfKeysUnchanged(const wire::ConditionalBatch& conditional) {
    wire::KeyAppendRequest request;
    *request.mutable_since() = conditional.expected();
    const auto read = [](const wire::KeyAppendReply& answer, wire::ProduceResult& result) {
      result.set_base_offset(answer.base_offset());
    };
    AskToAppend<wire::KeyAppendReply>("/varve.v1.LogService/AppendIfKeysUnchanged", request,
                                      conditional.batch(), read);
  }
  template <class Answer, class Request, class Read>
  void AskToAppend(const char* method, Request& request, const wire::ProduceBatch& batch,
                   Read read) {
    request.set_topic(topics_[batch.handle()].topic());
    request.set_partition(batch.partition());
    request.set_batch(batch.batch());
    const auto done = [this, id = batch.request_id(), bytes = std::ssize(batch.batch()), read](
                          const Answer& answer, const wire::Status& refusal) {
      wire::ProduceResult result;
      read(answer, result);
      if (refusal.code() != 0) *result.mutable_error() = refusal;
      Acknowledge(id, result);
      Grant(bytes, 1);
    };
    Ask<Answer>(method, request, done);
  }
  void Acknowledge(uint64_t request_id, const wire::ProduceResult& result) {
    wire::ProduceStreamReply reply;
    wire::ProduceAck& ack = *reply.mutable_ack();
    ack.set_request_id(request_id);
    ack.set_partition(result.partition());
    ack.set_base_offset(result.base_offset());
    ack.set_append_time_ms(result.append_time_ms());
    ack.set_leader_epoch(result.leader_epoch());
    ack.set_duplicate(result.duplicate());
    if (result.has_error()) *ack.mutable_error() = result.error();
    Deliver(std::move(reply));
  }
  void Grant(int64_t bytes, int64_t batches) {
    wire::ProduceStreamReply reply;
    reply.mutable_credit()->set_bytes(bytes);
    reply.mutable_credit()->set_records(batches);
    Deliver(std::move(reply));
  }

  std::deque<wire::ProduceStreamRequest> queue_;
  std::map<uint32_t, wire::ProduceOpen> topics_;
  bool granted_ = false;
};

// The reader reports a malformed batch when it decodes it.
uint32_t CountBatchRecords(std::string_view batches) {
  uint32_t records = 0;
  while (!batches.empty()) {
    const absl::StatusOr<RecordBatchView> batch = RecordBatchView::ParsePrefix(batches);
    if (!batch.ok()) break;
    records += static_cast<uint32_t>(batch->record_count());
    batches.remove_prefix(batch->bytes().size());
  }
  return records;
}

class UnarySubscribeStream final
    : public UnaryStream<wire::SubscribeRequest, wire::SubscribeReply> {
 public:
  using UnaryStream::UnaryStream;

 private:
  struct Cursor {
    wire::SubscribePartition asked;  // `from` advances.
    uint64_t generation = 0;
    std::string topic_id = {};
    bool opened = false;
  };
  // A seek or a removal destroys the cursor, so that the result in flight is dropped.
  using Cursors = std::vector<std::weak_ptr<Cursor>>;

  void Take(wire::SubscribeRequest request) override {
    if (request.has_open()) isolation_ = request.open().isolation();
    const wire::Credit& credit = request.has_open() ? request.open().credit() : request.credit();
    credit_bytes_ += credit.bytes();
    credit_records_ += credit.records();
    for (const wire::SubscribePartition& partition : request.open().partitions()) Add({partition});
    if (request.has_add()) Add({request.add().partition()});
    if (request.has_remove()) cursors_.erase(request.remove().handle());
    if (request.has_seek() && cursors_.contains(request.seek().handle())) {
      Cursor moved{cursors_[request.seek().handle()]->asked, request.seek().generation()};
      *moved.asked.mutable_from() = request.seek().to();
      Add(moved);
    }
  }
  void Add(const Cursor& cursor) {
    cursors_[cursor.asked.handle()] = std::make_shared<Cursor>(cursor);
  }

  void Advance() override {
    if (credit_bytes_ <= 0 || credit_records_ <= 0) {
      // A fetch names its topic, which may be replaced during the pause. The reader checks the id.
      for (auto& [handle, cursor] : cursors_) *cursor = {cursor->asked, cursor->generation};
      return;
    }
    for (const auto& [handle, cursor] : cursors_)
      if (cursor->topic_id.empty()) return FindTopic(cursor->asked.topic());
    const Cursors unresolved =
        Select([](const Cursor& cursor) { return !cursor.asked.from().has_offset(); });
    if (!unresolved.empty()) return FindOffsets(unresolved);
    if (!cursors_.empty()) Fetch(Select([](const Cursor&) { return true; }));
  }
  // The selection begins behind the partition that had the last turn.
  template <class Predicate>
  [[nodiscard]] Cursors Select(const Predicate& wanted) const {
    Cursors selected;
    for (const bool later : {true, false})
      for (const auto& [handle, cursor] : cursors_)
        if ((handle > last_turn_) == later && wanted(*cursor) &&
            selected.size() < limits::kMaxRequestItems)
          selected.push_back(cursor);
    return selected;
  }

  void FindTopic(const std::string& name) {
    AskForTopic(name, [this, name](const wire::GetTopicReply& answer, const wire::Status& refusal) {
      const auto waits = [&](const Cursor& cursor) {
        return cursor.topic_id.empty() && cursor.asked.topic() == name;
      };
      for (const auto& weak : Select(waits))
        if (const auto cursor = Continue(weak, refusal)) cursor->topic_id = answer.topic().id();
    });
  }
  void FindOffsets(const Cursors& asked) {
    wire::ListOffsetsRequest request;
    request.set_isolation(isolation_);
    for (const auto& weak : asked) {
      const std::shared_ptr<Cursor> cursor = weak.lock();
      wire::ListOffsetsItem& item = *request.add_items();
      item.set_topic(cursor->asked.topic());
      item.set_partition(cursor->asked.partition());
      *item.mutable_position() = cursor->asked.from();
    }
    const auto found = [this, asked](size_t i, const wire::ListOffsetsResult& result) {
      if (const auto cursor = Continue(asked[i], result.error()))
        cursor->asked.mutable_from()->set_offset(result.offset());
    };
    AskEach<wire::ListOffsetsReply>("/varve.v1.LogService/ListOffsets", request,
                                    request.items_size(), found);
  }
  void Fetch(const Cursors& asked) {
    wire::FetchRequest request;
    request.set_isolation(isolation_);
    request.set_max_bytes(static_cast<uint32_t>(std::min(credit_bytes_, kUnaryStreamBytes)));
    request.set_min_bytes(1);
    request.set_max_wait_ms(kUnaryFetchWaitMs);
    for (const auto& weak : asked) {
      const std::shared_ptr<Cursor> cursor = weak.lock();
      wire::FetchPartition& item = *request.add_partitions();
      item.set_topic(cursor->asked.topic());
      item.set_partition(cursor->asked.partition());
      item.set_offset(cursor->asked.from().offset());
      item.set_leader_epoch(cursor->asked.from().leader_epoch());
      item.set_max_bytes(request.max_bytes());
      if (!cursor->opened) request.set_max_wait_ms(0);
      last_turn_ = cursor->asked.handle();
    }
    const auto fetched = [this, asked](size_t i, wire::FetchResult& result) {
      if (const auto cursor = Continue(asked[i], result.error())) Report(*cursor, result);
    };
    AskEach<wire::FetchReply>("/varve.v1.LogService/Fetch", request, request.partitions_size(),
                              fetched);
  }

  // Returns null if the cursor is gone, or if the error ends it.
  std::shared_ptr<Cursor> Continue(const std::weak_ptr<Cursor>& weak, const wire::Status& error) {
    std::shared_ptr<Cursor> cursor = weak.lock();
    if (cursor == nullptr || error.code() == 0) return cursor;
    wire::SubscribeReply reply;
    *Describe(*cursor, reply.mutable_end())->mutable_error() = error;
    Deliver(std::move(reply));
    cursors_.erase(cursor->asked.handle());
    return nullptr;
  }
  void Report(Cursor& cursor, wire::FetchResult& result) {
    cursor.asked.mutable_from()->set_leader_epoch(result.leader_epoch());
    if (!std::exchange(cursor.opened, true)) {
      wire::SubscribeReply reply;
      Describe(cursor, reply.mutable_opened())->set_topic_id(cursor.topic_id);
      reply.mutable_opened()->set_high_watermark(result.high_watermark());
      reply.mutable_opened()->set_log_start(result.log_start());
      Deliver(std::move(reply));
    }
    cursor.asked.mutable_from()->set_offset(result.next_offset());
    if (!result.batches().empty()) {
      last_turn_ = cursor.asked.handle();
      credit_bytes_ -= static_cast<int64_t>(result.batches().size());
      wire::SubscribeReply reply;
      Describe(cursor, reply.mutable_data())->set_high_watermark(result.high_watermark());
      reply.mutable_data()->set_records(CountBatchRecords(result.batches()));
      credit_records_ -= reply.data().records();
      reply.mutable_data()->set_batches(std::move(*result.mutable_batches()));
      Deliver(std::move(reply));
    }
    const bool committed = isolation_ == wire::ISOLATION_READ_COMMITTED;
    if (result.next_offset() < (committed ? result.last_stable_offset() : result.high_watermark()))
      return;
    wire::SubscribeReply reply;
    Describe(cursor, reply.mutable_progress())->set_high_watermark(result.high_watermark());
    reply.mutable_progress()->set_log_start(result.log_start());
    Deliver(std::move(reply));
  }
  template <class Message>
  static Message* Describe(const Cursor& cursor, Message* message) {
    message->set_handle(cursor.asked.handle());
    message->set_generation(cursor.generation);
    message->set_next_offset(cursor.asked.from().offset());
    message->set_leader_epoch(cursor.asked.from().leader_epoch());
    return message;
  }

  std::map<uint32_t, std::shared_ptr<Cursor>> cursors_;  // by handle
  wire::Isolation isolation_ = wire::ISOLATION_READ_COMMITTED;
  int64_t credit_bytes_ = 0;
  int64_t credit_records_ = 0;
  uint32_t last_turn_ = 0;
};

}  // namespace

std::shared_ptr<RpcStream> OpenUnaryStream(ClientCore& core, const std::string& address,
                                           const std::string& method,
                                           const std::shared_ptr<RpcStreamListener>& listener) {
  if (method == "/varve.v1.LogService/ProduceStream")
    return std::make_shared<UnaryProduceStream>(core, address, listener);
  if (method == "/varve.v1.LogService/Subscribe")
    return std::make_shared<UnarySubscribeStream>(core, address, listener);
  return nullptr;
}

}  // namespace varve::client
