#include "server/object_storage/backup/pack_writer.h"

#include <algorithm>
#include <utility>

#include "server/cluster/internal_topics.h"

namespace varve::server {
namespace {

// A pack is sent after the read that fills it.
constexpr size_t kPackOvershootBytes = size_t{1} << 20;
// The first reservation, which holds a whole round of a light load.
constexpr size_t kSmallPackBytes = size_t{1} << 20;

}  // namespace

bool IsLogOfQueues(GroupId group) {
  return group >= kFirstQueuesPartition && group < kFirstQueuesPartition + kQueuesPartitions;
}

PackWriter::PackWriter(const BackupParts& parts, DirectoryId generation, stored::PackSlice first)
    : parts_(parts), generation_(generation), name_(std::move(first)) {}

AsyncStatus PackWriter::BeginLog(GroupId group) {
  const GroupId before = std::exchange(group_, group);
  if (open_.empty() || group == before || !(IsLogOfQueues(group) || IsLogOfQueues(before)))
    co_return absl::OkStatus();
  flushing_ = true;
  const absl::Status status = co_await AwaitRoom();
  flushing_ = false;
  co_return status;
}

stored::PackSlice PackWriter::Add(std::string_view bytes) {
  stored::PackSlice slice = name_;
  slice.set_position(open_.size());
  slice.set_bytes(bytes.size());
  // A string that grows by itself would be copied again and again, and take up to twice the pack's
  // size. The pages that a small pack does not reach cost nothing.
  if (const size_t size = open_.size() + bytes.size(); size > open_.capacity()) {
    std::string larger;
    larger.reserve(size <= kSmallPackBytes
                       ? kSmallPackBytes
                       : std::max(size, parts_.options.pack_bytes) + kPackOvershootBytes);
    open_ = std::move(larger.append(open_));
  }
  open_ += bytes;
  return slice;
}

AsyncStatus PackWriter::AwaitRoom() {
  const Future<absl::Status> room(parts_.home);
  waiting_ = room.InlineSetter();
  parts_.home.Post(lifetime_.Guard([this] { Review(); }));
  co_return co_await room;
}

void PackWriter::Seal() {
  if (!open_.empty() && puts_ < kPutsAtOnce) Send();
}

AsyncStatus PackWriter::Finish() {
  finishing_ = true;
  return AwaitRoom();
}

void PackWriter::Send() {
  ++puts_;
  parts_.options.store->Put(PackKey(generation_, name_),
                            BytesSource(SharedBytes::Take(std::exchange(open_, {}))), parts_.home,
                            lifetime_.Guard([this](const absl::Status& status) {
                              --puts_;
                              status_.Update(status);
                              Review();
                            }));
  name_.set_number(name_.number() + 1);
}

void PackWriter::Review() {
  if (!waiting_) return;
  if (status_.ok()) {
    if (open_.size() >= (finishing_ || flushing_ ? 1 : parts_.options.pack_bytes)) {
      if (puts_ == kPutsAtOnce) return;
      Send();
    }
    if (finishing_ && puts_ > 0) return;
  }
  std::exchange(waiting_, nullptr)(status_);
}

}  // namespace varve::server
