#include "server/listeners/management/listing.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/ascii.h"
#include "common/base/text.h"
#include "common/base/units.h"
#include "common/pattern/pattern.h"
#include "server/listeners/management/columns.h"

namespace varve::server::management {
namespace {

constexpr uint64_t kDefaultPageSize = 100;
constexpr uint64_t kLastPageNumber = 1'000'000'000;

// What the query asks of a list.
struct ListQuery {
  Columns columns;
  Columns sort;
  bool reverse = false;
  uint64_t page = 0;  // 0: the whole list
  uint64_t page_size = kDefaultPageSize;
  std::optional<Pattern> filter = {};
  std::string lower_case_part = {};  // the filter without use_regex

  [[nodiscard]] bool sorted() const { return !sort.empty() || reverse; }
  [[nodiscard]] uint64_t begin() const { return page == 0 ? 0 : (page - 1) * page_size; }
  [[nodiscard]] uint64_t end() const { return page == 0 ? UINT64_MAX : page * page_size; }
};

// As in RabbitMQ, the page size and the filter count only together with a page.
absl::Status ReadPaging(const ApiCall& call, ListQuery& query) {
  if (!call.request.query.contains("page")) return absl::OkStatus();
  query.page = units::ParseCount(call.Parameter("page")).value_or(0);
  if (call.request.query.contains("page_size"))
    query.page_size = units::ParseCount(call.Parameter("page_size")).value_or(0);
  if (query.page == 0 || query.page > kLastPageNumber || query.page_size == 0 ||
      query.page_size > kMaxPageSize)
    return MakeError(Reason::INVALID_REQUEST, "page must be at least 1, and page_size from 1 to ",
                     kMaxPageSize);
  const std::string name = call.Parameter("name");
  if (name.empty()) return absl::OkStatus();
  if (call.Parameter("use_regex") != "true") {
    query.lower_case_part = absl::AsciiStrToLower(name);
    return absl::OkStatus();
  }
  absl::StatusOr<Pattern> filter = Pattern::Compile(name, Pattern::Case::kIgnored);
  if (!filter.ok()) return AddContext(filter.status(), "name");
  query.filter = *std::move(filter);
  return absl::OkStatus();
}

// Goes through a whole list, and keeps the items up to the end of the page. Without an order it
// skips those before the page, and otherwise it keeps the first ones so far in a heap.
class ItemCollector {
 public:
  ItemCollector(const ListQuery& query, Backend& cluster) : query_(query), cluster_(cluster) {}

  absl::Status Collect(ItemSource& source) {
    for (bool more = true; more;) {
      VARVE_ASSIGN_OR_RETURN(more, source(cluster_, [this](std::string_view name, auto render) {
                               Add(name, render);
                             }));
      if (too_costly_)
        return MakeError(Reason::INVALID_PATTERN, "name needs too many steps to match");
      if (bytes_ > kMaxSortedBytes)
        return MakeError(Reason::INVALID_REQUEST, "the list needs more than ",
                         units::FormatBytes(kMaxSortedBytes),
                         "; ask for an earlier or smaller page, fewer columns, or no order");
      if (bytes_ > held_) VARVE_RETURN_IF_ERROR(cluster_.Hold(bytes_ - held_));
      held_ = std::max(held_, bytes_);
    }
    if (!query_.sorted()) return absl::OkStatus();
    std::ranges::sort(items_, Order{query_.reverse});
    const auto skipped = static_cast<ptrdiff_t>(std::min<uint64_t>(query_.begin(), items_.size()));
    items_.erase(items_.begin(), items_.begin() + skipped);
    return absl::OkStatus();
  }
  [[nodiscard]] uint64_t page_count() const {
    return (matching_ + query_.page_size - 1) / query_.page_size;
  }
  // The members of a page, up to the bracket that opens its items.
  [[nodiscard]] std::string PageHead() const {
    return StrCat(R"({"filtered_count":)", matching_, R"(,"item_count":)", items_.size(),
                  R"(,"page":)", query_.page, R"(,"page_count":)", page_count(), R"(,"page_size":)",
                  query_.page_size, R"(,"total_count":)", total_, R"(,"items":[)");
  }
  std::vector<std::string> TakeTexts() {
    std::vector<std::string> texts;
    texts.reserve(items_.size());
    for (Item& item : items_) texts.push_back(std::move(item.text));
    return texts;
  }

 private:
  struct Item {
    Json key;
    uint64_t position = 0;
    std::string text;

    [[nodiscard]] size_t bytes() const {
      return 2 * sizeof(Item) + text.size() +
             (key.is_string() ? key.get_ref<const std::string&>().size() : 0);
    }
  };
  struct Order {
    bool reverse;
    bool operator()(const Item& a, const Item& b) const {
      const Item &low = reverse ? b : a, &high = reverse ? a : b;
      return low.key < high.key || (!(high.key < low.key) && low.position < high.position);
    }
  };

