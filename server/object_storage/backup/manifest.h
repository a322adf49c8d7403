// The manifest of a restore point, and the images of logs in it. All functions are pure.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_MANIFEST_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_MANIFEST_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/bytes.h"
#include "common/log/entry.h"
#include "server/object_storage/backup/object_keys.h"
#include "varve/state/v1/backup.pb.h"

namespace varve::server {

namespace stored = varve::state::v1;
using Manifest = stored::RestorePointManifest;
using LogImages = std::map<GroupId, stored::LogImage>;

inline constexpr size_t kMaxManifestBytes = size_t{1} << 30;
inline constexpr size_t kMaxExtentBytes = size_t{64} << 20;

std::string EncodeManifest(const Manifest& manifest);
// Takes untrusted bytes. In the result, every image covers its log without a gap, and every
// partition has an image or is listed as stale. DATA_LOSS, NEWER_FORMAT.
absl::StatusOr<Manifest> DecodeManifest(std::string_view bytes);
PointName NameOf(const Manifest& manifest);

// Verifies the untrusted bytes of an extent, and returns entries that share them. DATA_LOSS.
absl::StatusOr<std::vector<Entry>> DecodeExtent(GroupId group, const stored::LogExtent& extent,
                                                const SharedBytes& bytes);

std::string PackKey(const DirectoryId& generation, const stored::PackSlice& slice);
// The keys of packs, and the least size that each must have.
using PackSizes = std::map<std::string, uint64_t>;
void AddPacksOf(const DirectoryId& generation, const stored::LogImage& image, PackSizes* packs);
PackSizes PacksOf(const Manifest& manifest);
uint64_t ImageBytes(const stored::LogImage& image);
// The same with the archived segments that the image names.
uint64_t HistoryBytes(const stored::LogImage& image);
uint64_t ManifestBytes(const Manifest& manifest);
// Null if there is none.
const stored::LogImage* FindImage(const Manifest& manifest, GroupId group);
// "orders/3" for each partition, and "the metadata".
std::map<GroupId, std::string> PartitionNames(const Manifest& manifest);

// What a leader must upload so that `previous`, which may be null, reaches the cut. Returns nullopt
// if it does already.
std::optional<stored::UploadTask> PlanUploadTask(const stored::LedCut& led,
                                                 const stored::LogImage* previous);
// Continues the image with what was uploaded, and drops the extents before the log start.
void ApplyUpload(const stored::UploadResult& result, stored::LogImage* image);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_MANIFEST_H_
