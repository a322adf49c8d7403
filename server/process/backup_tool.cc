#include "server/process/backup_tool.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <future>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/text.h"
#include "server/cluster/internal_topics.h"
#include "server/object_storage/backup/audit/point_verifier.h"
#include "server/object_storage/backup/point_finder.h"
#include "server/object_storage/s3/open_object_store.h"
#include "server/process/point_queues.h"

namespace varve::server {
namespace backup_tool {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::chrono::milliseconds kProgressInterval{500};

void Print(std::ostream& out, const char* key, Json value) {
  out << Json{{key, std::move(value)}}.dump(-1, ' ', false, Json::error_handler_t::replace)
      << std::endl;
}

// Counts the bytes that are read, and refuses every change.
class ReadOnlyStore final : public ObjectStore {
 public:
  explicit ReadOnlyStore(std::unique_ptr<ObjectStore> store) : store_(std::move(store)) {}

  void Get(std::string key, ObjectRange range, Executor& reply, GetDone done) override {
    store_->Get(std::move(key), range, reply,
                [bytes = bytes_, done = std::move(done)](absl::StatusOr<ObjectPart> part) mutable {
                  if (part.ok()) *bytes += part->bytes.size();
                  done(std::move(part));
                });
  }
  void List(ObjectQuery query, Executor& reply, ListDone done) override {
    store_->List(std::move(query), reply, std::move(done));
  }
  void Put(std::string /*key*/, std::shared_ptr<ObjectSource> /*source*/, Executor& reply,
           Done done) override {
    Refuse(reply, std::move(done));
  }
  void Delete(std::string /*key*/, Executor& reply, Done done) override {
    Refuse(reply, std::move(done));
  }
  [[nodiscard]] std::string url() const override { return store_->url(); }
  [[nodiscard]] uint64_t bytes() const { return *bytes_; }

 private:
  static void Refuse(Executor& reply, Done done) {
    reply.Post([done = std::move(done)]() mutable {
      done(MakeError(Reason::INTERNAL, "this command only reads the store"));
    });
  }

  const std::shared_ptr<std::atomic<uint64_t>> bytes_ = std::make_shared<std::atomic<uint64_t>>(0);
  const std::unique_ptr<ObjectStore> store_;
};

// Only a verification shows that a point is complete.
Json PointJson(const PointName& point) {
  return {{"point", FormatPointTime(point.time)},
          {"time_ms", point.time.value()},
          {"state", point.complete ? "unchecked" : "partial"}};
}

Json SummaryJson(const Manifest& point, std::vector<std::string> lacking) {
  for (const stored::StalePartition& stale : point.stale())
    lacking.push_back(StrCat(stale.name(), ": ", stale.cause()));
  uint64_t partitions = 0;
  for (const stored::ManifestTopic& topic : point.topics()) partitions += topic.group_ids().size();
  Json json = PointJson(NameOf(point));
  if (!lacking.empty()) json["state"] = "partial";
  json["generation"] = NameOf(point).generation.ToString();
  json["partitions"] = partitions;
  json["bytes"] = ManifestBytes(point);
  json["stale_partitions"] = lacking;
  return json;
}

Json TopicsJson(const Manifest& point) {
  std::map<std::string, Json> by_name;
  for (const stored::ManifestTopic& topic : point.topics()) {
    if (IsInternalTopic(topic.name())) continue;
    uint64_t bytes = 0;
    uint64_t remote = 0;
    for (const uint64_t group : topic.group_ids()) {
      const stored::LogImage* image = FindImage(point, GroupId(group));
      bytes += image != nullptr ? HistoryBytes(*image) : 0;
      remote += image != nullptr ? image->cut().archive_bytes() : 0;
    }
    by_name[topic.name()] = {{"name", topic.name()},
                             {"partitions", topic.group_ids_size()},
                             {"bytes", bytes},
                             {"remote_bytes", remote}};
  }
  Json topics = Json::array();
  for (auto& [name, topic] : by_name) topics.push_back(std::move(topic));
  return topics;
}

// Its methods block, and the work runs on its executor.
class Tool {
 public:
  Tool(std::unique_ptr<ObjectStore> store, std::ostream& out)
      : out_(out), store_(std::move(store)) {}

