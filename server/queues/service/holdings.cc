#include "server/queues/service/holdings.h"

#include <algorithm>
#include <iterator>

namespace varve::server::queueing {

void Holdings::Add(const Holder& holder, uint64_t tag, MonoTime now) {
  Held& held = all_[holder];
  auto run = held.runs_.upper_bound(tag);
  if (run == held.runs_.begin()) {
    const MonoTime since = run == held.runs_.end() ? now : run->second.since;
    run = held.runs_.emplace_hint(run, tag, Held::Run{since});
  } else if (tag > held.last_tag_ && now - std::prev(run)->second.since >= kResolution) {
    run = held.runs_.emplace_hint(run, tag, Held::Run{now});
  } else {
    --run;
  }
  ++run->second.messages;
  ++held.messages_;
  held.last_tag_ = std::max(held.last_tag_, tag);
}

void Holdings::Remove(const Holder& holder, uint64_t tag) {
  const auto entry = all_.find(holder);
  Held& held = entry->second;
  if (--held.messages_ == 0) {
    all_.erase(entry);
    return;
  }
  const auto run = std::prev(held.runs_.upper_bound(tag));
  if (--run->second.messages == 0) held.runs_.erase(run);
}

}  // namespace varve::server::queueing
