#include "server/process/backup_setup.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <future>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/api/backup_service.h"
#include "server/cluster/setting_changes.h"
#include "server/controller/formation.h"
#include "server/object_storage/backup/abandoned_backups.h"
#include "server/object_storage/backup/restore/cluster_restore.h"
#include "server/object_storage/backup/restore/restore_settings.h"
#include "server/object_storage/s3/open_object_store.h"
#include "server/process/admin_password_monitor.h"
#include "server/process/logging.h"
#include "server/process/time_slices.h"

namespace varve::server {
namespace {

constexpr Nanos kRestoreProgressInterval = 2 * kSecond;

absl::StatusOr<std::unique_ptr<ObjectStore>> OpenOtherStore(ObjectStoreSettings settings,
                                                            const std::string& url) {
  settings.url = url;
  // A claim in a bucket follows the same policy as the backup, but a directory has no encryption.
  if (!url.starts_with("s3://")) {
    settings.encryption = "default";
    settings.kms_key.clear();
  }
  return OpenObjectStore(settings);
}

absl::StatusOr<std::unique_ptr<ObjectStore>> OpenRestoreStore(const Config& config) {
  if (config.Text("restore.url").empty()) return std::unique_ptr<ObjectStore>();
  auto store = OpenOtherStore(ObjectStoreSettingsOf(config), config.Text("restore.url"));
  if (!store.ok())
    return AddContext(store.status(), "restore.url, which is read like object_store.url");
  return store;
}

absl::StatusOr<std::optional<int64_t>> ParseOffsetGap(const std::string& text) {
  if (text.empty()) return std::nullopt;
  if (absl::EqualsIgnoreCase(text, "random")) return kRandomOffsetGap;
  int64_t gap = 0;
  if (absl::SimpleAtoi(text, &gap) && gap >= 0 && gap <= kMaxRestoreOffsetGap) return gap;
  return MakeError(Reason::CONFIG_FILE_INVALID,
                   "restore.offset_gap must be \"random\" or a number from 0 to ",
                   kMaxRestoreOffsetGap);
}

std::optional<AnonymousRights> ConfiguredAnonymousRights(const Config& config) {
  if (config.Text("security.authentication") == "required") return AnonymousRights::kNone;
  if (config.IsDefault("security.anonymous_rights")) return std::nullopt;
  return config.Text("security.anonymous_rights") == "acls" ? AnonymousRights::kAcls
                                                            : AnonymousRights::kAll;
}

absl::StatusOr<RestoreOptions> RestoreOptionsOf(const Config& config) {
  for (const char* key :
       {"restore.point", "restore.generation", "restore.branch", "restore.without_topics"})
    if (config.Text("restore.url").empty() && !config.Text(key).empty())
      return MakeError(Reason::CONFIG_FILE_INVALID, key, " needs restore.url");
  RestoreOptions options;
  VARVE_ASSIGN_OR_RETURN(options.offset_gap, ParseOffsetGap(config.Text("restore.offset_gap")));
  options.check_space = config.Flag("restore.check_space");
  options.regrant = config.Flag("restore.regrant");
  options.anonymous_rights = ConfiguredAnonymousRights(config);
  const char* const option = config.Flag("restore.accept_loss") ? "restore.accept_loss"
                             : options.offset_gap > 0           ? "restore.offset_gap"
                             : options.regrant                  ? "restore.regrant"
                             : !options.check_space             ? "restore.check_space"
                                                                : nullptr;
  if (config.Text("restore.url").empty() && option != nullptr)
    return MakeError(Reason::CONFIG_FILE_INVALID, option, " needs restore.url");
  if (const std::string& text = config.Text("restore.point"); !text.empty()) {
    const std::optional<WallTime> time = ParsePointTime(text);
    if (!time)
      return MakeError(Reason::CONFIG_FILE_INVALID, "restore.point must be a time such as ",
                       "2026-03-01T12:00:00Z, as 'varve backup list' shows it");
    options.choice.time = *time;
  }
  if (const std::string& text = config.Text("restore.generation");
      !text.empty() && !DirectoryId::Parse(text, &options.choice.generation))
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "restore.generation must be an id as 'varve backup list' shows it");
  options.choice.branch = absl::AsciiStrToLower(config.Text("restore.branch"));
  for (const absl::string_view name : absl::StrSplit(config.Text("restore.without_topics"),
                                                     absl::ByAnyChar(", "), absl::SkipEmpty()))
    options.without_topics.emplace(name);
  VARVE_ASSIGN_OR_RETURN(const auto seeds, ParseSeeds(config.Text("bootstrap.nodes")));
  options.brokers = std::max<size_t>(seeds.size(), 1);
  return options;
}

void LogArchiveFailure(GroupId group, const absl::Status& why) {
  Log(ReasonOf(why) == Reason::DATA_LOSS ? LogLevel::kError : LogLevel::kWarn, "archive",
      "a read or an upload of remote segments failed",
      {{"group", group.value()}, {"because", MessageOf(why)}});
}

void LogRestoreBegin(const RestoreProgress& progress) {
  const PointName name = NameOf(progress.point);
  Log(LogLevel::kInfo, "restore", "restoring the cluster",
      {{"point", FormatPointTime(name.time)},
       {"generation", name.generation.ToString()},
       {"topics", progress.point.topics_size()},
       {"bytes", progress.total_bytes}});
  for (const stored::StalePartition& stale : progress.point.stale())
    Log(LogLevel::kWarn, "restore", "a partition lacks its latest records",
        {{"partition", stale.name()}, {"because", stale.cause()}});
}

void LogRestoreProgress(const RestoreProgress& progress, std::optional<MonoTime>* logged) {
  const MonoTime now = RealClock().Now();
  if (*logged && now - **logged < kRestoreProgressInterval) return;
  if (!std::exchange(*logged, now)) return LogRestoreBegin(progress);
  Log(LogLevel::kInfo, "restore", "progress",
      {{"percent", 100 * progress.bytes / std::max<uint64_t>(progress.total_bytes, 1)},
       {"bytes", progress.bytes},
       {"of", progress.total_bytes}});
}

// The usual advice for these reasons is about the data directory and about other brokers.
absl::Status ExplainRestoreError(const absl::Status& status) {
  if (ReasonOf(status) == Reason::DATA_LOSS)
    return MakeError(Reason::CONFIG_FILE_INVALID, "restore: ", MessageOf(status),
                     "; put the object back, choose another restore.point, or set "
                     "restore.accept_loss=true to restore the rest and log what is missing");
  absl::Status why =
      StoreFaultOf(status) == StoreFault::kNone ? status : FinalStoreError(status, "restore");
  std::string advice = ErrorDetail("advice", why);
  // Only the code of a bad configuration keeps a service manager from starting the broker again.
  if (ReasonOf(why) == Reason::INVALID_CONFIG)
    why = MakeErrorText(Reason::CONFIG_FILE_INVALID, MessageOf(why));
  if (ReasonOf(why) == Reason::STORE_UNAVAILABLE)
    advice += StrCat(advice.empty() ? "" : " ",
                     "Start the broker again when the store works; the restore then continues.");
  SetErrorDetail("advice", advice, &why);
  return why;
}

// The directory fills its reserve in the background, and the free space means little before that.
void AwaitReserve(const storage::DataDirectory& directory) {
  const MonoTime until = RealClock().Now() + 3 * kSecond;
  while (directory.space_stats().reserve < directory.space_stats().reserve_target &&
         RealClock().Now() < until)
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
}

void LogReports(RestoreOptions* options) {
  options->report_access = [](const std::string& decision) {
    Log(LogLevel::kWarn, "restore", "access has changed since the restore point",
        {{"decision", decision}});
  };
  options->report_wait = [](const std::string& what) {
    Log(LogLevel::kInfo, "restore", "waiting", {{"for", what}});
  };
  options->warn = [](const std::string& what, const absl::Status& why) {
    Log(LogLevel::kWarn, "restore", what, {{"because", MessageOf(why)}});
  };
}

absl::StatusOr<std::vector<DirectoryId>> AbandonedGenerationsOf(const Config& config) {
  std::vector<DirectoryId> ids;
  for (const absl::string_view text :
       absl::StrSplit(config.Text("bootstrap.abandon"), absl::ByAnyChar(", "), absl::SkipEmpty()))
    if (!DirectoryId::Parse(std::string(text), &ids.emplace_back()))
      return MakeError(Reason::CONFIG_FILE_INVALID,
                       "bootstrap.abandon must list generations as 'varve backup list' shows them");
  if (!ids.empty() && config.Text("object_store.url").empty())
    return MakeError(Reason::CONFIG_FILE_INVALID, "bootstrap.abandon needs object_store.url");
  return ids;
}

// Neither directory need exist yet. Those that do are compared by their inodes, as bind mounts
// need.
absl::Status CheckStoreIsOutsideDataDirectory(const Config& config) {
  const std::optional<std::string> root = StoreDirectoryOf(config);
  if (!root) return absl::OkStatus();
  std::error_code ignored;  // Opening the directory reports what is wrong with it.
  const auto resolve = [&ignored](const std::string& path) {
    return std::filesystem::weakly_canonical(std::filesystem::absolute(path, ignored), ignored) /
           "";
  };
  const std::filesystem::path data = resolve(config.Text("data_dir")).parent_path();
  for (auto at = resolve(*root); at.has_relative_path(); at = at.parent_path())
    if (at == data || std::filesystem::equivalent(at, data, ignored))
      return WithAdvice(
          MakeError(Reason::CONFIG_FILE_INVALID, "object_store.url is inside the data directory ",
                    data.string(), ", so the backup would be lost with the data"),
          "Move the store's files to another disk or to a bucket, and name that place.");
  return absl::OkStatus();
}

// Confined to `home`, like the stores that it repeats the calls of.
AsyncStatus AskStoreOfNewCluster(ObjectStore& own_store, ClusterOrigin origin, Nanos patience,
                                 Executor& home) {
  const SourceStore::Report report = [](const absl::Status& why) {
    Log(LogLevel::kWarn, "backup",
        "the data directory is empty, so the broker waits until the store shows whether it has a "
        "backup",
        {{"because", MessageOf(why)}});
  };
  SourceStore own(own_store, home, RealClock(), patience, report);
  std::optional<SourceStore> source;
  if (origin.source != nullptr)
    origin.source = &source.emplace(*origin.source, home, RealClock(), patience, report);
  const AsyncStore store(own, home);
  co_return co_await CheckNoBackupIsAbandoned(store, origin);
}

}  // namespace

