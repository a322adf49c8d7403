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

absl::Status WithAdvice(absl::Status why, std::string_view advice) {
  SetErrorDetail("advice", advice, &why);
  return why;
}

struct StoreCalls::Reading {
  std::string key;
  uint64_t position = 0;
  uint64_t left = 0;
  bool whole = false;  // `left` is not known before the first answer
  Reply<SharedBytes> reply;
  std::string bytes = {};
};

struct StoreCalls::Deletion {
  std::vector<std::string> keys;
  ObjectStore::Done done;
  size_t next = 0;
  size_t running = 0;
  absl::Status status;
};

void StoreCalls::ListKeys(const std::string& prefix, std::string before,
                          Reply<std::vector<std::string>> reply) {
  const auto keys = std::make_shared<std::vector<std::string>>();
  const auto visit = [keys](const ObjectInfo& object) { keys->push_back(object.key); };
  ScanObjects(store_, home_, lifetime_, {prefix, {prefix}, visit, std::move(before)},
              [keys, reply = std::move(reply)](const absl::StatusOr<int>& scanned) mutable {
                scanned.ok() ? reply(std::move(*keys)) : reply(scanned.status());
              });
}

void StoreCalls::ListPoints(const DirectoryId& generation, Reply<std::vector<PointName>> reply) {
  ListKeys(
      PointsPrefix(generation), "",
      [reply = std::move(reply)](const absl::StatusOr<std::vector<std::string>>& keys) mutable {
        if (!keys.ok()) return reply(keys.status());
        std::vector<PointName> points;
        for (const std::string& key : *keys)
          if (const auto point = ParsePointKey(key)) points.push_back(*point);
        reply(std::move(points));
      });
}

void StoreCalls::ListGenerations(Reply<std::vector<DirectoryId>> reply) {
  ListGenerationsFrom("", {}, std::move(reply));
}

// Skips from the first key of one generation to that of the next.
void StoreCalls::ListGenerationsFrom(std::string after, std::vector<DirectoryId> found,
                                     Reply<std::vector<DirectoryId>> reply) {
  auto take = [this, found = std::move(found),
               reply = std::move(reply)](absl::StatusOr<ObjectPage> page) mutable {
    if (!page.ok()) return reply(page.status());
    if (page->objects.empty()) return reply(std::move(found));
    std::string next = page->objects.front().key;
    if (const auto generation = GenerationOfKey(next)) {
      if (found.empty() || found.back() != *generation) found.push_back(*generation);
      next = std::max(next, GenerationPrefix(*generation) + "z");
    }
    ListGenerationsFrom(std::move(next), std::move(found), std::move(reply));
  };
  store_.List({std::string(kBackupPrefix), std::move(after), 1}, home_,
              lifetime_.Guard(std::move(take)));
}

void StoreCalls::ReadManifest(const PointName& point, Reply<Manifest> reply) {
  auto decode = [point,
                 reply = std::move(reply)](const absl::StatusOr<SharedBytes>& bytes) mutable {
    if (!bytes.ok()) return reply(bytes.status());
    absl::StatusOr<Manifest> manifest = DecodeManifest(bytes->view());
    if (manifest.ok() && NameOf(*manifest) != point)
      manifest = MakeError(Reason::DATA_LOSS, "it is the manifest of another restore point");
    if (!manifest.ok()) return reply(AboutObject(PointKey(point), manifest.status()));
    reply(std::move(manifest));
  };
  ReadOn(std::make_unique<Reading>(
      Reading{PointKey(point), 0, kManifestPieceBytes, /*whole=*/true, std::move(decode)}));
}

void StoreCalls::ReadSlice(const DirectoryId& generation, const stored::PackSlice& slice,
                           Reply<SharedBytes> reply) {
  ReadOn(std::make_unique<Reading>(Reading{PackKey(generation, slice), slice.position(),
                                           slice.bytes(), /*whole=*/false, std::move(reply)}));
}

void StoreCalls::ReadPrefix(std::string key, uint64_t bytes, Reply<SharedBytes> reply) {
  ReadOn(std::make_unique<Reading>(
      Reading{std::move(key), 0, bytes, /*whole=*/false, std::move(reply)}));
}

void StoreCalls::ReadOn(std::unique_ptr<Reading> reading) {
  const ObjectRange range{reading->position,
                          std::min<uint64_t>(reading->left, kMaxObjectReadBytes)};
  std::string key = reading->key;
  auto take = [this, reading = std::move(reading)](absl::StatusOr<ObjectPart> part) mutable {
    const auto refuse = [&](std::string_view why) {
      reading->reply(ObjectError(ObjectState::kDamaged, reading->key, why));
    };
    if (!part.ok()) return reading->reply(AboutObject(reading->key, part.status()));
    if (std::exchange(reading->whole, false)) reading->left = part->object_size;
    if (reading->left > kMaxManifestBytes) return refuse("is too large");
    if (part->bytes.empty() || part->bytes.size() > reading->left ||
        reading->position + reading->left > part->object_size)
      return refuse("is cut off");
    reading->position += part->bytes.size();
    reading->left -= part->bytes.size();
    if (reading->left == 0 && reading->bytes.empty()) return reading->reply(std::move(part->bytes));
    reading->bytes += part->bytes.view();
    if (reading->left > 0) return ReadOn(std::move(reading));
    reading->reply(SharedBytes::Take(std::move(reading->bytes)));
  };
  store_.Get(std::move(key), range, home_, lifetime_.Guard(std::move(take)));
}

void StoreCalls::DeleteKeys(std::vector<std::string> keys, ObjectStore::Done done) {
  auto deletion = std::make_shared<Deletion>();
  deletion->keys = std::move(keys);
  deletion->done = std::move(done);
  home_.Post(lifetime_.Guard([this, deletion] { DeleteOn(deletion); }));
}

void StoreCalls::DeleteFolders(std::vector<ObjectQuery> folders, ObjectStore::Done done) {
  if (folders.empty()) return done(absl::OkStatus());
  ObjectQuery query = folders.front();
  query.long_page = true;
  auto take = [this, folders = std::move(folders),
               done = std::move(done)](absl::StatusOr<ObjectPage> page) mutable {
    if (!page.ok()) return done(page.status());
    std::vector<std::string> keys;
    for (ObjectInfo& object : page->objects) keys.push_back(std::move(object.key));
    if (!keys.empty()) folders.front().start_after = keys.back();
    if (!page->more) folders.erase(folders.begin());
    DeleteKeys(std::move(keys), [this, left = std::move(folders),
                                 next = std::move(done)](const absl::Status& status) mutable {
      status.ok() ? DeleteFolders(std::move(left), std::move(next)) : next(status);
    });
  };
  store_.List(std::move(query), home_, lifetime_.Guard(std::move(take)));
}

void StoreCalls::DeleteOn(const std::shared_ptr<Deletion>& deletion) {
  while (deletion->status.ok() && deletion->next < deletion->keys.size() &&
         deletion->running < kDeletionsAtOnce) {
    ++deletion->running;
    store_.Delete(std::move(deletion->keys[deletion->next++]), home_,
                  lifetime_.Guard([this, deletion](const absl::Status& status) {
                    --deletion->running;
                    deletion->status.Update(status);
                    DeleteOn(deletion);
                  }));
  }
  if (deletion->running == 0) deletion->done(deletion->status);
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
