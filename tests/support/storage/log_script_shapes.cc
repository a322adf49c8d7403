// Writes of LogScript that meet each other: the same shapes again in the same places, and several
// at once.
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "common/log/meta_entry.h"
#include "storage/log/staged_log.h"
#include "tests/support/storage/log_script.h"

namespace varve::storage {

void LogScript::AppendShaped(int entries, size_t value_bytes) {
  LogImage after = image();
  LogWrite write;
  for (int i = 0; i < entries; ++i) {
    after.entries.push_back(DataEntry(group_, after.end(), after.hard_state.term, 1, value_bytes));
    write.entries.push_back(after.entries.back());
  }
  write.commit_index = after.commit_index;
  Send(std::move(write), std::move(after));
}

void LogScript::Rewrite(Index from, size_t value_bytes, int64_t later) {
  LogImage after = image();
  std::vector<EntryKind> kinds;
  for (; after.end().last_index >= from; after.entries.pop_back())
    kinds.push_back(after.entries.back().header.kind);
  std::reverse(kinds.begin(), kinds.end());
  LogWrite write;
  write.truncate_from = from;
  after.hard_state = {after.hard_state.term + 1, {}};
  write.hard_state = after.hard_state;
  after.ApplyTrims(false);
  for (const EntryKind kind : kinds) {
    LogEnd end = after.end();
    end.append_time = end.append_time + std::exchange(later, 0);
    const Term term = after.hard_state.term;
    after.entries.push_back(kind == EntryKind::kData
                                ? DataEntry(group_, end, term, 1, value_bytes)
                                : RollEntry(group_, end, term, after.epochs()));
    write.entries.push_back(after.entries.back());
  }
  write.commit_index = after.commit_index;
  Send(std::move(write), std::move(after));
}

void LogScript::Install(int entries, size_t value_bytes) {
  LogImage after = image();
  LogWrite term;
  term.hard_state = after.hard_state = {after.hard_state.term + 1, {}};
  Send(std::move(term), after);
  while (after.end().last_index > after.commit_index) after.entries.pop_back();
  for (int i = 0; i < entries; ++i)
    after.entries.push_back(DataEntry(group_, after.end(), after.hard_state.term, 1, value_bytes));
  after.commit_index = after.end().last_index;
  after.configurations.uncommitted.reset();

  std::unique_ptr<StagedLog> staged;
  const auto wait = [this](absl::FunctionRef<void(PartitionLog::Done)> begin) {
    auto answer = std::make_shared<std::optional<absl::Status>>();
    host_->OnShard([&] { begin([answer](absl::Status status) { *answer = std::move(status); }); });
    host_->scheduler.RunUntil([&] { return answer->has_value(); }, 10 * kSecond);
    return answer->has_value() && (*answer)->ok();
  };
  host_->OnShard([&] { staged = host_->log(group_).Stage(); });
  if (staged == nullptr ||
      !wait([&](PartitionLog::Done done) { staged->Append(after.entries, std::move(done)); }) ||
      !wait([&](PartitionLog::Done done) { staged->Finish(std::move(done)); })) {
    refused_ = true;
    return host_->OnShard([&] { staged.reset(); });
  }
  const InstalledLog as{after.start, after.configurations, Index{1}};
  host_->OnShard(
      [&] { host_->log(group_).Install(std::move(staged), as, Await(std::move(after))); });
}

void LogScript::LetGo(Nanos after) {
  holds_ = false;
  for (const HeldWrite& held : held_) {
    size_t bytes = 0;
    for (const Entry& entry : held.write.entries)
      if (!entry.header.zero_width()) bytes += entry.frame.size();
    const auto room = [&] { return host_->directory->TryReserveDirty(bytes, nullptr); };
    EXPECT_TRUE(bytes == 0 || host_->scheduler.RunUntil(room, 10 * kSecond));
  }
  auto write = [this, held = std::exchange(held_, {})]() mutable {
    for (HeldWrite& each : held)
      host_->log(group_).Write(std::move(each.write), std::move(each.done));
  };
  if (after == 0) return host_->OnShard(std::move(write));
  host_->shard->RunAt(host_->scheduler.clock().Now() + after, std::move(write));
}

bool LogScript::SomeImage(absl::FunctionRef<bool(const LogImage&)> explains) const {
  return std::any_of(images_.begin() + static_cast<ptrdiff_t>(acknowledged_), images_.end(),
                     [&](const LogImage& image) { return explains(image); });
}

}  // namespace varve::storage
