// Any request to the management API, written as "METHOD TARGET", a line end and the body. Every
// answer is JSON, and every call that the request causes is a valid message.
#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/base/check.h"
#include "common/base/text.h"
#include "common/definitions/json_input.h"
#include "server/listeners/management/management_api.h"

namespace varve::server::management {
namespace {

// Every reply says that something was created, and every list has one item named "/".
class AgreeingCluster final : public Backend {
 public:
  std::vector<Answer> CallAll(const std::string& method,
                              std::span<const std::string> requests) override {
    const auto* described = google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(
        absl::StrReplaceAll(method, {{"/", "."}}));
    VARVE_CHECK(described != nullptr && requests.size() <= definitions::kCallsAtOnce, method);
    for (const std::string& request : requests)
      VARVE_CHECK(NewMessage(described->input_type())->ParseFromString(request), method);
    const auto reply = NewMessage(described->output_type());
    Fill(*reply, 2);
    return {requests.size(), Answer(reply->SerializeAsString())};
  }
  std::vector<Answer> CallBrokers(const std::vector<uint32_t>& nodes,
                                  const google::protobuf::Message& request) override {
    const std::vector<std::string> requests(nodes.size(), request.SerializeAsString());
    return CallAll(definitions::MethodOf(request), requests);
  }
  std::vector<Answer> AskBrokers(const std::vector<uint32_t>& nodes,
                                 std::string_view report) override {
    const std::string ready = R"({"serving":true,"listeners":[{"protocol":"amqp","port":5672}]})";
    return {nodes.size(), Answer(report == kExchangesReport ? R"([["/","/",1,2]])" : ready)};
  }
  absl::Status Hold(size_t /*bytes*/) override { return absl::OkStatus(); }

 private:
  static std::unique_ptr<google::protobuf::Message> NewMessage(
      const google::protobuf::Descriptor* type) {
    return std::unique_ptr<google::protobuf::Message>(
        google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New());
  }
  static void Fill(google::protobuf::Message& message, int depth) {
    const google::protobuf::Reflection& reflection = *message.GetReflection();
    for (int i = 0; i < message.GetDescriptor()->field_count(); ++i) {
      const google::protobuf::FieldDescriptor* field = message.GetDescriptor()->field(i);
      if (field->name() == "created") reflection.SetBool(&message, field, true);
      if (field->name() == "name") reflection.SetString(&message, field, "/");
      if (depth > 1 && field->is_repeated() && field->message_type() != nullptr)
        Fill(*reflection.AddMessage(&message, field), depth - 1);
    }
  }
};

void AnswerAnyRequest(std::string_view bytes) {
  const std::string_view line = bytes.substr(0, std::min<size_t>(bytes.find('\n'), 8192));
  std::string body(bytes.substr(std::min(line.size() + 1, bytes.size())));
  const std::pair<std::string, std::string> words = absl::StrSplit(ToAbsl(line), ' ');
  HttpRequest request{.method = words.first,
                      .read_body = [&body](size_t) { return body; },
                      .target = "/api/" + words.second};
  request.caller.headers["content-length"] = StrCat(body.size());
  if (body.starts_with("--")) request.caller.headers["content-type"] = "multipart/form-data";
  const std::string query = words.second.substr(words.second.find('?') + 1);
  for (const absl::string_view parameter : absl::StrSplit(query, '&')) {
    const std::pair<std::string, std::string> parts = absl::StrSplit(parameter, '=');
    request.query.insert(parts);
  }
  HttpResponse answer = Answer(request, std::make_shared<AgreeingCluster>());
  while (answer.next_part) {
    const absl::StatusOr<std::string> part = answer.next_part();
    VARVE_CHECK(part.ok(), MessageOf(part.status()));
    if (part->empty()) break;
    answer.body += *part;
  }
  const bool failed_check = answer.status == 503 && answer.body.ends_with(R"("status":"failed"})");
  VARVE_CHECK(answer.status < 500 || failed_check, answer.body);
  VARVE_CHECK(answer.body.empty() ? answer.status == 201 || answer.status == 204
                                  : definitions::Json::accept(answer.body),
              answer.body);
  for (const auto& [name, value] : answer.headers) VARVE_CHECK(EscapeText(value) == value, name);
}

}  // namespace
}  // namespace varve::server::management

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  varve::server::management::AnswerAnyRequest({reinterpret_cast<const char*>(data), size});
  return 0;
}
