// CoordinatorListing: merges what a broker's coordinators list into one page, ordered by name.
#ifndef VARVE_SERVER_SERVICE_COORDINATOR_LISTING_H_
#define VARVE_SERVER_SERVICE_COORDINATOR_LISTING_H_

#include <algorithm>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/required_coordinators.h"
#include "server/cluster/topic_entry.h"
#include "server/partition/partition_host.h"
#include "server/service/pending_reply.h"

namespace varve::server {

// The first rows of one coordinator. Most come from disk, and those beyond the page are read again
// for the next one, so a coordinator gives only a part of a large page.
template <class Row>
struct ListedRows {
  // Returns false when it has no space for the row.
  bool Add(const std::string& name, Row row, size_t page_size) {
    constexpr size_t kMaxRows = 200;
    constexpr size_t kMaxNameBytes = 64 * limits::kKiB;
    cut = rows.size() >= std::min(page_size, kMaxRows) || name_bytes >= kMaxNameBytes;
    if (cut) return false;
    name_bytes += name.size();
    rows.emplace(name, std::move(row));
    return true;
  }

  std::map<std::string, Row> rows;
  size_t name_bytes = 0;
  bool cut = false;  // the coordinator has more
};

// Thread-safe. An error fails the page, except for NOT_LEADER from a coordinator that is not
// required.
template <class Page, class Row, std::vector<Row> Page::*kRows>
class CoordinatorListing {
 public:
  CoordinatorListing(PendingRef<Page> pending, size_t partitions, uint32_t page_size,
                     const RequiredCoordinators& required)
      : pending_(std::move(pending)),
        page_size_(page_size == 0 ? kMaxPageSize : std::min(page_size, kMaxPageSize)),
        required_(required),
        left_(partitions + 1),
        status_(required.CheckKnown(partitions)) {}

  // Calls `list(core, limit)` on each coordinator of `topic`, which may be null, and then answers.
  template <class CoordinatorKind, class List>
  static void Run(PartitionHost& host, const TopicRef& topic, PendingRef<Page> pending,
                  uint32_t page_size, const RequiredCoordinators& required, List list) {
    const size_t count = topic ? topic->partitions.size() : 0;
    auto self =
        std::make_shared<CoordinatorListing>(std::move(pending), count, page_size, required);
    host.requests().Post([self] { self->Merge(ListedRows<Row>{}); });
    for (size_t index = 0; index < count; ++index) {
      const GroupId at = topic->partitions[index].group;
      host.With(at, [&host, at, index, self, list](Partition*) {
        auto* coordinator = static_cast<CoordinatorKind*>(host.FindCoordinator(at));
        if (coordinator == nullptr) return self->AddAbsent(index);
        coordinator->template Ask<ListedRows<Row>>(
            0,
            [list, limit = self->page_size_](auto& core, const auto&) { return list(core, limit); },
            [self, index](absl::StatusOr<ListedRows<Row>> got) {
              self->Add(index, std::move(got));
            });
      });
    }
  }

 private:
  static constexpr uint32_t kMaxPageSize = 1'000;

  void Add(size_t partition, absl::StatusOr<ListedRows<Row>> part) {
    if (required_.Skips(partition)) return Merge(ListedRows<Row>{});
    if (ReasonOf(part.status()) == Reason::NOT_LEADER) return AddAbsent(partition);
    Merge(std::move(part));
  }
  // Add for a partition that this broker does not coordinate.
  void AddAbsent(size_t partition) {
    if (absl::Status needed = required_.CheckAbsent(partition); !needed.ok())
      return Merge(std::move(needed));
    Merge(ListedRows<Row>{});
  }

  void Merge(absl::StatusOr<ListedRows<Row>> part) {
    std::unique_lock lock(mutex_);
    if (part.ok()) {
      if (part->cut && (!complete_through_ || part->rows.rbegin()->first < *complete_through_))
        complete_through_ = part->rows.rbegin()->first;
      rows_.merge(part->rows);
    } else {
      status_.Update(part.status());
    }
    if (--left_ > 0) return;
    lock.unlock();
    if (!status_.ok()) return pending_->Answer(status_);
    pending_->Answer(TakePage());
  }

  Page TakePage() {
    Page page;
    for (auto& [name, row] : rows_) {
      (page.*kRows).push_back(std::move(row));
      const bool full = (page.*kRows).size() == page_size_ && rows_.size() > page_size_;
      if (!full && name != complete_through_) continue;
      page.next_page_token = name;
      break;
    }
    return page;
  }

  const PendingRef<Page> pending_;
  const size_t page_size_;
  const RequiredCoordinators required_;
  std::mutex mutex_;
  size_t left_;
  absl::Status status_;
  std::map<std::string, Row> rows_;
  std::optional<std::string> complete_through_;  // later names may be missing
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_COORDINATOR_LISTING_H_