  absl::StatusOr<Json> List(const DirectoryId& generation);
  absl::StatusOr<Manifest> ReadPoint(const DirectoryId& generation, WallTime time);
  absl::StatusOr<Json> Show(const Manifest& point);
  absl::StatusOr<Json> Verify(const Manifest& point);
  // An error if the store no longer lists the point.
  absl::Status CheckNotExpired(const PointName& point);

 private:
  // Waits for the coroutine that `start` returns. With a total, it reports the bytes that are read.
  template <class T, class Start>
  absl::StatusOr<T> Await(Start start, uint64_t total = 0) {
    const auto outcome = std::make_shared<std::promise<absl::StatusOr<T>>>();
    std::future<absl::StatusOr<T>> result = outcome->get_future();
    const uint64_t before = store_.bytes();
    // The second task keeps the caller waiting until the code that replied has returned.
    home_->Post([this, start, outcome] {
      scope_.Start(start(), [this, outcome](absl::StatusOr<T> value) {
        home_->Post(
            [outcome, got = std::move(value)]() mutable { outcome->set_value(std::move(got)); });
      });
    });
    do {
      if (total > 0)
        Print(out_, "progress",
              {{"bytes", std::min(store_.bytes() - before, total)}, {"total_bytes", total}});
    } while (result.wait_for(kProgressInterval) == std::future_status::timeout);
    return result.get();
  }

