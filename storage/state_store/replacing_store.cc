#include "storage/state_store/replacing_store.h"

#include <mutex>
#include <shared_mutex>
#include <type_traits>
#include <utility>

#include "common/base/error.h"

namespace varve::storage {
namespace {

class ReplacingStore final : public StateStore {
 public:
  using Visit = absl::FunctionRef<bool(std::string_view, std::string_view)>;

  ReplacingStore(std::unique_ptr<StateStore> store, StoreReplacer replace)
      : store_(std::move(store)), replace_(std::move(replace)) {}

  absl::StatusOr<std::optional<Fold>> FindFold(GroupId group) override {
    VARVE_RETURN_IF_ERROR(ReplaceIfDamaged());
    return Use(std::nullopt, [&] {
      auto found = store_->FindFold(group);
      if (found.ok() && found->has_value()) (*found)->generation += base_;
      return found;
    });
  }
  absl::StatusOr<uint64_t> BeginFold(GroupId group) override {
    VARVE_RETURN_IF_ERROR(ReplaceIfDamaged());
    return Use(std::nullopt, [&] {
      auto generation = store_->BeginFold(group);
      if (generation.ok()) *generation += base_;
      return generation;
    });
  }
  absl::Status DropFold(GroupId group) override {
    return Use(std::nullopt, [&] { return store_->DropFold(group); });
  }
  absl::Status Apply(GroupId group, uint64_t generation, const StateBatch& batch,
                     FoldPosition position) override {
    return Use(generation,
               [&] { return store_->Apply(group, generation - base_, batch, position); });
  }
  absl::StatusOr<std::optional<std::string>> Get(GroupId group, uint64_t generation,
                                                 std::string_view key) override {
    return Use(generation, [&] { return store_->Get(group, generation - base_, key); });
  }
  absl::Status Scan(GroupId group, uint64_t generation, std::string_view prefix,
                    Visit visit) override {
    return Use(generation, [&] { return store_->Scan(group, generation - base_, prefix, visit); });
  }
  absl::Status ScanRange(GroupId group, uint64_t generation, std::string_view from,
                         std::string_view to, Visit visit) override {
    return Use(generation,
               [&] { return store_->ScanRange(group, generation - base_, from, to, visit); });
  }
  absl::Status Flush() override {
    return Use(std::nullopt, [&] { return store_->Flush(); });
  }

 private:
  static constexpr uint64_t kGenerationsPerStore = uint64_t{1} << 40;

  template <class Call>
  std::invoke_result_t<Call> Use(std::optional<uint64_t> generation, Call call) {
    const std::shared_lock lock(store_mutex_);
    VARVE_RETURN_IF_ERROR(damage());
    if (generation && *generation < base_)
      return MakeError(Reason::DATA_LOSS, "the state store was damaged, and is being rebuilt");
    auto result = call();
    if (!result.ok()) NoteFailure(result);
    return result;
  }
  template <class T>
  void NoteFailure(const absl::StatusOr<T>& result) {
    NoteFailure(result.status());
  }
  void NoteFailure(const absl::Status& status) {
    const std::lock_guard lock(damage_mutex_);
    if (ReasonOf(status) == Reason::DATA_LOSS) damage_.Update(status);
  }
  absl::Status damage() {
    const std::lock_guard lock(damage_mutex_);
    return damage_;
  }

  absl::Status ReplaceIfDamaged() {
    if (damage().ok()) return absl::OkStatus();
    const std::unique_lock exclusive(store_mutex_);
    if (damage().ok()) return absl::OkStatus();
    store_.reset();
    VARVE_ASSIGN_OR_RETURN(store_, replace_(damage()));
    base_ += kGenerationsPerStore;
    const std::lock_guard lock(damage_mutex_);
    damage_ = absl::OkStatus();
    return absl::OkStatus();
  }

  std::shared_mutex store_mutex_;      // exclusive while the store is replaced
  std::unique_ptr<StateStore> store_;  // null only with `damage_`
  uint64_t base_ = 0;                  // added to its generations, so that none is used twice
  StoreReplacer replace_;
  std::mutex damage_mutex_;
  absl::Status damage_;
};

}  // namespace

std::unique_ptr<StateStore> ReplaceWhenDamaged(std::unique_ptr<StateStore> store,
                                               StoreReplacer replace) {
  return std::make_unique<ReplacingStore>(std::move(store), std::move(replace));
}

}  // namespace varve::storage
