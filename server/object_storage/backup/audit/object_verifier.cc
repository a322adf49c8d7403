#include "server/object_storage/backup/audit/object_verifier.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/object_storage/backup/image_reader.h"

namespace varve::server {
namespace {

// The layout of a derived state (docs/internals/formats.md).
constexpr size_t kStateBytesBeforeCount = 64;
constexpr size_t kSectionBytesBeforeSize = 16;
constexpr size_t kStateTrailerBytes = 8;
constexpr size_t kMostManifestsPerPack = 8;

// The size of the state that the bytes begin with; 0 if they are too short for it.
size_t StateBytesAt(std::string_view bytes) {
  ByteReader in(bytes);
  in.GetBytes(kStateBytesBeforeCount);
  const auto sections = in.Get<uint32_t>();
  in.Get<uint32_t>();
  for (uint32_t i = 0; i < sections && in.ok(); ++i) {
    in.GetBytes(kSectionBytesBeforeSize);
    in.GetBytes(in.Get<uint64_t>());
  }
  in.GetBytes(kStateTrailerBytes);
  return in.ok() ? in.position() : 0;
}

// A sound pack under the wrong key passes VerifyPack, but not this check.
absl::Status CheckSlicesIn(const std::string& key, const SharedBytes& pack, const Manifest& point) {
  const DirectoryId generation = NameOf(point).generation;
  const auto within = [&](const stored::PackSlice& slice) {
    return slice.position() + slice.bytes() <= pack.size() && PackKey(generation, slice) == key;
  };
  for (const stored::LogImage& image : point.logs()) {
    const GroupId group(image.cut().group_id());
    for (const stored::LogExtent& extent : image.extents())
      if (const stored::PackSlice& slice = extent.slice(); within(slice))
        VARVE_RETURN_IF_ERROR(
            DecodeExtent(group, extent, pack.Slice(slice.position(), slice.bytes())).status());
    if (const stored::PackSlice& slice = image.state(); image.has_state() && within(slice))
      VARVE_RETURN_IF_ERROR(
          DecodeImageState(image, pack.view().substr(slice.position(), slice.bytes()), nullptr));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status VerifyPack(std::string_view bytes) {
  for (size_t at = 0; at < bytes.size();) {
    const std::string_view rest = bytes.substr(at);
    const absl::StatusOr<EntryHeader> header = DecodeEntryHeader(rest);
    if (header.ok() && header->frame_bytes() <= rest.size() &&
        VerifyEntryFrame(rest.substr(0, header->frame_bytes())).ok()) {
      at += header->frame_bytes();
      continue;
    }
    const size_t state_bytes = StateBytesAt(rest);
    if (state_bytes == 0 || !DecodeState(rest.substr(0, state_bytes), nullptr).ok())
      return MakeError(Reason::DATA_LOSS, "it is damaged behind byte ", at);
    at += state_bytes;
  }
  return absl::OkStatus();
}

void ObjectVerifier::Verify(const NeededObject& object, const std::vector<PointName>& points,
                            ObjectStore::Done done) {
  if (const std::optional<PointName> point = ParsePointKey(object.key))
    return calls_.ReadManifest(
        *point, [done = std::move(done)](const absl::StatusOr<Manifest>& manifest) mutable {
          done(manifest.status());
        });
  if (object.row) {
    const auto check = checks_.emplace(checks_.end(), store_, home_, object.place.generation,
                                       ArchiveCheck::Options{ArchiveCheck::Reads::kAll});
    // The rows of a page are objects of their own, so none of them is wanted here.
    check->AddRow(object.place.group, *object.row, {});
    return check->Run([this, check, done = std::move(done)](const absl::Status& status) mutable {
      checks_.erase(check);
      done(status);
    });
  }
  std::span<const PointName> users = PointsWithin(points, object.points);
  users = users.first(std::min(users.size(), kMostManifestsPerPack));
  VerifyPackOf(object, {users.rbegin(), users.rend()}, std::move(done));
}

// Later points only drop slices of a pack, so the oldest manifest names all that are needed. One
// that has expired or is damaged is no fault of the pack.
void ObjectVerifier::VerifyPackOf(NeededObject pack, std::vector<PointName> users,
                                  ObjectStore::Done done) {
  if (!users.empty() && !(NameOf(manifest_) == users.back())) {
    const PointName user = users.back();
    users.pop_back();
    return calls_.ReadManifest(user,
                               [this, pack = std::move(pack), users = std::move(users),
                                done = std::move(done)](absl::StatusOr<Manifest> read) mutable {
                                 if (!read.ok() && !BarsRestore(read.status()))
                                   return done(read.status());
                                 if (read.ok()) {
                                   manifest_ = *std::move(read);
                                   users.clear();
                                 }
                                 VerifyPackOf(std::move(pack), std::move(users), std::move(done));
                               });
  }
  auto check = [this, key = pack.key,
                done = std::move(done)](const absl::StatusOr<SharedBytes>& bytes) mutable {
    if (!bytes.ok()) return done(bytes.status());
    absl::Status status = VerifyPack(bytes->view());
    if (status.ok()) status = CheckSlicesIn(key, *bytes, manifest_);
    done(status.ok()
             ? status
             : ObjectError(ObjectState::kDamaged, key, StrCat("is damaged: ", MessageOf(status))));
  };
  calls_.ReadPrefix(pack.key, pack.bytes, std::move(check));
}

}  // namespace varve::server
