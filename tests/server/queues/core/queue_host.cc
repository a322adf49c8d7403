#include "tests/server/queues/core/queue_host.h"

#include <google/protobuf/text_format.h>

#include <algorithm>
#include <limits>

#include "common/base/check.h"
#include "common/base/murmur2.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {

void QueueHost::Restart() {
  if (core_ != nullptr)
    for (AddressedEvents& each : core_->BreakLinks(MakeError(Reason::NOT_LEADER, "deposed")))
      events[each.events.session()].push_back(std::move(each.events));
  core_ = std::make_unique<QueueCore>(PartitionId{3}, times);
  Read({QueueCore::RestoreFrom(), QueueCore::RestoreTo(), std::numeric_limits<size_t>::max(),
        [this](const std::vector<Row>& rows) {
          for (const Row& row : rows) VARVE_RETURN_IF_ERROR(core_->Restore(row));
          return absl::OkStatus();
        }});
  core_->FinishRestore();
  core_->SetMaxIdleAwake(0);  // Every test thus also checks that dormancy changes nothing.
}

void QueueHost::Read(StoreRead read) {
  const std::string to = read.to.empty() ? read.from + '\0' : read.to;
  std::vector<Row> rows;
  for (auto at = store_.lower_bound(read.from);
       at != store_.end() && at->first < to && rows.size() < read.limit; ++at)
    rows.push_back({at->first, at->second});
  rows_read += rows.size();
  const absl::Status status = read.done(std::move(rows));
  VARVE_CHECK(status.ok(), MessageOf(status));
}

void QueueHost::Apply(const std::string& key, const std::optional<std::string>& value) {
  if (!value) {
    records.erase(key);
    store_.erase(key);
    return;
  }
  records[key] = *value;
  store_[key] = *StoredValueOf(key, *value, Offset{0});
}

void QueueHost::Cycle(bool commit) {
  if (core_->wants_chunks()) {
    FetchedChunks fetched;
    for (const std::string& key : core_->TakeWantedChunks()) {
      if (lost.contains(key)) {
        fetched.lost.push_back(key);
      } else if (damaged.contains(key)) {
        fetched.unreadable.push_back(key);
      } else if (records.contains(key)) {
        fetched.found.push_back({key, records[key]});
      } else {
        fetched.missing.push_back(key);
      }
    }
    core_->AddChunks(std::move(fetched));
  }
  for (StoreRead& read : core_->PlanReads(times)) Read(std::move(read));
  absl::StatusOr<QueueCore::Decision> decision = core_->Decide(times, room);
  VARVE_CHECK(decision.ok(), MessageOf(decision.status()));
  if (!commit) return Restart();
  size_t bytes = 0;
  for (const auto& [key, value] : decision->changes) {
    bytes += Step::kRecordBytes / 2 + key.size() + (value ? value->size() : 0);
    Apply(key, value);
  }
  VARVE_CHECK(bytes <= limits::kMaxEntryPayloadBytes, "a step of ", bytes, " bytes");
  for (const Drop& drop : decision->drops) drops[DescribeDrop(drop.reason).name] += drop.messages;
  batches += decision->changes.empty() ? 0 : 1;
  for (AddressedEvents& each : decision->events)
    events[each.events.session()].push_back(std::move(each.events));
}

