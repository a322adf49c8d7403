// NamedCells: counters by name, of which only so many have a series of their own.
#ifndef VARVE_SERVER_API_NAMED_CELLS_H_
#define VARVE_SERVER_API_NAMED_CELLS_H_

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace varve::server {

// The name under which the others are shown.
inline constexpr char kOtherSeries[] = "_other";
// A longer name gets no series, because each of its samples would repeat it.
inline constexpr size_t kMaxSeriesNameBytes = 1024;

// Thread-safe; the cells are, too. A name that comes while `most` others have their own cells is
// counted in shared ones until it is forgotten: no count ever falls or moves to another series.
template <class Cells>
class NamedCells {
 public:
  using Row = std::pair<std::string, std::shared_ptr<Cells>>;
  explicit NamedCells(size_t most) : most_(most) {}

  // From now on, names for which `exists` is false are forgotten: before each listing, and now and
  // then when a name is added. It runs on any thread, and must not call this object.
  void KeepOnly(std::function<bool(const std::string&)> exists) {
    const std::lock_guard lock(mutex_);
    exists_ = std::move(exists);
  }
  // Made on first use; they live until the name is forgotten and nobody holds them.
  std::shared_ptr<Cells> Of(const std::string& name) {
    const std::lock_guard lock(mutex_);
    if (const auto at = own_.find(name); at != own_.end()) return at->second;
    if (other_names_.contains(name)) return other_;
    if (++added_ > (own_.size() + other_names_.size()) / kNamesPerAddition) ForgetMissing();
    if (own_.size() < most_ && CanHaveOwn(name))
      return own_.emplace(name, std::make_shared<Cells>()).first->second;
    other_names_.insert(name);
    if (!other_) other_ = std::make_shared<Cells>();
    return other_;
  }
  [[nodiscard]] static bool CanHaveOwn(const std::string& name) {
    return name != kOtherSeries && name.size() <= kMaxSeriesNameBytes;
  }
  [[nodiscard]] bool HasOwn(const std::string& name) const {
    const std::lock_guard lock(mutex_);
    return own_.contains(name);
  }
  // With cells of their own in order of name, then the shared ones, if anything is counted there.
  [[nodiscard]] std::vector<Row> Rows() const {
    const std::lock_guard lock(mutex_);
    ForgetMissing();
    std::vector<Row> rows(own_.begin(), own_.end());
    if (other_) rows.emplace_back(kOtherSeries, other_);
    return rows;
  }
  void Forget(const std::string& name) {
    const std::lock_guard lock(mutex_);
    own_.erase(name);
    other_names_.erase(name);
  }

 private:
  // Each added name pays for the check of so many others.
  static constexpr size_t kNamesPerAddition = 16;

  void ForgetMissing() const {
    added_ = 0;
    if (!exists_) return;
    std::erase_if(own_, [this](const auto& row) { return !exists_(row.first); });
    std::erase_if(other_names_, [this](const std::string& name) { return !exists_(name); });
  }

  const size_t most_;
  mutable std::mutex mutex_;  // guards the maps, not the cells
  std::function<bool(const std::string&)> exists_;
  mutable std::map<std::string, std::shared_ptr<Cells>> own_;
  mutable std::set<std::string> other_names_;
  mutable size_t added_ = 0;  // names since the last check
  std::shared_ptr<Cells> other_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_NAMED_CELLS_H_
