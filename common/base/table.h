// Table: columns for people, aligned, with two spaces between columns.
#ifndef VARVE_COMMON_BASE_TABLE_H_
#define VARVE_COMMON_BASE_TABLE_H_

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace varve {

enum class Align { kLeft, kRight };

class Table {
 public:
  struct Column {
    std::string heading;
    Align align = Align::kLeft;
  };
  explicit Table(std::vector<Column> columns);

  // As many cells as there are columns. Cells and headings go through EscapeText: a name from
  // elsewhere must not steer the terminal.
  void AddRow(std::vector<std::string> cells);
  // With a line end after every row; no blanks at the end of a line. `bold`: the headings.
  [[nodiscard]] std::string Render(bool bold, std::string_view indent = "") const;

 private:
  std::vector<Column> columns_;
  std::vector<std::vector<std::string>> rows_;
};

}  // namespace varve

#endif  // VARVE_COMMON_BASE_TABLE_H_