void QueueHost::Settle() {
  int cycles = 0;
  do {
    VARVE_CHECK(++cycles < 10'000, "the core never runs out of work");
    Cycle();
  } while (core_->has_work() || core_->wants_chunks());
}

void QueueHost::Tick(int64_t ms) {
  times.now = times.now + ms * kMillisecond;
  times.wall = times.wall + ms;
  const std::optional<MonoTime> deadline = core_->NextDeadline();
  if (deadline && *deadline <= times.now) Settle();
}

size_t QueueHost::CountKeys(char kind) const {
  return static_cast<size_t>(std::count_if(
      records.begin(), records.end(), [&](const auto& each) { return each.first[0] == kind; }));
}

uint64_t QueueHost::LiveBytes() const {
  pb::QueueTotalsValue totals;
  totals.ParseFromString(records.at(Key(KeyKind::kTotals)));
  return totals.live_bytes();
}

std::vector<std::vector<std::string>> QueueHost::SharedBodies() const {
  std::vector<std::vector<std::string>> chunks;
  for (const auto& [key, value] : records) {
    if (static_cast<KeyKind>(key[0]) != KeyKind::kSharedChunk) continue;
    const pb::QueueChunkIndex index = ChunkIndexIn({key, store_.at(key)}).value();
    std::vector<std::string>& bodies = chunks.emplace_back();
    size_t position = 0;
    for (const uint32_t size : index.sizes()) {
      const std::string bytes = value.substr(position, size);
      position += size;
      if (bytes == std::string(size, '\0')) continue;  // erased
      pb::QueueMessage message;
      VARVE_CHECK(message.ParseFromString(bytes));
      bodies.push_back(message.body());
    }
  }
  return chunks;
}

TestSession::TestSession(QueueHost& host, uint64_t id, uint32_t node)
    : host_(host),
      id_(id),
      node_(node == 0 ? static_cast<uint32_t>(id) : node),
      started_ms_(host.times.wall.value()) {
  Reattach();
  Sync();
}

pb::QueueSessionRequest TestSession::NewRequest() {
  pb::QueueSessionRequest request;
  request.set_session(id_);
  request.set_node(node_);
  request.set_link(link_);
  request.set_number(number_++);
  request.set_answered_through(unanswered_.empty() ? sequence_ : unanswered_.begin()->first - 1);
  return request;
}

void TestSession::Reattach() {
  ++link_;
  number_ = 0;
  pb::QueueSessionRequest request = NewRequest();
  pb::QueueAttach* const attach = request.mutable_attach();
  attach->set_resume(resume_);
  attach->set_started_ms(started_ms_);
  for (const auto& [queue, id] : held_) {
    attach->add_held()->set_queue_id(queue);
    attach->mutable_held()->rbegin()->add_ids(id);
  }
  for (const auto& [sequence, command] : unanswered_) {
    *request.add_commands() = command;
    if (!command.has_settle()) continue;
    pb::QueueMessageIds* const settling = attach->add_held();
    settling->set_queue_id(command.queue_id());
    settling->set_settle_sequence(sequence);
    *settling->mutable_ids() = command.settle().ids();
  }
  host_.Receive(std::move(request));
}

uint64_t TestSession::Send(std::vector<pb::QueueCommand> commands) {
  pb::QueueSessionRequest request = NewRequest();
  for (pb::QueueCommand& command : commands) {
    if (!command.has_credit()) {
      command.set_sequence(++sequence_);
      unanswered_[sequence_] = command;
    }
    for (const uint64_t id : command.settle().ids()) held_.erase({command.queue_id(), id});
    *request.add_commands() = std::move(command);
  }
  host_.Receive(std::move(request));
  return sequence_;
}

void TestSession::Take(const pb::QueueSessionEvents& events) {
  if (events.link() != link_ || ended) return;
  if (events.has_error()) {
    ended = ReasonOf(FromQueueError(events.error())) == Reason::QUEUE_SESSION_ENDED;
    if (!ended) Reattach();
    return;
  }
  resume_ = true;
  blocked = events.blocked();
  const auto hold = [&](const auto& each) {
    VARVE_CHECK(held_.emplace(each.queue_id(), each.id()).second, "delivered while it is held");
  };
  for (const pb::QueueReply& reply : events.replies()) {
    const auto command = unanswered_.extract(reply.sequence());
    VARVE_CHECK(!command.empty(), "a second reply to command ", reply.sequence());
    replies[reply.sequence()] = reply;
    if (command.mapped().has_get())
      std::for_each(reply.deliveries().begin(), reply.deliveries().end(), hold);
  }
  std::erase_if(unanswered_, [&](const auto& each) {
    return each.first <= events.committed_through() &&
           (each.second.has_publish() || each.second.has_settle());
  });
  std::for_each(events.deliveries().begin(), events.deliveries().end(), hold);
  std::for_each(events.dead_letters().begin(), events.dead_letters().end(), hold);
  deliveries.insert(deliveries.end(), events.deliveries().begin(), events.deliveries().end());
  notices.insert(notices.end(), events.notices().begin(), events.notices().end());
  dead_letters.insert(dead_letters.end(), events.dead_letters().begin(),
                      events.dead_letters().end());
  deleted.insert(deleted.end(), events.deleted().begin(), events.deleted().end());
}

void TestSession::Sync() {
  for (host_.Settle(); !host_.events[id_].empty(); host_.Settle())
    for (const pb::QueueSessionEvents& events : std::exchange(host_.events[id_], {})) Take(events);
}

pb::QueueReply TestSession::Call(pb::QueueCommand command) {
  const bool credit = command.has_credit();
  const uint64_t sequence = Send({std::move(command)});
  Sync();
  return credit ? pb::QueueReply() : replies[sequence];
}

pb::QueueCommand CommandFrom(const std::string& text) {
  pb::QueueCommand command;
  VARVE_CHECK(google::protobuf::TextFormat::ParseFromString(text, &command), text);
  return command;
}

pb::QueueMessage MessageFrom(const std::string& text) {
  pb::QueueMessage message;
  VARVE_CHECK(google::protobuf::TextFormat::ParseFromString(text, &message), text);
  return message;
}

pb::QueueCommand DeclareOf(const std::string& queue, const TestArguments& arguments) {
  std::string entries;
  for (const auto& [name, value] : arguments)
    entries += StrCat("entries { name: '", name, "' value { ", value, " } }");
  pb::QueueCommand command =
      CommandFrom(StrCat("declare { definition { arguments {", entries, "} } }"));
  command.mutable_declare()->mutable_definition()->set_name(queue);
  return command;
}

pb::QueueCommand PolicyOf(uint64_t version, const TestArguments& keys, const std::string& fields) {
  pb::QueueCommand command = CommandFrom(StrCat("set_policies { policies {", fields, "} }"));
  pb::QueueSetPolicies& update = *command.mutable_set_policies();
  update.set_version(version);
  *update.mutable_policies(0)->mutable_definition() =
      DeclareOf("", keys).declare().definition().arguments();
  if (keys.empty()) update.clear_policies();
  return command;
}

pb::QueueCommand PublishOf(const std::string& queue, const std::string& body,
                           const std::string& properties, int64_t delay_ms) {
  pb::QueueMessage message = properties.empty() ? pb::QueueMessage() : MessageFrom(properties);
  message.set_routing_key(queue);
  message.set_body(body);
  if (delay_ms > 0) SetField(message.mutable_headers(), "x-delay")->set_integer(delay_ms);
  pb::QueueCommand command;
  command.set_queue(queue);
  *command.mutable_publish() = *MakePublish(message);
  return command;
}

void AddFanOut(pb::QueueCommand publish, const std::vector<std::string>& queues,
               std::vector<pb::QueueCommand>* commands) {
  uint64_t audience = 1;
  for (const std::string& queue : queues) audience = audience * 31 + Murmur2(queue);
  publish.mutable_publish()->set_audience(audience | 1);
  for (const std::string& queue : queues) {
    publish.set_queue(queue);
    commands->push_back(publish);
    publish.clear_publish();
    publish.mutable_publish()->set_repeats(true);
  }
}

pb::QueueCommand SettleOf(uint64_t queue, uint64_t id, pb::QueueSettle::Outcome outcome) {
  pb::QueueCommand command;
  command.set_queue_id(queue);
  command.mutable_settle()->set_outcome(outcome);
  command.mutable_settle()->add_ids(id);
  return command;
}

pb::QueueCommand CreditOf(uint64_t consumer, uint32_t messages, bool drain) {
  pb::QueueCommand command;
  pb::QueueCredit* const credit = command.mutable_credit();
  credit->set_consumer(consumer);
  credit->set_messages(messages);
  credit->set_bytes(1'000'000'000);
  credit->set_drain(drain);
  return command;
}

std::string BodyOf(const pb::QueueDelivery& delivery) {
  pb::QueueMessage message;
  VARVE_CHECK(message.ParseFromString(delivery.message()));
  return message.body();
}

}  // namespace varve::server::queues
