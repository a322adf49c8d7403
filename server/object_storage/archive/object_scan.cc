#include "server/object_storage/archive/object_scan.h"

#include <algorithm>

namespace varve::server {

void ObjectScan::Run(std::vector<std::string> prefixes, Visit visit, ObjectStore::Done done) {
  prefixes_ = std::move(prefixes);
  next_ = 0;
  requests_ = 0;
  visit_ = std::move(visit);
  done_ = std::move(done);
  if (!prefixes_.empty()) return ListAfter("");
  home_.Post(lifetime_.Guard([this] { OnPage(ObjectPage()); }));
}

void ObjectScan::ListAfter(const std::string& key) {
  const std::string& prefix = prefixes_[next_];
  const std::string before = prefix == root_ ? "" : prefix.substr(0, prefix.size() - 1);
  ++requests_;
  store_.List({.prefix = root_, .start_after = std::max(key, before), .long_page = true}, home_,
              lifetime_.Guard([this](const absl::StatusOr<ObjectPage>& page) { OnPage(page); }));
}

void ObjectScan::OnPage(const absl::StatusOr<ObjectPage>& page) {
  if (!page.ok()) return std::exchange(done_, nullptr)(page.status());
  for (const ObjectInfo& object : page->objects) {
    while (next_ < prefixes_.size() && prefixes_[next_] < object.key &&
           !object.key.starts_with(prefixes_[next_]))
      ++next_;
    if (next_ < prefixes_.size() && object.key.starts_with(prefixes_[next_])) visit_(object);
  }
  if (page->more && next_ < prefixes_.size()) return ListAfter(page->objects.back().key);
  std::exchange(done_, nullptr)(absl::OkStatus());
}

}  // namespace varve::server