std::optional<std::string> StoreDirectoryOf(const Config& config) {
  constexpr std::string_view kScheme = "file://";
  const std::string& url = config.Text("object_store.url");
  return url.starts_with(kScheme) ? std::optional(url.substr(kScheme.size())) : std::nullopt;
}

absl::Status CheckStoreOfNewCluster(const Config& config, ObjectStore* own_store,
                                    Executor& executor) {
  if (own_store == nullptr) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(const RestoreOptions restore, RestoreOptionsOf(config));
  VARVE_ASSIGN_OR_RETURN(const std::unique_ptr<ObjectStore> source, OpenRestoreStore(config));
  ClusterOrigin origin{source.get(), restore.choice};
  VARVE_ASSIGN_OR_RETURN(origin.abandoned, AbandonedGenerationsOf(config));
  AsyncScope scope;
  std::promise<absl::Status> outcome;
  const auto finish = [&](const absl::Status& status) {
    executor.Post([&, status] { std::promise(std::move(outcome)).set_value(status); });
  };
  std::future<absl::Status> result = outcome.get_future();
  executor.Post([&] {
    scope.Start(AskStoreOfNewCluster(*own_store, origin, restore.store_patience, executor), finish);
  });
  const absl::Status status = result.get();
  if (StoreFaultOf(status) == StoreFault::kNone) return ExplainRestoreError(status);
  absl::Status why = FinalStoreError(
      status, "the data directory is empty, and the store cannot show whether it has a backup");
  const std::string advice = ErrorDetail("advice", why);
  // Only the code of a bad configuration keeps a service manager from starting the broker again.
  if (ReasonOf(why) == Reason::INVALID_CONFIG)
    why = MakeErrorText(Reason::CONFIG_FILE_INVALID, MessageOf(why));
  return WithAdvice(why, StrCat(advice, advice.empty() ? "" : " ",
                                "To create the cluster without the store, set object_store.url "
                                "only after the first start."));
}