  std::ostream& out_;
  const std::unique_ptr<Executor> home_ = ThreadExecutor("backup");
  ReadOnlyStore store_;
  const AsyncStore calls_{store_, *home_};
  AsyncScope scope_;
};

absl::StatusOr<Json> Tool::List(const DirectoryId& generation) {
  const auto read_generations = [this] { return ReadGenerations(calls_, /*origins=*/false); };
  VARVE_ASSIGN_OR_RETURN(const auto generations, Await<std::vector<Generation>>(read_generations));
  Json listed = Json::array();
  for (const Generation& one : generations) {
    if (one.points.empty() || (!generation.empty() && one.id != generation)) continue;
    const auto read_branches = [&] { return ReadBranches(calls_, one.points, one.points); };
    VARVE_ASSIGN_OR_RETURN(const auto branches, Await<std::vector<Branch>>(read_branches));
    std::map<RoundId, Json> by_round;
    for (const Branch& branch : branches) {
      for (const PointName& point : branch.points) {
        Json& json = by_round.try_emplace(point.round, PointJson(point)).first->second;
        if (!json.contains("branches")) json["branches"] = Json::array();
        if (branches.size() > 1) json["branches"].push_back(branch.id);
      }
    }
    Json points = Json::array();
    for (auto at = by_round.rbegin(); at != by_round.rend(); ++at) points.push_back(at->second);
    listed.push_back({{"generation", one.id.ToString()}, {"points", std::move(points)}});
  }
  if (listed.empty() && !generation.empty())
    return WithAdvice(MakeError(Reason::INVALID_REQUEST, store_.url(),
                                " has no restore point of generation ", generation.ToString()),
                      "Leave --generation out to list all of them.");
  return Json{{"store_url", store_.url()}, {"generations", std::move(listed)}};
}

absl::StatusOr<Manifest> Tool::ReadPoint(const DirectoryId& generation, WallTime time) {
  const PointFinder finder(calls_, {generation, time},
                           {Reason::INVALID_REQUEST, "--", /*strict=*/false});
  VARVE_ASSIGN_OR_RETURN(const PointName point, Await<PointName>([&] { return finder.Run(); }));
  return Await<Manifest>([&] { return ReadManifest(calls_, point); });
}

// The topics come from the manifest, so they are shown even if the queues cannot be read.
absl::StatusOr<Json> Tool::Show(const Manifest& point) {
  PointQueues reader(calls_, point);
  const auto queues =
      Await<std::vector<QueueInPoint>>([&] { return reader.Run(); }, reader.bytes());
  if (!queues.ok() && !IsUnreadable(queues.status())) return queues.status();
  PointLosses losses;
  AddLossesOf(point, &losses);
  std::vector<std::string> lacking = DescribeLosses(losses);
  if (!queues.ok()) lacking.push_back(StrCat("the queues: ", MessageOf(queues.status())));
  Json json = SummaryJson(point, std::move(lacking));
  if (!queues.ok()) json["state"] = "damaged";
  json["topics"] = TopicsJson(point);
  json["queues"] = Json::array();
  for (const QueueInPoint& queue : queues.value_or(std::vector<QueueInPoint>()))
    json["queues"].push_back({{"virtual_host", queue.virtual_host},
                              {"name", queue.name},
                              {"messages", queue.messages},
                              {"bytes", queue.bytes}});
  return json;
}

absl::StatusOr<Json> Tool::Verify(const Manifest& point) {
  PointVerifier verifier(calls_, point);
  VARVE_ASSIGN_OR_RETURN(
      std::vector<std::string> losses,
      Await<std::vector<std::string>>([&] { return verifier.Run(); }, ManifestBytes(point)));
  Json json = SummaryJson(point, std::move(losses));
  const bool complete = json["stale_partitions"].empty();
  json["complete"] = complete;
  if (complete) json["state"] = "complete";
  return json;
}

// A running cluster deletes the manifest of an expired point before its other objects.
absl::Status Tool::CheckNotExpired(const PointName& point) {
  const auto points =
      Await<std::vector<PointName>>([&] { return ListPoints(calls_, point.generation); });
  if (!points.ok() || points->empty() || std::ranges::count(*points, point) > 0)
    return absl::OkStatus();
  return WithAdvice(MakeError(Reason::INVALID_REQUEST, "restore point ",
                              FormatPointTime(point.time), " has expired while it was read"),
                    "Choose a newer one with --point.");
}

absl::StatusOr<Json> Run(const std::vector<std::string>& arguments,
                         const absl::StatusOr<Config>& config, std::ostream& out) {
  int64_t time = 0;
  if (arguments.size() != 4 || !absl::SimpleAtoi(arguments[3], &time) ||
      (arguments[0] != "list" && arguments[0] != "show" && arguments[0] != "verify"))
    return MakeError(Reason::INVALID_REQUEST, "run 'varve backup list|show|verify --store URL'");
  DirectoryId generation;
  if (!arguments[2].empty() && !DirectoryId::Parse(arguments[2], &generation))
    return MakeError(Reason::INVALID_REQUEST, "--generation ", QuoteText(arguments[2]),
                     " is not an id as 'varve backup list' shows it");
  VARVE_RETURN_IF_ERROR(config.status());
  ObjectStoreSettings settings = ObjectStoreSettingsOf(*config);
  settings.url = arguments[1];
  settings.encryption = "default";
  settings.kms_key.clear();
  absl::StatusOr<std::unique_ptr<ObjectStore>> store = OpenObjectStore(settings);
  if (!store.ok())
    return AddContext(store.status(), "--store, which is read like object_store.url");
  Tool tool(*std::move(store), out);
  if (arguments[0] == "list") return tool.List(generation);
  VARVE_ASSIGN_OR_RETURN(const Manifest point, tool.ReadPoint(generation, WallTime(time)));
  absl::StatusOr<Json> result = arguments[0] == "show" ? tool.Show(point) : tool.Verify(point);
  if (result.ok() || IsUnreadable(result.status()))
    VARVE_RETURN_IF_ERROR(tool.CheckNotExpired(NameOf(point)));
  return result;
}

}  // namespace
}  // namespace backup_tool

int RunBackupTool(const std::vector<std::string>& arguments, const absl::StatusOr<Config>& config,
                  std::ostream& out) {
  const auto result = backup_tool::Run(arguments, config, out);
  if (result.ok()) {
    backup_tool::Print(out, "result", *result);
    return 0;
  }
  absl::Status why = result.status();
  if (StoreFaultOf(why) != StoreFault::kNone)
    why = FinalStoreError(why, "the store cannot be read");
  const ErrorInfo& info = InfoOf(ReasonOf(why));
  const std::string advice = ErrorDetail("advice", why);
  backup_tool::Print(out, "error",
                     {{"reason", std::string(info.name)},
                      {"message", std::string(MessageOf(why))},
                      {"advice", advice.empty() ? std::string(info.advice) : advice},
                      {"retryable", info.retryable}});
  return info.exit_code;
}

}  // namespace varve::server
