#include "server/object_storage/archive/object_scan.h"

#include <algorithm>
#include <memory>
#include <utility>

namespace varve::server {
namespace {

struct RunningScan : ObjectScan {
  ObjectStore& store;
  Executor& home;
  const Lifetime& owner;
  Reply<int> reply;
  size_t next = 0;  // the first prefix that may have further objects
  int requests = 0;
};

void ScanAfter(const std::shared_ptr<RunningScan>& scan, const std::string& key) {
  auto take = [scan](const absl::StatusOr<ObjectPage>& page) {
    if (!page.ok()) return scan->reply(page.status());
    const std::vector<std::string>& prefixes = scan->prefixes;
    for (const ObjectInfo& object : page->objects) {
      while (scan->next < prefixes.size() && prefixes[scan->next] < object.key &&
             !object.key.starts_with(prefixes[scan->next]))
        ++scan->next;
      if (scan->next == prefixes.size() || (!scan->before.empty() && object.key >= scan->before))
        return scan->reply(scan->requests);
      if (object.key.starts_with(prefixes[scan->next])) scan->visit(object);
    }
    page->more ? ScanAfter(scan, page->objects.back().key) : scan->reply(scan->requests);
  };
  const std::string& prefix = scan->prefixes[scan->next];
  const std::string skipped = prefix == scan->root ? "" : prefix.substr(0, prefix.size() - 1);
  ++scan->requests;
  scan->store.List({.prefix = scan->root, .start_after = std::max(key, skipped), .long_page = true},
                   scan->home, scan->owner.Guard(std::move(take)));
}

}  // namespace

void ScanObjects(ObjectStore& store, Executor& home, const Lifetime& owner, ObjectScan scan,
                 Reply<int> reply) {
  ScanAfter(std::make_shared<RunningScan>(
                RunningScan{std::move(scan), store, home, owner, std::move(reply)}),
            "");
}

}  // namespace varve::server
