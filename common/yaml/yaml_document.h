// Parses the YAML files of the broker, of libvarve and of the command line. It is only a header,
// because libvarve can be built without yaml-cpp.
#ifndef VARVE_COMMON_YAML_YAML_DOCUMENT_H_
#define VARVE_COMMON_YAML_YAML_DOCUMENT_H_

#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_replace.h"
#include "common/base/text_file.h"

namespace varve {
namespace internal {

// Follows a parse without building nodes.
struct YamlProgress final : YAML::EventHandler {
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

}  // namespace internal

// The one document of a file, or a null node if it has none. Empty documents do not count. It never
// throws. CONFIG_FILE_INVALID begins with `line_prefix` and a line's number, and never quotes the
// text, which may hold a password.
inline absl::StatusOr<YAML::Node> LoadYamlDocument(const std::string& bytes,
                                                   std::string_view line_prefix = "line ") {
  const absl::StatusOr<std::string> file = DecodeText(bytes, line_prefix);
  if (!file.ok()) return MakeErrorText(Reason::CONFIG_FILE_INVALID, MessageOf(file.status()));
  // yaml-cpp does not take a lone CR for a line end, and it accepts a quote that is never closed if
  // the text ends with a line end. So every line end becomes LF, and a comment ends the text.
  const std::string text = absl::StrReplaceAll(*file, {{"\r\n", "\n"}, {"\r", "\n"}}) + "\n#";
  const auto refuse = [&](int line, std::string_view why) {
    return MakeError(Reason::CONFIG_FILE_INVALID, line_prefix, line + 1, ": not valid YAML: ", why);
  };
  internal::YamlProgress progress;
  try {
    // At a token that no node begins with, LoadAll would collect empty documents without end.
    std::istringstream stream(text);
    YAML::Parser parser(stream);
    for (int last = -1; parser.HandleNextDocument(progress); last = progress.document.pos)
      if (progress.document.pos == last)
        return refuse(progress.document.line, "a stray comma or other punctuation");
    std::vector<YAML::Node> documents;
    for (const YAML::Node& document : YAML::LoadAll(text))
      if (!document.IsNull()) documents.push_back(document);
    if (documents.size() > 1)
      return MakeError(Reason::CONFIG_FILE_INVALID, line_prefix, documents[1].Mark().line + 1,
                       ": the file holds ", documents.size(), " YAML documents, allowed is one");
    return documents.empty() ? YAML::Node() : documents[0];
  } catch (const YAML::Exception& error) {
    if (error.msg == YAML::ErrorMsg::EOF_IN_SCALAR)
      return refuse(progress.scalar_line, "a quote on this line or the next is never closed");
    // An error at the end of the text belongs to the file's last line, not to the added comment.
    const auto added = static_cast<int>(std::count(text.begin(), text.end(), '\n'));
    // After a colon, yaml-cpp's message quotes the text.
    return refuse(std::clamp(error.mark.line, 0, added - 1),
                  error.msg.substr(0, error.msg.find(':')) +
                      "; use plain spaces, not tabs or no-break spaces, and put a value with "
                      "punctuation in single quotes");
  }
}

}  // namespace varve

#endif  // VARVE_COMMON_YAML_YAML_DOCUMENT_H_
