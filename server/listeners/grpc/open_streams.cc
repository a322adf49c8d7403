#include "server/listeners/grpc/open_streams.h"

#include <utility>
#include <vector>

#include "server/api/rpc_table.h"

namespace varve::server {

bool IsLongPoll(Rpc rpc) { return RowOf(rpc).policy.long_poll != LongPoll::kNo; }

void OpenStreams::Insert(MovableStream* stream, const Call& call) {
  std::string peer = call.peer();
  const std::lock_guard lock(mutex_);
  if (closed()) return stream->Refuse();
  streams_[stream] = {&call, stream_peers_.insert(std::move(peer))};
}

void OpenStreams::Erase(MovableStream* stream) {
  const std::lock_guard lock(mutex_);
  if (const auto open = streams_.extract(stream)) stream_peers_.erase(open.mapped().peer);
}

bool OpenStreams::InsertUnary(const Call& call, Rpc rpc,
                              std::shared_ptr<Cancellation> cancellation) {
  const std::lock_guard lock(mutex_);
  if (closed() && (IsLongPoll(rpc) || !stream_peers_.contains(call.peer()))) return false;
  unary_[&call] = IsLongPoll(rpc) ? std::move(cancellation) : nullptr;
  return true;
}

void OpenStreams::EraseUnary(const Call& call) {
  const std::lock_guard lock(mutex_);
  unary_.erase(&call);
}

void OpenStreams::CheckRights() {
  const std::lock_guard lock(mutex_);
  for (const auto& [stream, open] : streams_) stream->CheckRights();
}

void OpenStreams::MoveAll() {
  std::vector<std::shared_ptr<Cancellation>> long_polls;
  {
    const std::lock_guard lock(mutex_);
    Close();
    for (const auto& [stream, open] : streams_) stream->Move();
    for (const auto& [call, cancellation] : unary_)
      if (cancellation != nullptr) long_polls.push_back(cancellation);
  }
  for (const auto& cancellation : long_polls) cancellation->Cancel();
}

void OpenStreams::ForEach(absl::FunctionRef<void(const Call&, bool unary)> visit) {
  const std::lock_guard lock(mutex_);
  for (const auto& [stream, open] : streams_) visit(*open.call, /*unary=*/false);
  for (const auto& [call, cancellation] : unary_) visit(*call, /*unary=*/true);
}

}  // namespace varve::server
