// StateStore on RocksDB.
//
// Keys: group id and generation, 8 bytes each, big-endian so that a fold is one range, then the
// user's key. Group 0 is no group; its range holds the store's own rows: generation 0 the format
// version, generation 1 one row per fold (key: group id; value: generation, index, term). A fold's
// row and its values change in one write batch of one column family, so no flush can part them.
#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/table.h>
#include <rocksdb/version.h>

#include <map>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "storage/state_store/state_store.h"
#include "storage/state_store/state_store_errors.h"
#include "storage/state_store/state_store_folds.h"
#include "storage/state_store/state_store_rocksdb_env.h"

namespace varve::storage {
namespace {

// What DB::Open fills in; the caller owns the database either way.
#if ROCKSDB_MAJOR >= 11
using OpenedDb = std::unique_ptr<rocksdb::DB>;
std::unique_ptr<rocksdb::DB> Owned(OpenedDb& db) { return std::move(db); }
#else
using OpenedDb = rocksdb::DB*;
std::unique_ptr<rocksdb::DB> Owned(OpenedDb db) { return std::unique_ptr<rocksdb::DB>(db); }
#endif

constexpr uint64_t kFormatVersion = 1;
constexpr uint64_t kFormatRange = 0;  // "generations" of group 0
constexpr uint64_t kFoldRange = 1;
constexpr size_t kPrefixBytes = 16;
constexpr size_t kFoldRowBytes = 24;
constexpr size_t kWriteBufferBytes = 4 * limits::kMiB;
// What a flush may take, and some more.
constexpr uint64_t kFlushRoom = 4 * kWriteBufferBytes;
constexpr int kStallPollMicroseconds = 1000;

std::string RangePrefix(GroupId group, uint64_t generation) {
  std::string out(kPrefixBytes, '\0');
  StoreBig<uint64_t>(out.data(), group.value());
  StoreBig<uint64_t>(out.data() + 8, generation);
  return out;
}

std::string ValueKey(GroupId group, uint64_t generation, std::string_view key) {
  return RangePrefix(group, generation).append(key);
}

std::string FoldRowKey(GroupId group) {
  std::string key = RangePrefix(GroupId{}, kFoldRange);
  key.resize(kPrefixBytes + 8);
  StoreBig<uint64_t>(key.data() + kPrefixBytes, group.value());
  return key;
}

std::string EncodeNumber(uint64_t v) {
  std::string out;
  ByteWriter(&out).Put<uint64_t>(v);
  return out;
}

std::string EncodeFoldRow(const StateStore::Fold& fold) {
  std::string out;
  ByteWriter writer(&out);
  writer.Put<uint64_t>(fold.generation);
  writer.Put<uint64_t>(fold.position.applied.value());
  writer.Put<uint64_t>(fold.position.term.value());
  return out;
}

// First key after all keys that begin with `prefix`; empty when there is none.
std::string PrefixEnd(std::string prefix) {
  while (!prefix.empty() && prefix.back() == '\xff') prefix.pop_back();
  if (!prefix.empty()) ++prefix.back();
  return prefix;
}

rocksdb::Slice ToSlice(std::string_view bytes) { return {bytes.data(), bytes.size()}; }
std::string_view ToView(const rocksdb::Slice& slice) { return {slice.data(), slice.size()}; }

// RocksDB would write a log of its own into the directory; what matters is in the statuses.
class NoInfoLog final : public rocksdb::Logger {
 public:
  NoInfoLog() : rocksdb::Logger(rocksdb::InfoLogLevel::FATAL_LEVEL) {}
  using rocksdb::Logger::Logv;
  void Logv(const char*, va_list) override {}
};

// RocksDB's texts name files and keys, which clients must not learn.
template <class... Pieces>
absl::Status StateStoreError(Reason reason, std::string_view path, const Pieces&... pieces) {
  return WithFact(MakeError(reason, "state store ", path, ": ", pieces...), Fact::kPublicText,
                  "the state store has failed; see 'varve doctor'");
}

absl::Status FromRocksDb(const rocksdb::Status& status, std::string_view path,
                         std::string_view what) {
  if (status.ok()) return absl::OkStatus();
  const std::string text = status.ToString();
  // A file that the manifest names and that is gone is damage, not a failing disk.
  if (status.IsCorruption() || status.IsPathNotFound() || status.IsNotSupported() ||
      status.IsInvalidArgument()) {
    return StateStoreError(
        Reason::DATA_LOSS, path, what, ": ", text,
        "; it is a cache: stop the broker and delete this directory to have it rebuilt");
  }
  if (status.IsNoSpace()) return StateStoreError(Reason::NO_SPACE, path, what, ": ", text);
  if (IsRocksDbShortage(status)) return StateStoreError(Reason::OVERLOADED, path, what, ": ", text);
  // check-allow(error-text): RocksDB has no code for a lock that is held
  if (text.find("lock ") != std::string::npos && status.IsIOError() && what == "open")
    return StateStoreError(Reason::DIRECTORY_IN_USE, path, what, ": ", text);
  return StateStoreError(Reason::DISK_FAILED, path, what, ": ", text);
}

// Small on purpose: folds are small, and a whole idle broker has to fit into 64 MiB.
rocksdb::Options StoreOptions() {
  rocksdb::Options options;
  options.create_if_missing = true;
  options.atomic_flush = true;
  // Nothing unasked for becomes durable at the end: a stop and a crash leave the same kind of
  // state.
  options.avoid_flush_during_shutdown = true;
  options.info_log = std::make_shared<NoInfoLog>();
  options.stats_dump_period_sec = 0;
  options.stats_persist_period_sec = 0;
  options.write_buffer_size = kWriteBufferBytes;
  options.arena_block_size = 64 * limits::kKiB;
  options.max_write_buffer_number = 2;
  options.max_background_jobs = 2;
  options.max_open_files = 64;
  // Space that is merely set aside would be missing on a full disk.
  options.allow_fallocate = false;
  options.max_file_opening_threads = 1;
  options.table_cache_numshardbits = 2;
  options.max_manifest_file_size = limits::kMiB;
  options.target_file_size_base = 8 * limits::kMiB;
  options.max_bytes_for_level_base = 32 * limits::kMiB;
  options.compression = rocksdb::kLZ4Compression;
  rocksdb::BlockBasedTableOptions table;
  table.format_version = 5;  // Debian 12's RocksDB reads no later one.
  table.block_cache = rocksdb::NewLRUCache(8 * limits::kMiB, 1);
  table.cache_index_and_filter_blocks = true;
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  return options;
}

rocksdb::Options LargeStoreOptions(size_t memory_bytes) {
  rocksdb::Options options = StoreOptions();
  options.write_buffer_size = memory_bytes / 4;
  options.target_file_size_base = 64 * limits::kMiB;
  options.max_bytes_for_level_base = 4 * options.write_buffer_size;
  options.level_compaction_dynamic_level_bytes = true;
  options.compression = rocksdb::kNoCompression;  // The values are mostly hashes.
  rocksdb::BlockBasedTableOptions table;
  table.format_version = 5;
  table.block_cache = rocksdb::NewLRUCache(memory_bytes / 2, 1);
  table.cache_index_and_filter_blocks = true;
  table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  return options;
}

class RocksDbStateStore final : public StateStore {
 public:
  RocksDbStateStore(std::string path, std::unique_ptr<rocksdb::DB> db,
                    std::unique_ptr<rocksdb::Env> env = nullptr)
      : path_(std::move(path)), env_(std::move(env)), db_(std::move(db)) {
    write_options_.disableWAL = true;
    write_options_.no_slowdown = true;
  }

