#include "client/cli/core/resume_point.h"

#include <vector>

#include "common/base/strings.h"

namespace varve::cli {
namespace {

// Ascending numbers, written as "3,5-9".
class ItemRanges {
 public:
  void Add(uint64_t first, uint64_t last) {
    if (first > last) return;
    if (ranges_.empty() || ranges_.back().second + 1 != first) ranges_.emplace_back(first, last);
    ranges_.back().second = last;
  }
  [[nodiscard]] bool empty() const { return ranges_.empty(); }

  [[nodiscard]] std::string List(size_t most = SIZE_MAX) const {
    std::string text;
    for (size_t i = 0; i < std::min(most, ranges_.size()); ++i) {
      const auto [first, last] = ranges_[i];
      text += StrCat(i == 0 ? "" : ",", first, first == last ? "" : StrCat("-", last));
    }
    if (ranges_.size() > most) text += StrCat(" and others up to ", ranges_.back().second);
    return text;
  }
  // Returns a clause of an error's message, or nothing if there are no numbers.
  [[nodiscard]] std::string Clause(const char* label, const std::string& unit) const {
    constexpr size_t kMostRangesInText = 100;
    if (empty()) return "";
    const bool one = ranges_.front().first == ranges_.back().second;
    return StrCat("; ", label, ": ", unit, one ? " " : "s ", List(kMostRangesInText));
  }

 private:
  std::vector<std::pair<uint64_t, uint64_t>> ranges_;
};

}  // namespace

Status ResumePoint::Explain(const Status& error) const {
  if (error.ok()) return error;
  const uint64_t resume_at =
      std::min(last_stored_ + 1, failed_.empty() ? UINT64_MAX : failed_.begin()->first);
  ItemRanges stored, maybe_stored;
  uint64_t next = resume_at;
  for (const auto& [item, maybe] : failed_) {
    stored.Add(next, std::min(item - 1, last_stored_));
    if (maybe) maybe_stored.Add(item, item);
    next = item + 1;
  }
  stored.Add(next, last_stored_);
  if (last_stored_ == 0 && maybe_stored.empty()) return error;
  StatusParts parts = error.parts();
  parts.message +=
      StrCat(" (resume at ", unit_, " ", resume_at, stored.Clause("already stored", unit_),
             maybe_stored.Clause("possibly stored", unit_), ")");
  if (!maybe_stored.empty()) parts.outcome = RequestOutcome::kUnknown;
  parts.details.emplace_back("resume_at", std::to_string(resume_at));
  parts.details.emplace_back("stored", stored.List());
  parts.details.emplace_back("maybe_stored", maybe_stored.List());
  return Status(std::move(parts));
}

}  // namespace varve::cli
