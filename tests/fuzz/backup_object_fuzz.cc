// Any bytes as a manifest, as the body of one with a correct checksum, as an extent and as a key.
#include <cstdint>
#include <string>

#include "common/base/check.h"
#include "server/object_storage/backup/audit/object_verifier.h"
#include "server/object_storage/backup/manifest.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace varve;          // NOLINT(google-build-using-namespace)
  using namespace varve::server;  // NOLINT(google-build-using-namespace)
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  Manifest body;
  const auto manifest = DecodeManifest(body.ParseFromString(bytes) ? EncodeManifest(body) : bytes);
  if (manifest.ok()) {
    VARVE_CHECK(FindImage(*manifest, kMetadataGroup) != nullptr);
    for (const stored::LogImage& image : manifest->logs()) {
      VARVE_CHECK(FindImage(*manifest, GroupId(image.cut().group_id())) == &image);
      VARVE_CHECK(image.extents().rbegin()->last_index() == image.cut().last_index());
    }
  }
  if (const auto first = DecodeEntryHeader(bytes); first.ok()) {
    stored::LogExtent extent;
    extent.set_first_index(first->first_index.value());
    extent.set_last_index(first->last_index.value() + size % 3);
    if (const auto entries = DecodeExtent(first->group, extent, SharedBytes::Copy(bytes));
        entries.ok())
      VARVE_CHECK(entries->back().header.last_index == Index(extent.last_index()));
  }
  if (VerifyPack(bytes).ok() && size > 0) VARVE_CHECK(!VerifyPack(bytes.substr(0, size - 1)).ok());
  if (const auto point = ParsePointKey(bytes)) VARVE_CHECK(PointKey(*point) == bytes);
  if (RoundOfPack(bytes)) VARVE_CHECK(GenerationOfKey(bytes).has_value());
  if (const auto time = ParsePointTime(bytes)) VARVE_CHECK(*time >= WallTime{});
  return 0;
}