  // Checks the format row and reads the rows of the folds. Before anything else, by one thread.
  absl::Status Load(bool read_only = false);

  absl::StatusOr<std::optional<Fold>> FindFold(GroupId group) override;
  absl::StatusOr<uint64_t> BeginFold(GroupId group) override;
  absl::Status DropFold(GroupId group) override;
  absl::Status Apply(GroupId group, uint64_t generation, const StateBatch& batch,
                     FoldPosition position) override;
  absl::StatusOr<std::optional<std::string>> Get(GroupId group, uint64_t generation,
                                                 std::string_view key) override;
  absl::Status Scan(GroupId group, uint64_t generation, std::string_view prefix,
                    absl::FunctionRef<bool(std::string_view, std::string_view)> visit) override;
  absl::Status ScanRange(
      GroupId group, uint64_t generation, std::string_view from, std::string_view to,
      absl::FunctionRef<bool(std::string_view, std::string_view)> visit) override {
    return ScanKeys(ValueKey(group, generation, from), ValueKey(group, generation, to), visit);
  }
  absl::Status Flush() override;
  [[nodiscard]] std::map<GroupId, Fold> folds() const {
    const absl::MutexLock lock(&mutex_);
    return folds_;
  }

 private:
  [[nodiscard]] absl::Status Mapped(const rocksdb::Status& status, std::string_view what) const {
    return FromRocksDb(status, path_, what);
  }
  // An empty `end` is no bound.
  absl::Status ScanKeys(const std::string& begin, const std::string& end,
                        absl::FunctionRef<bool(std::string_view, std::string_view)> visit);
  absl::Status RequireFreeSpace(uint64_t bytes) const;
  absl::Status Write(rocksdb::WriteBatch& batch, std::string_view what);
  absl::Status BeginStore(bool read_only);
  absl::Status LoadFolds();
  void DeleteFold(GroupId group, const Fold& fold, rocksdb::WriteBatch* batch);
  absl::Status ShrinkIfEmptied();

