#include "server/queues/core/deduplication_window.h"

#include <algorithm>

#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {
namespace {

constexpr size_t kExpiredPerRead = 4'096;
// Expired ids wait this long, so that one step deletes many of them.
constexpr int64_t kSweepDelayMs = 1'000;

uint64_t StoredBytesOfId(std::string_view id) { return 2 * (id.size() + Step::kRecordBytes); }

}  // namespace

std::string DeduplicationWindow::SeenKey(std::string_view id) const {
  return BacklogKey(queue_, BacklogKind::kSeen).append(id);
}

std::string DeduplicationWindow::ExpiryKey(int64_t expiry_ms, std::string_view id) const {
  return WithNumber(BacklogKey(queue_, BacklogKind::kSeenExpiry), static_cast<uint64_t>(expiry_ms))
      .append(id);
}

void DeduplicationWindow::PlanLookup(const std::string& id, std::vector<StoreRead>* reads) {
  reads->push_back({SeenKey(id), "", 1, [this, id](const std::vector<Row>& rows) {
                      known_[id] =
                          rows.empty() ? 0 : static_cast<int64_t>(NumberAt(rows[0].value, 0));
                      return absl::OkStatus();
                    }});
}

bool DeduplicationWindow::Contains(const std::string& id) const {
  const auto found = known_.find(id);
  return found != known_.end() && found->second > step_.clock_ms();
}

void DeduplicationWindow::Add(const std::string& id, int64_t expiry_ms) {
  if (const int64_t before = known_[id]; before != 0) Delete(before, id);
  known_[id] = expiry_ms;
  progress_.set_next_expiry_ms(
      stored_bytes() == 0 ? expiry_ms : std::min(progress_.next_expiry_ms(), expiry_ms));
  progress_.set_stored_bytes(stored_bytes() + StoredBytesOfId(id));
  step_.Put(SeenKey(id), WithNumber("", static_cast<uint64_t>(expiry_ms)));
  step_.Put(ExpiryKey(expiry_ms, id), std::string());
}

void DeduplicationWindow::Delete(int64_t expiry_ms, const std::string& id) {
  step_.Delete(SeenKey(id));
  step_.Delete(ExpiryKey(expiry_ms, id));
  progress_.set_stored_bytes(stored_bytes() - StoredBytesOfId(id));
  if (const auto known = known_.find(id); known != known_.end()) known->second = 0;
  expired_.erase({expiry_ms, id});
}

void DeduplicationWindow::Sweep() {
  while (!expired_.empty() && step_.has_room()) {
    const auto [expiry_ms, id] = *expired_.begin();
    Delete(expiry_ms, id);
  }
}

int64_t DeduplicationWindow::next_sweep_ms() const {
  return stored_bytes() == 0 ? kNever : progress_.next_expiry_ms() + kSweepDelayMs;
}

bool DeduplicationWindow::wants_read() const {
  return expired_.empty() && next_sweep_ms() <= step_.clock_ms();
}

void DeduplicationWindow::PlanReads(std::vector<StoreRead>* reads) {
  if (!wants_read()) return;
  reads->push_back(
      {ExpiryKey(progress_.next_expiry_ms(), ""), ExpiryKey(kNever, ""), kExpiredPerRead,
       [this](const std::vector<Row>& rows) {
         if (rows.empty()) return BadRecord(ExpiryKey(progress_.next_expiry_ms(), ""));
         for (const Row& row : rows) {
           const auto expiry = static_cast<int64_t>(NumberAt(row.key, kBacklogPrefixBytes));
           progress_.set_next_expiry_ms(expiry);
           if (expiry > step_.clock_ms()) break;
           expired_.emplace(expiry, row.key.substr(kBacklogPrefixBytes + kKeyNumberBytes));
         }
         return absl::OkStatus();
       }});
}

void DeduplicationWindow::Save(pb::QueueDeduplicationProgress* progress) const {
  *progress = progress_;
  if (!expired_.empty())
    progress->set_next_expiry_ms(std::min(progress_.next_expiry_ms(), expired_.begin()->first));
}

}  // namespace varve::server::queues
