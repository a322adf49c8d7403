// The lists of the management API, with RabbitMQ's pages, filters, orders and columns.
#ifndef VARVE_SERVER_LISTENERS_MANAGEMENT_LISTING_H_
#define VARVE_SERVER_LISTENERS_MANAGEMENT_LISTING_H_

#include <cstddef>
#include <functional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/listeners/management/route.h"

namespace varve::server::management {

inline constexpr int64_t kMaxPageSize = 500;
// Of the items that a sorted list keeps, which are those up to the end of the requested page.
inline constexpr size_t kMaxSortedBytes = 32 * limits::kMiB;

// It calls `render` only for an item that it needs.
using ItemVisitor =
    absl::FunctionRef<void(std::string_view name, absl::FunctionRef<Json()> render)>;
// Visits the next few items, and returns whether more follow.
using ItemSource = std::function<absl::StatusOr<bool>(Backend&, ItemVisitor)>;

// Unless the list is sorted, it holds only a few items at a time.
HttpResult ListAnswer(const ApiCall& call, ItemSource source);
// For a short list.
HttpResult ListAnswer(const ApiCall& call, std::vector<Json> items);

// The items of a gRPC listing. `visit_page` gets each reply and the visitor.
template <class Reply, class Request, class VisitPage>
ItemSource PagedSource(Request request, VisitPage visit_page) {
  return [request = std::move(request), visit_page](Backend& cluster, ItemVisitor visit) mutable {
    return definitions::VisitPage<Reply>(cluster, request,
                                         [&](const Reply& page) { visit_page(page, visit); });
  };
}
// The items of `first`, and then those of `second`.
ItemSource Concatenation(ItemSource first, ItemSource second);

}  // namespace varve::server::management

#endif  // VARVE_SERVER_LISTENERS_MANAGEMENT_LISTING_H_
