// A command declares each column of its output once, as a function from an item to a Row:
//
//   Row GroupRow(const GroupSummary& group) {
//     return {{"group", "GROUP", group.group}, {"members", "MEMBERS", group.members}};
//   }
//
// The table and the JSON both come from that row. docs/reference/cli-json.md lists the keys.
#ifndef VARVE_CLIENT_CLI_CORE_COLUMNS_H_
#define VARVE_CLIENT_CLI_CORE_COLUMNS_H_

#include <algorithm>
#include <concepts>
#include <cstdint>
#include <optional>
#include <ranges>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/cli/core/status_json.h"
#include "common/base/table.h"

namespace varve::cli {

// A value as programs get it, and as people see it.
struct Cell {
  Cell(Json value, std::string shown, Align side = Align::kLeft);
  // NOLINTBEGIN(google-explicit-constructor): rows list plain values
  Cell(const std::string& value);
  Cell(const char* value);
  template <std::integral Number>
  Cell(Number value) : Cell(value, std::to_string(value), Align::kRight) {}
  Cell(bool value);  // "yes" or "no"
  // NOLINTEND(google-explicit-constructor)

  Json json;
  std::string text;
  Align align;
};

Cell SizeCell(uint64_t bytes);
Cell ByteRateCell(uint64_t bytes_per_second);
Cell AgeCell(uint64_t ms);
Cell TimeCell(int64_t unix_ms);
Cell DateCell(int64_t unix_ms);  // the table leaves out the time of day
Cell NodeCell(uint32_t node);    // null for 0
// The table shows "-" for an empty text or list. In JSON, only NullIfEmpty replaces it.
Cell DashIfEmpty(const std::string& text);
Cell NullIfEmpty(const std::string& text);
Cell ListCell(const std::vector<std::string>& items);
// Unless the `condition` holds, the table shows `otherwise`. Only NullUnless replaces the JSON too.
Cell DashUnless(bool condition, Cell cell, std::string otherwise = "-");
Cell NullUnless(bool condition, Cell cell, std::string otherwise = "-");
// Keeps the JSON and the alignment of `cell`.
Cell ShownAs(Cell cell, std::string text);
Cell RightAligned(Cell cell);

inline constexpr std::string_view kNoKey;      // for a column that only the table has
inline constexpr std::string_view kNoHeading;  // for a column that only the JSON has

// A table has such a column only if at least one of its rows needs it.
struct NeededIf {
  bool needed;
};

// Refers to its key and heading, which are literals as a rule.
struct Column {
  Column(std::string_view json_key, std::string_view table_heading, Cell value,
         std::optional<NeededIf> need = {});
  Column(std::string_view json_key, Json value);  // without a heading

  std::string_view key;
  std::string_view heading;
  Cell cell;
  bool optional = false;
  bool needed = true;
};

// All rows of one table must have the same headings.
using Row = std::vector<Column>;

void AppendColumns(Row& row, Row more);
Json RowJson(Row row);
// One line for each needed column that has a heading. The first is the title.
std::string FactsTable(const Row& row, bool bold);

// Collects rows, and keeps only what the table shows of them.
class RowTable {
 public:
  void Add(Row row);
  // Adds a line that is no item, with a text for each heading.
  void AddTexts(std::vector<std::string> texts) { rows_.push_back(std::move(texts)); }
  // Gives a table without rows its headings.
  void SetHeadings(const Row& sample);
  // Drops the other rows, but not the columns that they need.
  void KeepFirst(size_t count) { rows_.resize(std::min(count, rows_.size())); }
  [[nodiscard]] bool empty() const { return rows_.empty(); }
  [[nodiscard]] std::string Render(bool bold) const;

 private:
  std::vector<Table::Column> columns_;
  std::vector<bool> needed_;
  std::vector<std::vector<std::string>> rows_;
};

template <class Items, class RowOf>
std::vector<Json> RowsJson(const Items& items, const RowOf& row_of) {
  return EachAsJson(items, [&row_of](const auto& item) { return RowJson(row_of(item)); });
}

// Without items, the headings are those of a default item.
template <class Items, class RowOf>
std::string RowsTable(const Items& items, const RowOf& row_of, bool bold) {
  using Item = std::ranges::range_value_t<Items>;
  RowTable table;
  for (const auto& item : items) table.Add(row_of(item));
  if constexpr (std::default_initializable<Item>) {
    if (table.empty()) table.SetHeadings(row_of(Item()));
  }
  return table.Render(bold);
}

template <class Item>
std::span<const Item> FirstOf(const std::vector<Item>& items, size_t count) {
  return {items.data(), std::min(count, items.size())};
}

// A table below another one, after a blank line. Empty if there are no items.
template <class Items, class RowOf>
std::string FurtherTable(const Items& items, const RowOf& row_of, bool bold) {
  return std::ranges::empty(items) ? "" : "\n" + RowsTable(items, row_of, bold);
}

// A table, an array, or one object a line.
template <class Items, class RowOf>
std::string RenderRows(const Items& items, const RowOf& row_of, OutputFormat format, bool bold) {
  return format == OutputFormat::kTable ? RowsTable(items, row_of, bold)
                                        : DumpJson(RowsJson(items, row_of), format);
}
// A table of one row, or an object.
std::string RenderRow(Row row, OutputFormat format, bool bold);

// These write to standard output.
template <class Items, class RowOf>
Status PrintRows(const GlobalOptions& global, const Items& items, const RowOf& row_of) {
  return WriteOut(RenderRows(items, row_of, global.output, UseColour(STDOUT_FILENO)));
}
Status PrintRow(const GlobalOptions& global, Row row);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_COLUMNS_H_