  const std::string path_;
  const std::unique_ptr<rocksdb::Env> env_;  // null: the default
  const std::unique_ptr<rocksdb::DB> db_;
  rocksdb::WriteOptions write_options_;
  // Held over a write, so that the check of a generation and the write are one step.
  mutable absl::Mutex mutex_;
  std::map<GroupId, Fold> folds_ ABSL_GUARDED_BY(mutex_);
  uint64_t last_generation_ ABSL_GUARDED_BY(mutex_) = 0;
  bool has_dropped_ ABSL_GUARDED_BY(mutex_) = false;  // a fold, since the last flush
};

absl::Status RocksDbStateStore::Load(bool read_only) {
  std::string version;
  const rocksdb::Status found =
      db_->Get(rocksdb::ReadOptions(), RangePrefix(GroupId{}, kFormatRange), &version);
  if (found.IsNotFound()) return BeginStore(read_only);
  VARVE_RETURN_IF_ERROR(Mapped(found, "read format"));
  ByteReader reader(version);
  const uint64_t number = reader.Get<uint64_t>();
  if (!reader.ok() || reader.remaining() != 0) {
    return StateStoreError(Reason::DATA_LOSS, path_, "its format row has ", version.size(),
                           " bytes instead of 8");
  }
  if (number > kFormatVersion) {
    return StateStoreError(Reason::NEWER_FORMAT, path_, "format ", number,
                           ", this varve reads up to ", kFormatVersion);
  }
  return LoadFolds();
}

// The first memtable begins with the format row: whatever of the store survives, the row does too.
absl::Status RocksDbStateStore::BeginStore(bool read_only) {
  const std::unique_ptr<rocksdb::Iterator> rows(db_->NewIterator(rocksdb::ReadOptions()));
  rows->SeekToFirst();
  VARVE_RETURN_IF_ERROR(Mapped(rows->status(), "read"));
  if (rows->Valid()) {
    return StateStoreError(Reason::DATA_LOSS, path_,
                           "the directory holds another program's database; choose another "
                           "directory");
  }
  if (read_only) return absl::OkStatus();
  rocksdb::WriteBatch batch;
  batch.Put(RangePrefix(GroupId{}, kFormatRange), EncodeNumber(kFormatVersion));
  return Write(batch, "write format");
}

absl::Status RocksDbStateStore::RequireFreeSpace(uint64_t bytes) const {
  uint64_t free = 0;
  if (db_->GetEnv()->GetFreeSpace(path_, &free).ok() && free < bytes)
    return StateStoreError(Reason::NO_SPACE, path_, free, " bytes are free, and it waits for ",
                           bytes);
  return absl::OkStatus();
}

// RocksDB stalls writes while a flush or a compaction is behind. If that work then fails for lack
// of space, a write that waits inside RocksDB 9 stays there until space is freed. So RocksDB must
// refuse a stalled write, and this function waits only while the stall can end by itself.
absl::Status RocksDbStateStore::Write(rocksdb::WriteBatch& batch, std::string_view what) {
  while (true) {
    const rocksdb::Status status = db_->Write(write_options_, &batch);
    if (!status.IsIncomplete()) return Mapped(status, what);
    // A compaction may rewrite every table. An EventListener could tell whether one has failed, but
    // with any listener, RocksDB can hang if it is closed while a flush fails.
    uint64_t table_bytes = 0;
    db_->GetIntProperty(rocksdb::DB::Properties::kLiveSstFilesSize, &table_bytes);
    VARVE_RETURN_IF_ERROR(RequireFreeSpace(kFlushRoom + table_bytes));
    db_->GetEnv()->SleepForMicroseconds(kStallPollMicroseconds);
  }
}

absl::Status RocksDbStateStore::LoadFolds() {
  const absl::MutexLock lock(&mutex_);
  const std::string prefix = RangePrefix(GroupId{}, kFoldRange);
  const std::unique_ptr<rocksdb::Iterator> rows(db_->NewIterator(rocksdb::ReadOptions()));
  for (rows->Seek(prefix); rows->Valid() && rows->key().starts_with(prefix); rows->Next()) {
    if (rows->key().size() != kPrefixBytes + 8 || rows->value().size() != kFoldRowBytes)
      return StateStoreError(Reason::DATA_LOSS, path_, "malformed state machine row");
    const GroupId group(LoadBig<uint64_t>(rows->key().data() + kPrefixBytes));
    ByteReader reader(ToView(rows->value()));
    Fold fold;
    fold.generation = reader.Get<uint64_t>();
    fold.position.applied = Index(reader.Get<uint64_t>());
    fold.position.term = Term(reader.Get<uint64_t>());
    if (group == GroupId{} || fold.generation == 0 || fold.generation + 1 == 0)
      return StateStoreError(Reason::DATA_LOSS, path_, "invalid row of group ", group);
    last_generation_ = std::max(last_generation_, fold.generation);
    folds_.emplace(group, fold);
  }
  return Mapped(rows->status(), "read folds");
}

absl::StatusOr<std::optional<StateStore::Fold>> RocksDbStateStore::FindFold(GroupId group) {
  const absl::MutexLock lock(&mutex_);
  const auto found = folds_.find(group);
  if (found == folds_.end()) return std::optional<Fold>();
  return std::optional<Fold>(found->second);
}

void RocksDbStateStore::DeleteFold(GroupId group, const Fold& fold, rocksdb::WriteBatch* batch) {
  batch->DeleteRange(RangePrefix(group, fold.generation), RangePrefix(group, fold.generation + 1));
  batch->Delete(FoldRowKey(group));
}

absl::StatusOr<uint64_t> RocksDbStateStore::BeginFold(GroupId group) {
  const absl::MutexLock lock(&mutex_);
  rocksdb::WriteBatch batch;
  if (const auto found = folds_.find(group); found != folds_.end())
    DeleteFold(group, found->second, &batch);
  const Fold fold{last_generation_ + 1, FoldPosition{}};
  batch.Put(FoldRowKey(group), EncodeFoldRow(fold));
  VARVE_RETURN_IF_ERROR(Write(batch, "begin fold"));
  last_generation_ = fold.generation;
  folds_.insert_or_assign(group, fold);
  return fold.generation;
}

absl::Status RocksDbStateStore::DropFold(GroupId group) {
  const absl::MutexLock lock(&mutex_);
  const auto found = folds_.find(group);
  if (found == folds_.end()) return absl::OkStatus();
  rocksdb::WriteBatch batch;
  DeleteFold(group, found->second, &batch);
  VARVE_RETURN_IF_ERROR(Write(batch, "drop fold"));
  folds_.erase(found);
  has_dropped_ = true;
  return absl::OkStatus();
}

absl::Status RocksDbStateStore::Apply(GroupId group, uint64_t generation, const StateBatch& batch,
                                      FoldPosition position) {
  const absl::MutexLock lock(&mutex_);
  const auto found = folds_.find(group);
  if (found == folds_.end() || found->second.generation != generation)
    return StaleGeneration(group, generation);
  if (position.applied < found->second.position.applied)
    return PositionWentBack(group, found->second.position, position);
  rocksdb::WriteBatch write;
  for (const StateBatch::Change& change : batch.changes()) {
    const std::string key = ValueKey(group, generation, change.key);
    if (change.value) {
      write.Put(key, *change.value);
    } else {
      write.Delete(key);
    }
  }
  const Fold fold{generation, position};
  write.Put(FoldRowKey(group), EncodeFoldRow(fold));
  VARVE_RETURN_IF_ERROR(Write(write, "apply"));
  found->second = fold;
  return absl::OkStatus();
}

absl::StatusOr<std::optional<std::string>> RocksDbStateStore::Get(GroupId group,
                                                                  uint64_t generation,
                                                                  std::string_view key) {
  std::string value;
  const rocksdb::Status status =
      db_->Get(rocksdb::ReadOptions(), ValueKey(group, generation, key), &value);
  if (status.IsNotFound()) return std::optional<std::string>();
  VARVE_RETURN_IF_ERROR(Mapped(status, "read"));
  return std::optional<std::string>(std::move(value));
}

absl::Status RocksDbStateStore::Scan(
    GroupId group, uint64_t generation, std::string_view prefix,
    absl::FunctionRef<bool(std::string_view, std::string_view)> visit) {
  const std::string begin = ValueKey(group, generation, prefix);
  return ScanKeys(begin, PrefixEnd(begin), visit);
}

absl::Status RocksDbStateStore::ScanKeys(
    const std::string& begin, const std::string& end,
    absl::FunctionRef<bool(std::string_view, std::string_view)> visit) {
  const rocksdb::Slice upper_bound = ToSlice(end);
  rocksdb::ReadOptions options;
  if (!end.empty()) options.iterate_upper_bound = &upper_bound;
  const std::unique_ptr<rocksdb::Iterator> rows(db_->NewIterator(options));
  for (rows->Seek(begin); rows->Valid(); rows->Next()) {
    const std::string_view key = ToView(rows->key()).substr(kPrefixBytes);
    if (!visit(key, ToView(rows->value()))) return absl::OkStatus();
  }
  return Mapped(rows->status(), "scan");
}

// On a full disk the folds go on in memory. A flush that fails would end that: RocksDB then takes
// no writes until it has noticed, some seconds late, that there is room again.
absl::Status RocksDbStateStore::Flush() {
  VARVE_RETURN_IF_ERROR(RequireFreeSpace(kFlushRoom));
  rocksdb::FlushOptions options;
  options.allow_write_stall = true;  // Otherwise it may wait for a compaction that lacks space.
  VARVE_RETURN_IF_ERROR(Mapped(db_->Flush(options), "flush"));
  return ShrinkIfEmptied();
}

// Only writes make RocksDB compact, so a store without folds would keep their files for good.
// While it has a fold, a compaction here would hold up that fold's writes.
absl::Status RocksDbStateStore::ShrinkIfEmptied() {
  {
    const absl::MutexLock lock(&mutex_);
    if (!std::exchange(has_dropped_, false) || !folds_.empty()) return absl::OkStatus();
  }
  rocksdb::CompactRangeOptions options;
  options.allow_write_stall = true;
  options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
  return Mapped(db_->CompactRange(options, nullptr, nullptr), "compact");
}

}  // namespace

absl::StatusOr<std::unique_ptr<StateStore>> OpenRocksDbStateStore(const std::string& path,
                                                                  ShortageWaiter* waiter,
                                                                  size_t memory_bytes) {
  rocksdb::Options options = memory_bytes == 0 ? StoreOptions() : LargeStoreOptions(memory_bytes);
  std::unique_ptr<rocksdb::Env> env = waiter == nullptr ? nullptr : NewWaitingRocksDbEnv(*waiter);
  if (env != nullptr) options.env = env.get();
  OpenedDb db = nullptr;
  const rocksdb::Status opened = rocksdb::DB::Open(options, path, &db);
  VARVE_RETURN_IF_ERROR(FromRocksDb(opened, path, "open"));
  std::unique_ptr<rocksdb::DB> owned = Owned(db);
  // Damage that a later compaction finds makes RocksDB refuse every write.
  VARVE_RETURN_IF_ERROR(FromRocksDb(owned->VerifyChecksum(), path, "verify"));
  auto store = std::make_unique<RocksDbStateStore>(path, std::move(owned), std::move(env));
  VARVE_RETURN_IF_ERROR(store->Load());
  return store;
}

absl::StatusOr<std::vector<InspectedFold>> InspectRocksDbFolds(const std::string& path) {
  rocksdb::Options options = StoreOptions();
  options.create_if_missing = false;
  // `varved recover` leaves an empty directory where folds were ahead of their logs.
  std::vector<std::string> files;
  VARVE_RETURN_IF_ERROR(FromRocksDb(options.env->GetChildren(path, &files), path, "list"));
  std::erase_if(files, [](const std::string& name) { return name == "." || name == ".."; });
  if (files.empty()) return std::vector<InspectedFold>();
  OpenedDb db = nullptr;
  const rocksdb::Status opened = rocksdb::DB::OpenForReadOnly(options, path, &db);
  VARVE_RETURN_IF_ERROR(FromRocksDb(opened, path, "open"));
  std::unique_ptr<rocksdb::DB> owned = Owned(db);
  VARVE_RETURN_IF_ERROR(FromRocksDb(owned->VerifyChecksum(), path, "verify"));
  RocksDbStateStore store(path, std::move(owned));
  VARVE_RETURN_IF_ERROR(store.Load(/*read_only=*/true));
  std::vector<InspectedFold> out;
  for (const auto& [group, fold] : store.folds()) {
    InspectedFold found{group, fold, 0, 0, 0};
    const auto count = [&found](std::string_view key, std::string_view value) {
      ++found.keys;
      found.bytes += key.size() + value.size();
      return true;
    };
    VARVE_RETURN_IF_ERROR(store.Scan(group, fold.generation, "", count));
    VARVE_ASSIGN_OR_RETURN(found.hash, store.HashFold(group, StateStore::Hashed::kContent));
    out.push_back(found);
  }
  return out;
}

}  // namespace varve::storage
