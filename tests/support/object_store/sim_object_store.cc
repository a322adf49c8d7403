#include "tests/support/object_store/sim_object_store.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"

namespace varve {
namespace {
constexpr std::string_view kSimUrl = "sim://bucket";
}  // namespace

class SimBucket::Connection final : public ObjectStore {
 public:
  Connection(SimBucket& bucket, Executor& executor) : bucket_(bucket), executor_(executor) {}
  ~Connection() override {
    for (const auto& [call, timer] : timers_) executor_.Cancel(timer);
  }

  void Put(std::string key, std::shared_ptr<ObjectSource> source, Executor& reply,
           Done done) override {
    Run(
        reply, std::move(done), [this, key, source] { return bucket_.Put(key, *source); },
        key.ends_with(".0") ? bucket_.faults_.archive_put_delay : 0);
  }
  void Get(std::string key, ObjectRange range, Executor& reply, GetDone done) override {
    Run(reply, std::move(done), [this, key, range] { return bucket_.Get(key, range); });
  }
  void List(ObjectQuery query, Executor& reply, ListDone done) override {
    Run(reply, std::move(done), [this, query] { return bucket_.List(query); });
  }
  void Delete(std::string key, Executor& reply, Done done) override {
    Run(reply, std::move(done), [this, key] { return bucket_.Delete(key); });
  }
  [[nodiscard]] std::string url() const override { return std::string(kSimUrl); }

 private:
  template <class Callback, class Call>
  void Run(Executor& reply, Callback done, Call call, Nanos added_delay = 0) {
    const Nanos half = bucket_.faults_.delay / 2;
    const MonoTime when =
        bucket_.clock_.Now() + added_delay + half +
        static_cast<Nanos>(bucket_.random_->Below(static_cast<uint64_t>(half) + 1));
    const uint64_t id = ++last_call_;
    timers_[id] = executor_.RunAt(when, [this, id, &reply, done = std::move(done), call]() mutable {
      timers_.erase(id);
      reply.Post([done = std::move(done), result = call()]() mutable { done(std::move(result)); });
    });
  }

  SimBucket& bucket_;
  Executor& executor_;
  uint64_t last_call_ = 0;
  std::map<uint64_t, TimerId> timers_;
};

std::unique_ptr<ObjectStore> SimBucket::Connect(Executor& executor) {
  return std::make_unique<Connection>(*this, executor);
}

std::map<std::string, std::string>& SimBucket::objects() {
  while (!late_.empty() && late_.begin()->first <= clock_.Now()) {
    auto change = late_.extract(late_.begin());
    Apply(std::move(change.mapped()), change.key());
  }
  return objects_;
}

std::map<std::string, std::string> SimBucket::Mount(std::map<std::string, std::string> other) {
  return std::exchange(objects(), std::move(other));
}

uint64_t SimBucket::bytes() {
  uint64_t sum = 0;
  for (const auto& [key, content] : objects()) sum += content.size();
  return sum;
}

absl::Status SimBucket::Admit() {
  objects();
  if (!faults_.down && (faults_.fail_one_in == 0 || !random_->OneIn(faults_.fail_one_in)))
    return absl::OkStatus();
  return StoreError(faults_.fault, "the simulated object store failed");
}

absl::Status SimBucket::Submit(Change change) {
  VARVE_RETURN_IF_ERROR(Admit());
  if (faults_.late_put_one_in == 0 || !random_->OneIn(faults_.late_put_one_in)) {
    Apply(std::move(change), clock_.Now());
    return absl::OkStatus();
  }
  const auto later = static_cast<Nanos>(random_->Below(static_cast<uint64_t>(faults_.late_by) + 1));
  late_.emplace(clock_.Now() + later, std::move(change));
  return StoreError(StoreFault::kUnreachable, "the simulated object store timed out");
}

void SimBucket::Apply(Change change, MonoTime when) {
  frozen_.erase(change.key);
  if (change.bytes.has_value()) {
    objects_[change.key] = std::move(*change.bytes);
    modified_[change.key] = clock_.Wall() - (clock_.Now() - when) / kMillisecond;
  } else {
    objects_.erase(change.key);
    modified_.erase(change.key);
  }
}

absl::Status SimBucket::Put(const std::string& key, ObjectSource& source) {
  VARVE_RETURN_IF_ERROR(CheckObjectPut(key, source));
  ++counts_.puts;
  if (faults_.capacity != UINT64_MAX && this->bytes() + source.size() > faults_.capacity)
    return StoreError(StoreFault::kFull, "the simulated object store is full");
  constexpr size_t kPiece = size_t{1} << 20;
  std::string bytes(source.size(), '\0');
  for (size_t at = 0; at < bytes.size(); at += kPiece)
    VARVE_RETURN_IF_ERROR(
        ReadObjectSource(source, at, std::min(kPiece, bytes.size() - at), bytes.data() + at));
  counts_.put_bytes += bytes.size();
  return Submit({key, std::move(bytes)});
}

absl::StatusOr<ObjectPart> SimBucket::Get(const std::string& key, ObjectRange range) {
  VARVE_RETURN_IF_ERROR(CheckObjectGet(key, range));
  ++counts_.gets;
  VARVE_RETURN_IF_ERROR(Admit());
  const auto found = objects_.find(key);
  if (found == objects_.end()) return MissingObject(kSimUrl, key);
  if (frozen_.contains(key) && !thawed_.contains(key))
    return StoreError(StoreFault::kFrozen, StrCat("object ", key, " is in an archive class"));
  const std::string_view whole = found->second;
  const std::string_view part =
      whole.substr(std::min<uint64_t>(range.position, whole.size()), range.length);
  counts_.get_bytes += part.size();
  return ObjectPart{SharedBytes::Copy(part), whole.size()};
}

absl::StatusOr<ObjectPage> SimBucket::List(const ObjectQuery& query) {
  VARVE_RETURN_IF_ERROR(CheckObjectQuery(query));
  ++counts_.lists;
  VARVE_RETURN_IF_ERROR(Admit());
  ObjectPage page;
  auto at = query.start_after < query.prefix ? objects_.lower_bound(query.prefix)
                                             : objects_.upper_bound(query.start_after);
  for (; at != objects_.end() && at->first.starts_with(query.prefix) && !page.more; ++at) {
    page.more = page.objects.size() == query.limit;
    if (!page.more)
      page.objects.push_back(
          {at->first, at->second.size(), modified_[at->first], frozen_.contains(at->first)});
  }
  return page;
}

absl::Status SimBucket::Delete(const std::string& key) {
  VARVE_RETURN_IF_ERROR(CheckObjectKey(key));
  ++counts_.deletes;
  return Submit({key, std::nullopt});
}

}  // namespace varve