absl::Status CheckBackupSettings(const Config& config) {
  VARVE_RETURN_IF_ERROR(OpenBackupStore(config).status());
  VARVE_RETURN_IF_ERROR(CheckStoreIsOutsideDataDirectory(config));
  VARVE_RETURN_IF_ERROR(AbandonedGenerationsOf(config).status());
  VARVE_RETURN_IF_ERROR(OpenRestoreStore(config).status());
  for (const std::string& url : ItemsIn(config.Text("restore.sources")))
    VARVE_RETURN_IF_ERROR(AddContext(OpenOtherStore(ObjectStoreSettingsOf(config), url).status(),
                                     "restore.sources, which are read like object_store.url"));
  VARVE_ASSIGN_OR_RETURN(const RestoreOptions options, RestoreOptionsOf(config));
  if (config.Text("restore.url").empty() || options.offset_gap) return absl::OkStatus();
  // A restored cluster may still have restore.url. If the directory is unreadable, opening it says
  // so.
  const auto directory = storage::GlanceAtDirectory(RealFileSystem(), config.Text("data_dir"));
  return directory.ok() && directory->empty ? RestoreLacksOffsetGap() : absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<ObjectStore>> OpenBackupStore(const Config& config) {
  if (!config.Text("object_store.url").empty()) {
    const BackgroundThreads background;
    return OpenObjectStore(ObjectStoreSettingsOf(config));
  }
  for (const ClusterSettingRow& row : ClusterSettingRows())
    if (NeedsObjectStore(row.name) && !config.IsDefault(row.name))
      return MakeError(Reason::CONFIG_FILE_INVALID, row.name, " needs object_store.url");
  return std::unique_ptr<ObjectStore>();
}

// The URLs come from restore.sources and from the restore of this cluster, so there are few.
SourceOpener MakeSourceOpener(const Config& config) {
  struct Opened {
    std::mutex mutex;
    std::map<std::string, std::unique_ptr<ObjectStore>> stores;
  };
  return [opened = std::make_shared<Opened>(), settings = ObjectStoreSettingsOf(config)](
             const std::string& url) -> absl::StatusOr<ObjectStore*> {
    const std::lock_guard lock(opened->mutex);
    std::unique_ptr<ObjectStore>& store = opened->stores[url];
    if (store == nullptr) {
      VARVE_ASSIGN_OR_RETURN(store, OpenOtherStore(settings, url));
    }
    return store.get();
  };
}

BackupOptions BackupOptionsOf(ObjectStore* store, const MemoryPlan& memory) {
  const auto report = [](const std::string& failure) {
    if (failure.empty()) return Log(LogLevel::kInfo, "backup", "the backup works again");
    Log(LogLevel::kWarn, "backup", "the backup fails", {{"because", failure}});
  };
  // Four packs and four parts share half of the memory. A larger object would save few requests.
  const size_t object_bytes = std::min(memory.object_store / 16, BackupOptions().pack_bytes);
  return {.store = store,
          .pack_bytes = object_bytes,
          .part_bytes = object_bytes,
          .cache_bytes = memory.object_store / 2,
          .report = report,
          .report_archive = LogArchiveFailure};
}

absl::Status RestoreIfAsked(const Config& config, Broker& broker, ObjectStore* own_store,
                            FileSystem& files, const std::optional<Formed>& formed,
                            Formation* formation, Executor& executor) {
  VARVE_ASSIGN_OR_RETURN(RestoreOptions options, RestoreOptionsOf(config));
  VARVE_ASSIGN_OR_RETURN(const std::unique_ptr<ObjectStore> store, OpenRestoreStore(config));
  std::optional<MonoTime> logged;
  options.store = store.get();
  options.own_store = own_store;
  if (store != nullptr) options.admin_password = CurrentAdminPassword(config, files);
  LogReports(&options);
  if (store != nullptr) AwaitReserve(broker.directory());
  size_t losses = 0;
  if (config.Flag("restore.accept_loss"))
    options.accept_loss = [&losses](const std::string& loss) {
      ++losses;
      Log(LogLevel::kWarn, "restore", "accepted a loss", {{"loss", loss}});
    };
  options.report_placeholder = [&losses](const std::string& loss) {
    ++losses;
    Log(LogLevel::kWarn, "restore", "the restore point lacks records", {{"loss", loss}});
  };
  options.progress = [&logged](const RestoreProgress& now) { LogRestoreProgress(now, &logged); };
  auto restore = std::make_unique<ClusterRestore>(
      RestoreParts{files, config.Text("data_dir"), broker.directory(),
                   broker.partitions().clock_watch(), RealClock(), executor, formation},
      std::move(options));
  std::promise<absl::Status> outcome;
  const auto finish = [&](const absl::Status& status) {
    executor.Post([&, status] {
      if (status.ok() && restore->loaded())
        Log(losses == 0 ? LogLevel::kInfo : LogLevel::kWarn, "restore",
            "the restore point is loaded", {{"losses", losses}});
      restore.reset();
      std::promise<absl::Status>(std::move(outcome)).set_value(status);
    });
  };
  std::future<absl::Status> result = outcome.get_future();
  executor.Post([&] { restore->Run(formed ? &*formed : nullptr, finish); });
  return ExplainRestoreError(result.get());
}

}  // namespace varve::server
