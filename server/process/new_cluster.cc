#include "server/process/new_cluster.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/env/file_error.h"
#include "server/controller/formation.h"
#include "storage/data_directory.h"

namespace varve::server {
namespace {

std::string ConsentPath(const std::string& data_dir) { return JoinPath(data_dir, "new-cluster"); }

absl::Status RefuseNewCluster(const std::string& data_dir, std::string_view cause,
                              std::string_view remedy) {
  absl::Status why = MakeError(Reason::CONFIG_FILE_INVALID, "the data directory ", data_dir,
                               " is empty, and ", cause);
  SetErrorDetail("advice",
                 StrCat(remedy, " To create a new cluster, run 'varved new-cluster --data_dir=",
                        data_dir, "' once, and start again."),
                 &why);
  return why;
}

// An installation runs as root, and the broker as the user who owns the directory's parent.
absl::Status CreateForOwnerOfParent(FileSystem& files, const std::string& path) {
  if (files.Stat(path).ok()) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(files.CreateDirectory(path));
  struct stat parent {};
  if (::geteuid() == 0 && (::stat(JoinPath(path, "..").c_str(), &parent) != 0 ||
                           ::lchown(path.c_str(), parent.st_uid, parent.st_gid) != 0))
    return FileError("change the owner of", path, errno);
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::string> AllowNewCluster(FileSystem& files, const std::string& data_dir) {
  VARVE_ASSIGN_OR_RETURN(const auto glance, storage::GlanceAtDirectory(files, data_dir));
  const auto groups = files.List(JoinPath(data_dir, "groups"));
  if (!glance.empty && groups.ok() && !groups->empty())
    return StrCat(data_dir, " holds a cluster already, and stays as it is");
  VARVE_RETURN_IF_ERROR(CreateForOwnerOfParent(files, data_dir));
  VARVE_RETURN_IF_ERROR(ReplaceFile(files, ConsentPath(data_dir), ""));
  return StrCat("the next start may create a new cluster in ", data_dir);
}

absl::Status WithdrawNewCluster(FileSystem& files, const std::string& data_dir) {
  const std::string path = ConsentPath(data_dir);
  if (!files.Stat(path).ok()) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(files.RemoveFile(path));
  return files.SyncDirectory(data_dir);
}

absl::Status CheckNewClusterIsMeant(const Config& config, FileSystem& files) {
  const std::string& data_dir = config.Text("data_dir");
  if (!config.Text("restore.url").empty() || files.Stat(ConsentPath(data_dir)).ok())
    return absl::OkStatus();
  if (!config.Text("cluster_id").empty())
    return RefuseNewCluster(
        data_dir, "cluster_id names a cluster that no other broker reports",
        "If the data is on a volume, mount it. If it is lost, remove cluster_id and restore it.");
  VARVE_ASSIGN_OR_RETURN(const auto seeds, ParseSeeds(config.Text("bootstrap.nodes")));
  const auto is_other = [self = config.Number("node_id")](const SeedNode& seed) {
    return seed.node.value() != self;
  };
  if (config.Text("peer.address").empty() || std::ranges::any_of(seeds, is_other))
    return absl::OkStatus();
  return RefuseNewCluster(data_dir,
                          "this broker has a peer.address, but bootstrap.nodes names no other "
                          "broker that it could ask for its cluster",
                          "If the data is on a volume, mount it. To join or rejoin a cluster, list "
                          "its brokers in bootstrap.nodes.");
}

absl::Status CheckDefaultDirectoryIsUnused(const Config& config, FileSystem& files,
                                           const std::string& default_dir) {
  const std::string& data_dir = config.Text("data_dir");
  const auto own = storage::GlanceAtDirectory(files, data_dir);
  const auto other = storage::GlanceAtDirectory(files, default_dir);
  if (!own.ok() || !own->empty || !other.ok() || other->empty ||
      files.Stat(ConsentPath(data_dir)).ok())
    return absl::OkStatus();
  return RefuseNewCluster(data_dir, StrCat("the default one, ", default_dir, ", holds a cluster"),
                          "To keep that cluster, remove data_dir from the settings, or move the "
                          "files.");
}

}  // namespace varve::server
