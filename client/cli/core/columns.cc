#include "client/cli/core/columns.h"

#include "absl/strings/str_join.h"
#include "client/cli/core/quantity.h"

namespace varve::cli {

Cell::Cell(Json value, std::string shown, Align side)
    : json(std::move(value)), text(std::move(shown)), align(side) {}
Cell::Cell(const std::string& value) : Cell(value, value) {}
Cell::Cell(const char* value) : Cell(value, value) {}
Cell::Cell(bool value) : Cell(value, value ? "yes" : "no") {}

Cell SizeCell(uint64_t bytes) { return ShownAs(bytes, HumanSize(bytes)); }
Cell ByteRateCell(uint64_t bytes_per_second) {
  return ShownAs(bytes_per_second, HumanSize(bytes_per_second) + "/s");
}
Cell AgeCell(uint64_t ms) { return ShownAs(ms, AgeText(ms)); }
Cell TimeCell(int64_t unix_ms) { return FormatTime(unix_ms); }
Cell DateCell(int64_t unix_ms) {
  return ShownAs(TimeCell(unix_ms), FormatTime(unix_ms).substr(0, 10));
}
Cell NodeCell(uint32_t node) { return NullUnless(node != 0, node); }
Cell DashIfEmpty(const std::string& text) { return DashUnless(!text.empty(), text); }
Cell NullIfEmpty(const std::string& text) { return NullUnless(!text.empty(), text); }
Cell ListCell(const std::vector<std::string>& items) {
  return {items, items.empty() ? "-" : absl::StrJoin(items, ",")};
}

Cell DashUnless(bool condition, Cell cell, std::string otherwise) {
  if (!condition) cell.text = std::move(otherwise);
  return cell;
}

Cell NullUnless(bool condition, Cell cell, std::string otherwise) {
  if (condition) return cell;
  return {nullptr, std::move(otherwise), cell.align};
}

Cell ShownAs(Cell cell, std::string text) {
  cell.text = std::move(text);
  return cell;
}

Cell RightAligned(Cell cell) {
  cell.align = Align::kRight;
  return cell;
}

Column::Column(std::string_view json_key, std::string_view table_heading, Cell value,
               std::optional<NeededIf> need)
    : key(json_key),
      heading(table_heading),
      cell(std::move(value)),
      optional(need.has_value()),
      needed(!need || need->needed) {}
Column::Column(std::string_view json_key, Json value) : key(json_key), cell(std::move(value), "") {}

void AppendColumns(Row& row, Row more) {
  for (Column& column : more) row.push_back(std::move(column));
}

Json RowJson(Row row) {
  Json json = Json::object();
  for (Column& column : row)
    if (!column.key.empty()) json[std::string(column.key)] = std::move(column.cell.json);
  return json;
}

std::string FactsTable(const Row& row, bool bold) {
  Table table({{std::string(row.front().heading)}, {row.front().cell.text}});
  for (size_t i = 1; i < row.size(); ++i)
    if (row[i].needed && !row[i].heading.empty())
      table.AddRow({std::string(row[i].heading), row[i].cell.text});
  return table.Render(bold);
}

void RowTable::SetHeadings(const Row& sample) {
  for (const Column& column : sample) {
    if (column.heading.empty()) continue;
    columns_.push_back({std::string(column.heading), column.cell.align});
    needed_.push_back(!column.optional);
  }
}

void RowTable::Add(Row row) {
  if (columns_.empty()) SetHeadings(row);
  std::vector<std::string>& cells = rows_.emplace_back();
  for (Column& column : row) {
    if (column.heading.empty()) continue;
    if (column.needed) needed_.at(cells.size()) = true;
    cells.push_back(std::move(column.cell.text));
  }
}

std::string RowTable::Render(bool bold) const {
  const auto needed_of = [this]<class T>(const std::vector<T>& all) {
    std::vector<T> kept;
    for (size_t i = 0; i < all.size(); ++i)
      if (needed_[i]) kept.push_back(all[i]);
    return kept;
  };
  Table table(needed_of(columns_));
  for (const std::vector<std::string>& cells : rows_) table.AddRow(needed_of(cells));
  return table.Render(bold);
}

std::string RenderRow(Row row, OutputFormat format, bool bold) {
  if (format != OutputFormat::kTable) return DumpObject(RowJson(std::move(row)), format);
  RowTable table;
  table.Add(std::move(row));
  return table.Render(bold);
}

Status PrintRow(const GlobalOptions& global, Row row) {
  return WriteOut(RenderRow(std::move(row), global.output, UseColour(STDOUT_FILENO)));
}

}  // namespace varve::cli
