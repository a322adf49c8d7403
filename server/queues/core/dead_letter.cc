#include "server/queues/core/dead_letter.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "common/base/strings.h"

namespace varve::server::queues {
namespace {

// Entries of x-death, one for each queue and reason. The oldest ones are dropped.
constexpr int kMaxDeathEntries = 100;

std::string NameOf(DeathReason reason) {
  if (reason == DeathReason::kExpired) return "expired";
  if (reason == DeathReason::kMaxLength) return "maxlen";
  return reason == DeathReason::kDeliveryLimit ? "delivery_limit" : "rejected";
}

// Clients can send any x-death header, so a field may be missing or have another type.
std::string_view TextIn(const pb::FieldValue& entry, std::string_view name) {
  const pb::FieldValue* const value = FindField(entry.table(), name);
  return value == nullptr ? std::string_view() : value->text();
}

const pb::FieldArray& HistoryOf(const pb::QueueMessage& message) {
  const pb::FieldValue* const header = FindField(message.headers(), "x-death");
  return header == nullptr ? pb::FieldArray::default_instance() : header->array();
}

pb::FieldValue NewDeathEntry(const Death& death, const pb::QueueMessage& message) {
  pb::FieldValue entry;
  pb::FieldTable* const table = entry.mutable_table();
  SetField(table, "count")->set_integer(1);
  SetField(table, "reason")->set_text(NameOf(death.reason));
  SetField(table, "queue")->set_text(std::string(death.queue));
  SetField(table, "time")->set_timestamp(static_cast<uint64_t>(death.time.value() / 1000));
  SetField(table, "exchange")->set_text(message.exchange());
  pb::FieldArray* const keys = SetField(table, "routing-keys")->mutable_array();
  keys->add_values()->set_text(message.routing_key());
  if (const pb::FieldValue* const copies = FindField(message.headers(), "CC"))
    keys->MergeFrom(copies->array());
  if (message.has_expiration())
    SetField(table, "original-expiration")->set_text(message.expiration());
  return entry;
}

bool IsSameDeath(const Death& death, const pb::FieldValue& entry) {
  return TextIn(entry, "queue") == death.queue && TextIn(entry, "reason") == NameOf(death.reason);
}

int VerifiedEntriesOf(const pb::QueueMessage& message) {
  return static_cast<int>(
      std::min<int64_t>(message.verified_deaths(), HistoryOf(message).values_size()));
}

uint32_t VerifiedEntriesWith(const Death& death, const pb::QueueMessage& message) {
  const auto first = HistoryOf(message).values().begin();
  const auto differs = [&](const pb::FieldValue& entry) { return !IsSameDeath(death, entry); };
  return 1 +
         static_cast<uint32_t>(std::count_if(first, first + VerifiedEntriesOf(message), differs));
}

// The newest death comes first. A repeated one only counts up its earlier entry. A redrive reads
// the address in that entry, so an address that a client may have written is replaced.
pb::FieldArray HistoryWith(const Death& death, const pb::QueueMessage& message) {
  pb::FieldArray history;
  pb::FieldValue* const newest = history.add_values();
  *newest = NewDeathEntry(death, message);
  int verified_left = VerifiedEntriesOf(message);
  for (const pb::FieldValue& entry : HistoryOf(message).values()) {
    const bool verified = verified_left-- > 0;
    if (IsSameDeath(death, entry)) {
      const pb::FieldValue* const count = FindField(entry.table(), "count");
      const int64_t before = count == nullptr ? 1 : count->integer();
      const pb::FieldValue actual = std::exchange(*newest, entry);
      for (const std::string_view field : {"exchange", "routing-keys"})
        if (!verified)
          *SetField(newest->mutable_table(), field) = *FindField(actual.table(), field);
      SetField(newest->mutable_table(), "count")
          ->set_integer(std::clamp<int64_t>(before, 0, std::numeric_limits<int64_t>::max() - 1) +
                        1);
    } else if (history.values_size() < kMaxDeathEntries) {
      *history.add_values() = entry;
    }
  }
  return history;
}

void NameDeath(std::string_view prefix, const Death& death, pb::QueueMessage* message) {
  pb::FieldTable* const headers = message->mutable_headers();
  SetField(headers, StrCat(prefix, "exchange"))->set_text(message->exchange());
  SetField(headers, StrCat(prefix, "queue"))->set_text(std::string(death.queue));
  SetField(headers, StrCat(prefix, "reason"))->set_text(NameOf(death.reason));
}

}  // namespace

void RecordDeath(const Death& death, pb::QueueMessage* message) {
  pb::FieldArray history = HistoryWith(death, *message);
  message->set_verified_deaths(VerifiedEntriesWith(death, *message));
  pb::FieldTable* const headers = message->mutable_headers();
  *SetField(headers, "x-death")->mutable_array() = std::move(history);
  if (FindField(*headers, "x-first-death-queue") == nullptr)
    NameDeath("x-first-death-", death, message);
  NameDeath("x-last-death-", death, message);
  message->clear_expiration();
  message->set_exchange(std::string(death.exchange));
  if (!death.routing_key) return;
  message->set_routing_key(std::string(*death.routing_key));
  EraseField(headers, "CC");
}

bool IsDeadLetterCycle(const pb::QueueMessage& message, std::string_view target) {
  const pb::FieldArray& history = HistoryOf(message);
  for (int i = 0, verified = VerifiedEntriesOf(message); i < verified; ++i) {
    const pb::FieldValue& entry = history.values(i);
    if (TextIn(entry, "reason") == "rejected") return false;
    if (TextIn(entry, "queue") == target) return true;
  }
  return false;
}

bool HasDiedIn(const pb::QueueMessage& message, std::string_view queue) {
  const pb::FieldArray& history = HistoryOf(message);
  for (int i = 0; i < history.values_size(); ++i)
    if (TextIn(history.values(i), "queue") == queue) return true;
  return false;
}

std::optional<std::string> PrepareRedrive(pb::QueueMessage* message) {
  const pb::FieldArray& history = HistoryOf(*message);
  if (history.values().empty()) return std::nullopt;
  const pb::FieldValue& last = history.values(0);
  std::string queue(TextIn(last, "queue"));
  if (queue.empty()) return std::nullopt;
  message->set_exchange(std::string(TextIn(last, "exchange")));
  const pb::FieldValue* const keys = FindField(last.table(), "routing-keys");
  if (keys != nullptr && !keys->array().values().empty()) {
    const std::string& key = keys->array().values(0).text();
    if (key != message->routing_key()) message->clear_readdressed_by();
    message->set_routing_key(key);
  }
  pb::FieldTable* const headers = message->mutable_headers();
  EraseField(headers, "x-death");
  message->clear_verified_deaths();
  for (const char* const prefix : {"x-first-death-", "x-last-death-"})
    for (const char* const field : {"exchange", "queue", "reason"})
      EraseField(headers, StrCat(prefix, field));
  return queue;
}

}  // namespace varve::server::queues
