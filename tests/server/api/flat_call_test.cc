// The form in which a ControllerCall reaches a controller of release 0.7.0.
#include "server/api/flat_call.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <map>
#include <set>
#include <string>

#include "absl/strings/str_split.h"
#include "common/base/error.h"

namespace varve::server {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::TextFormat;

template <class T>
T FromText(const std::string& text) {
  T message;
  EXPECT_TRUE(TextFormat::ParseFromString(text, &message)) << text;
  return message;
}

// Returns, for each scalar field at any depth, its path and the text of a message that sets it.
std::map<std::string, std::string> EachField(const google::protobuf::Descriptor& type) {
  std::map<std::string, std::string> texts;
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    const std::string name(field.name());
    if (field.message_type() == nullptr) {
      texts[name] = name + (field.cpp_type() == FieldDescriptor::CPPTYPE_STRING ? ": 'x'" : ": 1");
      continue;
    }
    for (const auto& [path, text] : EachField(*field.message_type()))
      texts[StrCat(name, ".", path)] = StrCat(name, " { ", text, " }");
  }
  return texts;
}

// What release 0.7.0 reads. This list must never grow.
constexpr char kCarried[] =
    "create_topic.name create_topic.partitions create_topic.replication_factor "
    "create_topic.validate_only create_topic.settings.name create_topic.settings.value "
    "create_topic.config.max_batch_bytes create_topic.config.segment_bytes "
    "alter_topic.name alter_topic.id alter_topic.set.name alter_topic.set.value alter_topic.unset "
    "alter_topic.validate_only alter_topic.replication_factor "
    "add_partitions.name add_partitions.id add_partitions.partitions add_partitions.validate_only "
    "delete_topic.name delete_topic.id "
    "move_partition.topic move_partition.partition move_partition.replica_nodes "
    "ensure_topic.name ensure_topic.partitions "
    "alter_broker_settings.node alter_broker_settings.set.name alter_broker_settings.set.value "
    "alter_broker_settings.unset alter_broker_settings.validate_only "
    "kafka.kafka_ranges kafka.replace_settings kafka.append.name kafka.append.value "
    "kafka.subtract.name kafka.subtract.value kafka.assignments.nodes kafka.any_count kafka.cancel";

bool DecidesNothing(std::string_view path) {
  if (path.starts_with("author.") || path.ends_with(".required_features")) return true;
  // Only replies use these two flags, but the setting that has them must be carried itself.
  const std::set<std::string> carried = absl::StrSplit(kCarried, ' ');
  return (path.ends_with(".is_default") || path.ends_with(".from_cluster")) &&
         carried.contains(StrCat(path.substr(0, path.rfind('.')), ".name"));
}

TEST(FlatCallTest, EveryFieldIsCarriedOrRefused) {
  std::set<std::string> carried = absl::StrSplit(kCarried, ' ');
  for (const auto& [path, text] : EachField(*ControllerCall::descriptor())) {
    auto call = FromText<ControllerCall>(text);
    if (RequestFieldOf(call) == nullptr) call.mutable_alter_topic();
    const absl::Status fits = CheckFitsFlatForm(call);
    if (carried.erase(path) > 0 || DecidesNothing(path)) {
      EXPECT_EQ(fits, absl::OkStatus()) << path;
    } else {
      EXPECT_EQ(ReasonOf(fits), Reason::UNSUPPORTED_FEATURE) << path << " would be dropped";
    }
  }
  EXPECT_THAT(carried, testing::IsEmpty());
}

TEST(FlatCallTest, ARefusalNamesTheField) {
  const auto call = FromText<ControllerCall>("move_partition { topic: 't' accept_loss: true }");
  EXPECT_THAT(MessageOf(CheckFitsFlatForm(call)), testing::HasSubstr("accept_loss"));
}

// The right-hand sides are what release 0.7.0 sends.
TEST(FlatCallTest, EachOperationHasTheFormOfTheOldRelease) {
  const std::map<std::string, std::string> forms = {
      {"create_topic { name: 't' partitions: 2 replication_factor: 3 validate_only: true "
       "settings { name: 'a' value: 'b' } } kafka { kafka_ranges: true assignments { nodes: 3 } }",
       "operation: 1 name: 't' partitions: 2 replication_factor: 3 validate_only: true "
       "set { name: 'a' value: 'b' } kafka_ranges: true assignments { nodes: 3 }"},
      {"alter_topic { name: 't' id: 'i' set { name: 'a' } unset: 'c' replication_factor: 2 } "
       "kafka { replace_settings: true append { name: 'd' } subtract { name: 'f' } }",
       "operation: 2 name: 't' id: 'i' set { name: 'a' } unset: 'c' replication_factor: 2 "
       "replace_settings: true append { name: 'd' } subtract { name: 'f' }"},
      {"add_partitions { name: 't' id: 'i' partitions: 4 validate_only: true } kafka {}",
       "operation: 3 name: 't' id: 'i' partitions: 4 validate_only: true"},
      {"delete_topic { name: 't' id: 'i' } kafka {}", "operation: 4 name: 't' id: 'i'"},
      {"move_partition { topic: 't' partition: 5 replica_nodes: [3, 1] } kafka { any_count: true }",
       "operation: 5 name: 't' partitions: 5 assignments { nodes: [3, 1] } any_count: true"},
      {"move_partition { topic: 't' } kafka { cancel: true }",
       "operation: 5 name: 't' assignments {} cancel: true"},
      {"ensure_topic { name: 't' partitions: 7 } kafka {}", "operation: 6 name: 't' partitions: 7"},
      {"alter_broker_settings { set { name: 'a' } } kafka {}",
       "operation: 80 set { name: 'a' } assignments { nodes: 0 }"},
      {"describe_quorum {} kafka {}", "operation: 81"}};
  for (const auto& [call_text, flat_text] : forms) {
    const auto call = FromText<ControllerCall>(call_text);
    const auto flat = FromText<internal::v1::ForwardRequest>(flat_text);
    EXPECT_EQ(WriteFlatForm(call).SerializeAsString(), flat.SerializeAsString()) << call_text;
    EXPECT_EQ(ReadFlatForm(flat).value().SerializeAsString(), call.SerializeAsString())
        << flat_text;
  }
}

TEST(FlatCallTest, TheConfigOfANewTopicBecomesItsFirstSettings) {
  const auto flat = WriteFlatForm(FromText<ControllerCall>(
      "create_topic { config { segment_bytes: 65536 } settings { name: 'a' } }"));
  ASSERT_EQ(flat.set_size(), 2);
  EXPECT_EQ(flat.set(0).name(), "segment.bytes");
  EXPECT_EQ(flat.set(0).value(), "65536");
}

TEST(FlatCallTest, AMalformedFormIsRefused) {
  const auto reason = [](const std::string& text) {
    return ReasonOf(ReadFlatForm(FromText<internal::v1::ForwardRequest>(text)).status());
  };
  EXPECT_EQ(reason(""), Reason::UNSUPPORTED_FEATURE);
  EXPECT_EQ(reason("operation: 5"), Reason::INVALID_REQUEST);
  EXPECT_EQ(reason("operation: 80 assignments {}"), Reason::INVALID_REQUEST);
}

}  // namespace
}  // namespace varve::server
