#include "server/security/connection_limits.h"

#include <optional>

#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::server {
namespace {

// RabbitMQ's texts, which clients show.
absl::Status LimitReached(LimitKind kind, uint64_t limit, const RequestContext& context) {
  const std::string user = EscapeText(context.identity.user);
  if (kind == LimitKind::kUserChannels)
    return MakeError(Reason::QUOTA_EXCEEDED, "number of channels opened for user '", user,
                     "' has reached the maximum allowed user limit of (", limit, ")");
  if (kind == LimitKind::kUserConnections)
    return MakeError(Reason::QUOTA_EXCEEDED, "connection refused for user '", user,
                     "': user connection limit (", limit, ") is reached");
  return MakeError(Reason::QUOTA_EXCEEDED, "access to vhost '", EscapeText(context.virtual_host),
                   "' refused for user '", user, "': connection limit (", limit, ") is reached");
}

}  // namespace

class ConnectionLimits::Permit final : public Registration {
 public:
  explicit Permit(Task release) : release_(std::move(release)) {}
  ~Permit() override { release_(); }

 private:
  Task release_;
};

absl::Status ConnectionLimits::Take(const std::vector<Counter>& counters,
                                    const RequestContext& context) {
  const std::lock_guard lock(mutex_);
  for (const Counter& counter : counters) {
    const std::optional<uint64_t> limit = store_.Read(
        [&](const SecurityData& data) { return data.LimitOf(counter.first, counter.second); });
    const auto open = open_.find(counter);
    if (limit && (open == open_.end() ? 0 : open->second) >= *limit)
      return LimitReached(counter.first, *limit, context);
  }
  for (const Counter& counter : counters) ++open_[counter];
  return absl::OkStatus();
}

void ConnectionLimits::Release(const std::vector<Counter>& counters) {
  const std::lock_guard lock(mutex_);
  for (const Counter& counter : counters)
    if (--open_[counter] == 0) open_.erase(counter);
}

absl::StatusOr<std::unique_ptr<Registration>> ConnectionLimits::OpenConnection(
    const RequestContext& context) {
  const std::vector<Counter> counters = {{LimitKind::kHostConnections, context.virtual_host},
                                         {LimitKind::kUserConnections, context.identity.user}};
  VARVE_RETURN_IF_ERROR(Take(counters, context));
  return std::unique_ptr<Registration>(
      std::make_unique<Permit>([this, counters] { Release(counters); }));
}

absl::StatusOr<std::unique_ptr<Registration>> ConnectionLimits::OpenChannel(
    const RequestContext& context, uint16_t number) {
  const std::vector<Counter> counters = {Counter(LimitKind::kUserChannels, context.identity.user)};
  VARVE_RETURN_IF_ERROR(Take(counters, context));
  registry_.NoteChannel(context.client.get(), number, /*open=*/true);
  return std::unique_ptr<Registration>(
      std::make_unique<Permit>([this, counters, client = context.client, number] {
        registry_.NoteChannel(client.get(), number, /*open=*/false);
        Release(counters);
      }));
}

}  // namespace varve::server
