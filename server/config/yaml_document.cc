#include "server/config/yaml_document.h"

#include <yaml-cpp/eventhandler.h>

#include <algorithm>
#include <sstream>
#include <string_view>
#include <vector>

#include "common/base/error.h"

namespace varve::server {
namespace {

// The bytes of an ASCII character in the file's encoding, which YAML 1.2 (section 5.2) derives from
// the first bytes.
std::string Encoded(std::string_view file, char c) {
  const auto zero = [&](size_t at) { return at < file.size() && file[at] == '\0'; };
  if (zero(0) && zero(1)) return {'\0', '\0', '\0', c};
  if (zero(2) && zero(3)) return {c, '\0', '\0', '\0'};
  if (zero(0) || file.starts_with("\xfe\xff")) return {'\0', c};
  if (zero(1) || file.starts_with("\xff\xfe")) return {c, '\0'};
  return {c};
}

// yaml-cpp does not take a lone CR for a line end, and it accepts a quote that is never closed if
// the text ends with a line end. So every line end becomes LF, and a comment ends the text.
std::string Prepared(std::string_view file) {
  const std::string cr = Encoded(file, '\r');
  const std::string lf = Encoded(file, '\n');
  std::string text;
  for (size_t at = 0; at < file.size(); at += cr.size()) {
    const std::string_view unit = file.substr(at, cr.size());
    if (unit != cr)
      text += unit;
    else if (!file.substr(at + cr.size()).starts_with(lf))
      text += lf;
  }
  return text + lf + Encoded(file, '#');
}

// Follows a parse without building nodes.
class ParseProgress final : public YAML::EventHandler {
 public:
  void OnDocumentStart(const YAML::Mark& mark) override { document = mark; }
  void OnDocumentEnd() override {}
  void OnNull(const YAML::Mark&, YAML::anchor_t) override {}
  void OnAlias(const YAML::Mark&, YAML::anchor_t) override {}
  void OnScalar(const YAML::Mark& mark, const std::string&, YAML::anchor_t,
                const std::string&) override {
    scalar_line = mark.line;
  }
  void OnSequenceStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                       YAML::EmitterStyle::value) override {}
  void OnSequenceEnd() override {}
  void OnMapStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                  YAML::EmitterStyle::value) override {}
  void OnMapEnd() override {}

  YAML::Mark document = YAML::Mark::null_mark();
  int scalar_line = 0;
};

// Line `number` (from 0) without the zero bytes of a wide encoding.
std::string LineOf(const std::string& text, int number) {
  std::istringstream lines(text);
  std::string line;
  for (int i = 0; i <= number && std::getline(lines, line);) ++i;
  std::erase(line, '\0');
  return line;
}

std::string LikelyCause(const std::string& line) {
  if (line.substr(0, line.find_first_not_of(" \t")).find('\t') != std::string::npos)
    return "; the line is indented with a tab, and YAML takes only spaces";
  if (line.find("\u00a0") != std::string::npos) return "; the line has a no-break space";
  if (line.starts_with("```")) return "; the line is a Markdown fence, so delete it";
  if (line.find("]:") != std::string::npos)
    return "; an IPv6 address needs quotes, as in \"[::1]:9640\"";
  if (line.find('\\') != std::string::npos)
    return "; a backslash between double quotes begins an escape, so use single quotes";
  return "";
}

}  // namespace

absl::StatusOr<YAML::Node> LoadYamlDocument(const std::string& name, const std::string& bytes) {
  const std::string text = Prepared(bytes);
  const auto refuse = [&](int line, std::string_view why) {
    return MakeError(Reason::CONFIG_FILE_INVALID, name, ":", line + 1, ": not valid YAML: ", why);
  };
  ParseProgress progress;
  try {
    // At a token that no node begins with, the parser reports empty documents without end.
    std::istringstream stream(text);
    YAML::Parser parser(stream);
    for (int last = -1; parser.HandleNextDocument(progress); last = progress.document.pos)
      if (progress.document.pos == last)
        return refuse(progress.document.line, "a stray comma or other punctuation");
    std::vector<YAML::Node> documents;
    for (const YAML::Node& document : YAML::LoadAll(text))
      if (!document.IsNull()) documents.push_back(document);
    if (documents.size() > 1)
      return MakeError(Reason::CONFIG_FILE_INVALID, name, ":", documents[1].Mark().line + 1,
                       ": the file holds ", documents.size(), " YAML documents, allowed is one");
    return documents.empty() ? YAML::Node() : documents[0];
  } catch (const YAML::Exception& error) {
    if (error.msg == YAML::ErrorMsg::EOF_IN_SCALAR)
      return refuse(progress.scalar_line, "a quote on this line or the next is never closed");
    // An error at the end of the text belongs to the file's last line, not to the added comment.
    const auto added = static_cast<int>(std::count(text.begin(), text.end(), '\n'));
    const int line = std::clamp(error.mark.line, 0, std::max(added - 1, 0));
    // With a no-break space after its colon, a line runs on and the error shows in the next one.
    if (line > 0 && LineOf(text, line - 1).find(":\u00a0") != std::string::npos)
      return refuse(line - 1, "a no-break space follows the colon");
    return refuse(line, error.msg + LikelyCause(LineOf(text, line)));
  }
}

}  // namespace varve::server
