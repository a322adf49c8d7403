#include "server/object_storage/archive/object_scan.h"

#include <algorithm>

namespace varve::server {

AsyncOr<int> ScanObjects(AsyncStore store, ObjectScan scan) {
  ObjectQuery query{.prefix = scan.root, .long_page = true};
  auto prefix = scan.prefixes.begin();  // the first one that may have further objects
  for (int requests = 1;; ++requests) {
    if (*prefix != scan.root)
      query.start_after = std::max(query.start_after, prefix->substr(0, prefix->size() - 1));
    VARVE_CO_ASSIGN_OR_RETURN(const ObjectPage page, co_await store.List(query));
    for (const ObjectInfo& object : page.objects) {
      while (prefix != scan.prefixes.end() && *prefix < object.key &&
             !object.key.starts_with(*prefix))
        ++prefix;
      if (prefix == scan.prefixes.end() || (!scan.before.empty() && object.key >= scan.before))
        co_return requests;
      if (object.key.starts_with(*prefix)) scan.visit(object);
    }
    if (!page.more) co_return requests;
    query.start_after = page.objects.back().key;
  }
}

}  // namespace varve::server
