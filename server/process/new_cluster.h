// Whether an empty data directory may become a new cluster (docs/operations/running.md, "Start").
//
// A lost or unmounted volume looks like a first start, and settings outlive a volume. So where the
// settings speak of a cluster that may exist, the consent is the file DIR/new-cluster, which the
// first start removes and which is lost with the volume.
#ifndef VARVE_SERVER_PROCESS_NEW_CLUSTER_H_
#define VARVE_SERVER_PROCESS_NEW_CLUSTER_H_

#include <string>

#include "absl/status/statusor.h"
#include "common/env/file_system.h"
#include "server/config/config.h"

namespace varve::server {

// `varved new-cluster`. Returns a line that says what it did. It leaves a cluster's directory
// alone.
absl::StatusOr<std::string> AllowNewCluster(FileSystem& files, const std::string& data_dir);
// For a directory that is in its cluster.
absl::Status WithdrawNewCluster(FileSystem& files, const std::string& data_dir);

// For a broker that is about to create a cluster. The error says how to go on.
absl::Status CheckNewClusterIsMeant(const Config& config, FileSystem& files);
// Fails if data_dir is empty, and the image's directory `default_dir`, which it overrides, is not.
absl::Status CheckDefaultDirectoryIsUnused(const Config& config, FileSystem& files,
                                           const std::string& default_dir);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_NEW_CLUSTER_H_