  bool Selects(std::string_view name) {
    if (!query_.filter)
      return query_.lower_case_part.empty() ||
             absl::AsciiStrToLower(ToAbsl(name)).find(query_.lower_case_part) != std::string::npos;
    if (too_costly_) return false;
    const Pattern::Result result = query_.filter->Search(name);
    too_costly_ = result == Pattern::Result::kLimitExceeded;
    return result == Pattern::Result::kMatch;
  }

  void Add(std::string_view name, absl::FunctionRef<Json()> render) {
    ++total_;
    if (!Selects(name)) return;
    const uint64_t position = matching_++;
    if (!query_.sorted() && (position < query_.begin() || position >= query_.end())) return;
    Json object = render();
    Item item{query_.sort.FirstValue(object), position, {}};
    const Order order{query_.reverse};
    if (query_.sorted() && items_.size() == query_.end()) {
      if (!order(item, items_.front())) return;
      std::ranges::pop_heap(items_, order);
      bytes_ -= items_.back().bytes();
      items_.pop_back();
    }
    item.text = definitions::Dump(query_.columns.Select(std::move(object)));
    bytes_ += item.bytes();
    items_.push_back(std::move(item));
    if (query_.sorted()) std::ranges::push_heap(items_, order);
  }

  const ListQuery& query_;
  Backend& cluster_;
  std::vector<Item> items_;
  uint64_t total_ = 0, matching_ = 0;
  size_t bytes_ = 0, held_ = 0;
  bool too_costly_ = false;
};

HttpResult CollectedAnswer(const ApiCall& call, const ListQuery& query, ItemSource source) {
  ItemCollector collector(query, *call.cluster);
  VARVE_RETURN_IF_ERROR(collector.Collect(source));
  if (query.page > std::max<uint64_t>(collector.page_count(), 1) && collector.page_count() > 0)
    return RefusalAnswer(
        400, "page_out_of_range",
        StrCat("Page out of range, page: ", query.page, ", pages: ", collector.page_count()));
  std::string head = query.page == 0 ? "[" : collector.PageHead();
  // The backend stays, because it holds the charge for the texts.
  return TextAnswer([cluster = call.cluster, head = std::move(head), texts = collector.TakeTexts(),
                     tail = query.page == 0 ? "]" : "]}",
                     next = size_t{0}](std::string& out) mutable -> absl::StatusOr<bool> {
    out += next == 0 ? head : ",";
    if (next < texts.size()) out += std::exchange(texts[next++], {});
    if (next == texts.size()) out += tail;
    return next < texts.size();
  });
}

HttpResult StreamedAnswer(const ApiCall& call, Columns columns, ItemSource source) {
  return TextAnswer([cluster = call.cluster, columns = std::move(columns),
                     source = std::move(source),
                     empty = true](std::string& out) mutable -> absl::StatusOr<bool> {
    const auto write = [&](std::string_view /*name*/, absl::FunctionRef<Json()> render) {
      out += std::exchange(empty, false) ? '[' : ',';
      out += definitions::Dump(columns.Select(render()));
    };
    VARVE_ASSIGN_OR_RETURN(const bool more, source(*cluster, write));
    if (!more) out += empty ? "[]" : "]";
    return more;
  });
}

}  // namespace

HttpResult ListAnswer(const ApiCall& call, ItemSource source) {
  ListQuery query{Columns(call.Parameter("columns")), Columns(call.Parameter("sort")),
                  call.Parameter("sort_reverse") == "true"};
  absl::Status paging = ReadPaging(call, query);
  if (ReasonOf(paging) == Reason::INVALID_REQUEST)
    return RefusalAnswer(400, "invalid_pagination_parameters", MessageOf(paging));
  if (!paging.ok()) return paging;
  if (query.page != 0 || query.sorted()) return CollectedAnswer(call, query, std::move(source));
  return StreamedAnswer(call, std::move(query.columns), std::move(source));
}

HttpResult ListAnswer(const ApiCall& call, std::vector<Json> items) {
  return ListAnswer(call, [items = std::move(items)](Backend& /*cluster*/, ItemVisitor visit) {
    for (const Json& item : items) visit(item.value("name", ""), [&] { return item; });
    return absl::StatusOr<bool>(false);
  });
}

ItemSource Concatenation(ItemSource first, ItemSource second) {
  return [first = std::move(first), second = std::move(second)](
             Backend& cluster, ItemVisitor visit) mutable -> absl::StatusOr<bool> {
    if (!first) return second(cluster, visit);
    VARVE_ASSIGN_OR_RETURN(const bool more, first(cluster, visit));
    if (!more) first = nullptr;
    return true;
  };
}

}  // namespace varve::server::management
