#include "server/object_storage/backup/repacker.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/backup/image_reader.h"
#include "server/object_storage/backup/lineage.h"
#include "server/object_storage/backup/store_calls.h"
#include "storage/data_directory.h"

namespace varve::server {
namespace {

// The point waits for the copies, so they get only a part of the time for uploads.
constexpr int kRepackTimeDivisor = 6;
constexpr Nanos kRepackRetry = 3600 * kSecond;
// The uploads of the same round and broker count from 0.
constexpr uint32_t kFirstRepackNumber = uint32_t{1} << 31;

std::set<GroupId> GroupsAtCut(const RoundResult& result) {
  std::set<GroupId> groups = {kMetadataGroup};
  for (const TopicRef& topic : result.topics)
    for (const PartitionPlacement& placement : topic->partitions) groups.insert(placement.group);
  return groups;
}

}  // namespace

AsyncStatus Repacker::Run(RoundId round, RoundId before, const RoundResult& result,
                          LogImages& images) {
  const MonoTime until = parts_.clock.Now() + parts_.options.upload_time / kRepackTimeDivisor;
  const std::set<GroupId> present = GroupsAtCut(result);
  const auto is_deleted = [&present](const auto& image) { return !present.contains(image.first); };
  if (std::erase_if(images, is_deleted) > 0) before = round;
  Uses uses = FindUses(before, result, images);
  VARVE_CO_RETURN_IF_ERROR(co_await LearnSizes(uses));
  stored::PackSlice first;
  first.set_term(round.term);
  first.set_round(round.number);
  first.set_node(parts_.directory.identity().node.value());
  first.set_number(kFirstRepackNumber);
  PackWriter packs(parts_, parts_.catalogue.generation(), first);
  std::vector<Use> copied;
  for (auto& of_pack : uses) {
    if (!IsDue(of_pack.first, of_pack.second)) continue;
    absl::StatusOr<SharedBytes> pack = co_await ReadPack(of_pack.first, of_pack.second);
    if (pack.ok()) {
      VARVE_CO_RETURN_IF_ERROR(co_await Copy(*std::move(pack), of_pack.second, packs));
      copied.insert(copied.end(), of_pack.second.begin(), of_pack.second.end());
    } else {
      retry_at_[of_pack.first] = parts_.clock.Now() + kRepackRetry;
    }
    if (parts_.clock.Now() >= until) break;
  }
  if (copied.empty()) co_return absl::OkStatus();
  VARVE_CO_RETURN_IF_ERROR(co_await packs.Finish());
  for (const Use& use : copied) {
    if (use.extent != nullptr && !use.extent->has_uploaded_in())
      *use.extent->mutable_uploaded_in() = StoredRound({use.slice->term(), use.slice->round()});
    *use.slice = use.copy;
  }
  co_return absl::OkStatus();
}

// The point does not take the image of a log with a gap from `images`.
Repacker::Uses Repacker::FindUses(RoundId before, const RoundResult& result,
                                  LogImages& images) const {
  const DirectoryId generation = parts_.catalogue.generation();
  Uses uses;
  const auto add = [&](const Use& use) {
    if (RoundId{use.slice->term(), use.slice->round()} < before)
      uses[PackKey(generation, *use.slice)].push_back(use);
  };
  for (auto& [group, image] : images) {
    if (result.gaps.contains(group)) continue;
    if (image.has_state()) add({group, &image, image.mutable_state()});
    for (stored::LogExtent& extent : *image.mutable_extents())
      add({group, &image, extent.mutable_slice(), &extent});
  }
  return uses;
}

// Packs sort by round, so the listing usually covers only those that have just become old.
AsyncStatus Repacker::LearnSizes(const Uses& uses) {
  const auto is_unused = [&uses](const auto& pack) { return !uses.contains(pack.first); };
  std::erase_if(sizes_, is_unused);
  std::erase_if(retry_at_, is_unused);
  PackSizes found;
  for (const auto& of_pack : uses)
    if (!sizes_.contains(of_pack.first)) found.emplace(of_pack.first, 0);
  if (found.empty()) co_return absl::OkStatus();
  ObjectQuery query{PacksPrefix(parts_.catalogue.generation()), found.begin()->first};
  query.start_after.pop_back();
  while (query.start_after < found.rbegin()->first) {
    VARVE_CO_ASSIGN_OR_RETURN(const ObjectPage page, co_await parts_.store().List(query));
    for (const ObjectInfo& object : page.objects)
      if (const auto at = found.find(object.key); at != found.end()) at->second = object.size;
    if (!page.more) break;
    query.start_after = page.objects.back().key;
  }
  sizes_.merge(found);
  co_return absl::OkStatus();
}

bool Repacker::IsDue(const std::string& key, const std::vector<Use>& uses) const {
  uint64_t used = 0;
  for (const Use& use : uses) used += use.slice->bytes();
  const auto retry = retry_at_.find(key);
  return used < sizes_.at(key) && (retry == retry_at_.end() || retry->second <= parts_.clock.Now());
}

// Damage must stay where the checks of the points find it, and must not move to a new key.
AsyncOr<SharedBytes> Repacker::ReadPack(std::string key, const std::vector<Use>& uses) {
  uint64_t needed = 0;
  for (const Use& use : uses) needed = std::max(needed, use.slice->position() + use.slice->bytes());
  VARVE_CO_ASSIGN_OR_RETURN(SharedBytes pack, co_await ReadObject(parts_.store(), key, 0, needed));
  for (const Use& use : uses) {
    const SharedBytes bytes = pack.Slice(use.slice->position(), use.slice->bytes());
    VARVE_CO_RETURN_IF_ERROR(use.extent != nullptr
                                 ? DecodeExtent(use.group, *use.extent, bytes).status()
                                 : DecodeImageState(*use.image, bytes.view(), nullptr));
  }
  co_return pack;
}

AsyncStatus Repacker::Copy(SharedBytes pack, std::vector<Use>& uses, PackWriter& packs) {
  for (Use& use : uses) {
    VARVE_CO_RETURN_IF_ERROR(co_await packs.BeginLog(use.group));
    use.copy = packs.Add(pack.view().substr(use.slice->position(), use.slice->bytes()));
    VARVE_CO_RETURN_IF_ERROR(co_await packs.AwaitRoom());
  }
  co_return absl::OkStatus();
}

}  // namespace varve::server
