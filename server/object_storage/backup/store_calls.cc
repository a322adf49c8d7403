#include "server/object_storage/backup/store_calls.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/object_storage/archive/object_scan.h"

namespace varve::server {
namespace {

constexpr size_t kDeletionsAtOnce = 8;
constexpr size_t kManifestPieceBytes = size_t{8} << 20;

}  // namespace

AsyncOr<std::vector<std::string>> ListKeys(AsyncStore store, std::string prefix,
                                           std::string before) {
  std::vector<std::string> keys;
  const auto visit = [&keys](const ObjectInfo& object) { keys.push_back(object.key); };
  const ObjectScan scan{prefix, {prefix}, visit, std::move(before)};
  VARVE_CO_RETURN_IF_ERROR((co_await ScanObjects(store, scan)).status());
  co_return keys;
}

AsyncOr<std::vector<PointName>> ListPoints(AsyncStore store, DirectoryId generation) {
  VARVE_CO_ASSIGN_OR_RETURN(const auto keys,
                            co_await ListKeys(store, PointsPrefix(generation), ""));
  std::vector<PointName> points;
  for (const std::string& key : keys)
    if (const auto point = ParsePointKey(key)) points.push_back(*point);
  co_return points;
}

// Skips from the first key of one generation to that of the next.
AsyncOr<std::vector<DirectoryId>> ListGenerations(AsyncStore store) {
  std::vector<DirectoryId> found;
  ObjectQuery query{std::string(kBackupPrefix), "", 1};
  for (;;) {
    VARVE_CO_ASSIGN_OR_RETURN(const ObjectPage page, co_await store.List(query));
    if (page.objects.empty()) co_return found;
    query.start_after = page.objects.front().key;
    if (const auto generation = GenerationOfKey(query.start_after)) {
      if (found.empty() || found.back() != *generation) found.push_back(*generation);
      query.start_after = std::max(query.start_after, GenerationPrefix(*generation) + "z");
    }
  }
}

AsyncOr<Manifest> ReadManifest(AsyncStore store, PointName point) {
  VARVE_CO_ASSIGN_OR_RETURN(const SharedBytes bytes,
                            co_await ReadObject(store, PointKey(point), 0, std::nullopt));
  absl::StatusOr<Manifest> manifest = DecodeManifest(bytes.view());
  if (manifest.ok() && NameOf(*manifest) != point)
    manifest = MakeError(Reason::DATA_LOSS, "it is the manifest of another restore point");
  if (!manifest.ok()) co_return AboutObject(PointKey(point), manifest.status());
  co_return manifest;
}

AsyncOr<SharedBytes> ReadSlice(AsyncStore store, const DirectoryId& generation,
                               const stored::PackSlice& slice) {
  return ReadObject(store, PackKey(generation, slice), slice.position(), slice.bytes());
}

AsyncOr<SharedBytes> ReadObject(AsyncStore store, std::string key, uint64_t position,
                                std::optional<uint64_t> size) {
  std::string bytes;
  for (;;) {
    const uint64_t wanted =
        std::min<uint64_t>(size ? *size - bytes.size() : kManifestPieceBytes, kMaxObjectReadBytes);
    absl::StatusOr<ObjectPart> part = co_await store.Get(key, position + bytes.size(), wanted);
    if (!part.ok()) co_return AboutObject(key, part.status());
    if (!size) size = part->object_size;
    if (*size > kMaxManifestBytes)
      co_return ObjectError(ObjectState::kDamaged, key, "is too large");
    if (part->bytes.empty() || bytes.size() + part->bytes.size() > *size ||
        position + *size > part->object_size)
      co_return ObjectError(ObjectState::kDamaged, key, "is cut off");
    if (part->bytes.size() == *size) co_return std::move(part->bytes);
    bytes += part->bytes.view();
    if (bytes.size() == *size) co_return SharedBytes::Take(std::move(bytes));
  }
}

AsyncStatus DeleteKeys(AsyncStore store, std::vector<std::string> keys) {
  const auto delete_key = [&](size_t i) { return store.Delete(std::move(keys[i])); };
  co_return co_await ForEachIndex(keys.size(), kDeletionsAtOnce, delete_key);
}

AsyncStatus DeleteFolder(AsyncStore store, std::string prefix) {
  ObjectQuery query{.prefix = std::move(prefix), .long_page = true};
  for (;;) {
    VARVE_CO_ASSIGN_OR_RETURN(ObjectPage page, co_await store.List(query));
    std::vector<std::string> keys;
    keys.reserve(page.objects.size());
    for (ObjectInfo& object : page.objects) keys.push_back(std::move(object.key));
    if (!keys.empty()) query.start_after = keys.back();
    VARVE_CO_RETURN_IF_ERROR(co_await DeleteKeys(store, std::move(keys)));
    if (!page.more) co_return absl::OkStatus();
  }
}

absl::StatusOr<PointName> FindPoint(const std::vector<PointName>& points, WallTime time) {
  if (points.empty()) return MakeError(Reason::INVALID_REQUEST, "there is no restore point yet");
  // After a clock was set back, later points have earlier times. A point's time still names it.
  for (auto at = points.rbegin(); at != points.rend(); ++at)
    if (at->time == time) return *at;
  for (auto at = points.rbegin(); at != points.rend(); ++at)
    if (time == WallTime{} || at->time <= time) return *at;
  return MakeError(Reason::INVALID_REQUEST, "there is no restore point at or before ",
                   FormatPointTime(time), "; the oldest is ", FormatPointTime(points.front().time));
}

}  // namespace varve::server
