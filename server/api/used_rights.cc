#include "server/api/used_rights.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/gate.h"
#include "server/api/rights_history.h"
#include "server/api/security.h"

namespace varve::server {

void UsedRights::Track(const Security* security, RequestContext* context) {
  if (security != nullptr && context->used_rights == nullptr)
    context->used_rights = std::make_shared<UsedRights>();
}

void UsedRights::Note(Operation operation, const Resource& resource, uint64_t revision) {
  const std::lock_guard lock(mutex_);
  if (recent_.contains(RightView(operation, resource.kind, resource.name, resource.virtual_host)))
    return;
  if (recent_bytes_ >= kGenerationBytes) {
    forgot_ = forgot_ || !older_.empty();
    older_ = std::exchange(recent_, {});
    recent_bytes_ = 0;
  }
  recent_.emplace(operation, resource.kind, std::string(resource.name),
                  std::string(resource.virtual_host));
  recent_bytes_ += kBytesPerRight + resource.name.size() + resource.virtual_host.size();
  // The right may have been removed, and the others checked, since it was granted.
  valid_at_.store(std::min(valid_at_.load(), revision));
}

void UsedRights::Invalidate() {
  const std::lock_guard lock(mutex_);
  valid_at_.store(0);
}

std::optional<UsedRights::Loss> UsedRights::TakeLoss(const Gate& gate,
                                                     const RequestContext& context) {
  const std::lock_guard lock(mutex_);
  const uint64_t revision = gate.security()->revision();
  for (const RightSet* rights : {&recent_, &older_}) {
    for (const Right& right : *rights) {
      const auto& [operation, kind, name, virtual_host] = right;
      if (gate.Allows(context, operation, {kind, name, virtual_host})) continue;
      Right lost = right;
      recent_.erase(lost);
      older_.erase(lost);
      return Loss{std::move(lost)};
    }
  }
  const uint64_t checked = valid_at_.exchange(revision);
  if (!forgot_) return std::nullopt;
  const auto* history = dynamic_cast<const RightsHistory*>(gate.security());
  const uint64_t restricted =
      history != nullptr ? history->LastRestriction(context.identity.user) : revision;
  if (restricted > checked || checked == 0) return Loss{};
  return std::nullopt;
}

absl::Status UsedRights::Check(const Gate& gate, const RequestContext& context) {
  UsedRights* used = context.used_rights.get();
  const Security* security = gate.security();
  if (used == nullptr || security == nullptr || used->valid_at_.load() == security->revision())
    return absl::OkStatus();
  const std::optional<Loss> loss = used->TakeLoss(gate, context);
  if (!loss || !security->CheckIdentity(context.identity).ok()) return absl::OkStatus();
  if (!loss->right)
    return MakeError(Reason::UNAVAILABLE, "user ", QuoteText(context.identity.user),
                     " has lost a right, and this connection has used too many rights to tell "
                     "whether that was one of them; connect again");
  const auto& [operation, kind, name, virtual_host] = *loss->right;
  return gate.Authorize(context, operation, {kind, name, virtual_host});
}

}  // namespace varve::server
