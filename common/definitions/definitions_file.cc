#include "common/definitions/definitions_file.h"

#include <algorithm>
#include <functional>
#include <map>
#include <string_view>
#include <utility>

#include "absl/strings/str_join.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/definitions/users.h"

namespace varve::definitions {
namespace {

constexpr size_t kMaxImportedNameBytes = 255;

// Members that describe the export itself.
constexpr std::string_view kDescriptiveMembers[] = {
    "description",     "explanation",
    "limits",  // "parameters" repeats them
    "metadata",        "original_cluster_name", "original_vhost_name",        "product_name",
    "product_version", "rabbit_version",        "rabbitmq_definition_format", "rabbitmq_version",
    kNotExportedKey};

bool ArgumentHasEffect(std::string_view name) {
  return name == "x-max-priority" || name == "x-single-active-consumer" || name == "x-queue-type" ||
         name.starts_with("x-varve-") ||
         (name.starts_with("x-") && IsSharedSetting(name.substr(2)));
}

bool PolicyKeyHasEffect(std::string_view key, std::string_view apply_to) {
  return (IsSharedSetting(key) || key.starts_with("varve-")) && apply_to != "streams" &&
         (apply_to == "all" || (key == "alternate-exchange") == (apply_to == "exchanges"));
}

std::string JoinedWords(const std::vector<std::string>& words) {
  return EscapeText(absl::StrJoin(words, ", "), 256);
}

class DefinitionsReader {
 public:
  explicit DefinitionsReader(std::string target) : target_(std::move(target)) {}

  // `outline` is the file without the entries of its arrays.
  absl::Status ReadOutline(const Json& outline);
  absl::Status ReadEntry(const std::string& member, const Json& entry);
  absl::StatusOr<Definitions> Finish();

 private:
  enum class Scope : uint8_t { kBroker, kVirtualHost };
  struct Section {
    std::string_view member;
    std::string_view kind;
    Scope scope;
    void (DefinitionsReader::*read)(Fields&);
  };
  static const Section* FindSection(std::string_view member);

  void ReadVirtualHost(Fields& fields) { AddVirtualHost(HostIn(fields, "name"), fields); }
  void AddVirtualHost(const std::string& name, Fields& fields);
  void ReadUserEntry(Fields& fields);
  void ReadUserPermission(Fields& fields) { AddPermission(/*topic=*/false, fields); }
  void ReadTopicPermission(Fields& fields) { AddPermission(/*topic=*/true, fields); }
  void AddPermission(bool topic, Fields& fields);
  void ReadParameter(Fields& fields);
  void ReadGlobalParameter(Fields& fields);
  void ReadPolicyEntry(Fields& fields) { AddPolicy(EntityIn(fields), fields, false); }
  void AddPolicy(const EntityName& name, Fields& fields, bool operator_policy);
  void ReadQueueEntry(Fields& fields);
  void ReadExchangeEntry(Fields& fields);
  void ReadBindingEntry(Fields& fields);

  static std::string NameIn(Fields& fields, const std::string& key);
  static std::string HostIn(Fields& fields, const std::string& key);
  EntityName EntityIn(Fields& fields, const std::string& key = "name");
  // False for an entry that repeats an earlier one. It refuses one that contradicts an earlier one.
  bool IsFirst(const EntityName& name, Fields& fields);
  void Omit(const EntityName& name, std::string reason) {
    out_.omissions.push_back({std::string(kind_), name.virtual_host, name.name, std::move(reason)});
  }
  void OmitAsIntended(const EntityName& name, std::string reason) {
    Omit(name, std::move(reason));
    out_.omissions.back().intended = true;
  }

  std::string target_;  // empty: the entries name their virtual hosts
  bool whole_broker_ = false;
  std::string_view kind_;        // of the current entry
  const Json* entry_ = nullptr;  // the current entry
  std::map<std::string, size_t> positions_;
  std::map<std::string, size_t> seen_;  // by kind and name, a hash of the entry
  size_t outside_target_ = 0;
  std::map<std::string, size_t> idle_arguments_;  // how many queues have each
  Definitions out_;
};

const DefinitionsReader::Section* DefinitionsReader::FindSection(std::string_view member) {
  using enum Scope;
  using Reader = DefinitionsReader;
  static constexpr Section kSections[] = {
      {"vhosts", "virtual host", kBroker, &Reader::ReadVirtualHost},
      {"users", "user", kBroker, &Reader::ReadUserEntry},
      {"permissions", "permission of", kBroker, &Reader::ReadUserPermission},
      {"topic_permissions", "topic permission of", kBroker, &Reader::ReadTopicPermission},
      {"global_parameters", "global parameter", kBroker, &Reader::ReadGlobalParameter},
      {"parameters", "parameter", kVirtualHost, &Reader::ReadParameter},
      {"policies", "policy", kVirtualHost, &Reader::ReadPolicyEntry},
      {"queues", "queue", kVirtualHost, &Reader::ReadQueueEntry},
      {"exchanges", "exchange", kVirtualHost, &Reader::ReadExchangeEntry},
      {"bindings", "binding", kVirtualHost, &Reader::ReadBindingEntry}};
  const Section* found = std::ranges::find(kSections, member, &Section::member);
  return found == std::end(kSections) ? nullptr : found;
}

absl::Status DefinitionsReader::ReadOutline(const Json& outline) {
  Fields fields(outline);
  bool any_section = false;
  for (const auto& member : outline.items()) {
    const bool is_section = FindSection(member.key()) != nullptr;
    any_section = any_section || is_section;
    if (is_section && fields.Has(member.key()) && !member.value().is_array())
      fields.Refuse(member.key(), "must be an array");
    if (!is_section && std::ranges::count(kDescriptiveMembers, member.key()) == 0)
      out_.omissions.push_back({"member", "", member.key(), "Definitions have no such member."});
  }
  if (!any_section)
    return MakeError(Reason::INVALID_REQUEST,
                     "the text holds no definitions: it has no member such as \"queues\"");
  whole_broker_ = fields.Has("vhosts");
  if (target_.empty() && !whole_broker_ && fields.Has("original_vhost_name"))
    target_ = HostIn(fields, "original_vhost_name");
  kind_ = "virtual host";
  entry_ = &outline;
  if (!target_.empty()) AddVirtualHost(target_, fields);
  return fields.status();
}

absl::Status DefinitionsReader::ReadEntry(const std::string& member, const Json& entry) {
  const Section* section = FindSection(member);
  if (section == nullptr) return absl::OkStatus();
  const size_t position = ++positions_[member];
  kind_ = section->kind;
  entry_ = &entry;
  Fields fields(entry);
  const bool is_target = member == "vhosts" && fields.Text("name", "") == target_;
  if (!target_.empty() && !is_target &&
      (section->scope == Scope::kBroker ||
       (whole_broker_ && fields.Text("vhost", target_) != target_))) {
    ++outside_target_;
  } else {
    (this->*section->read)(fields);
  }
  if (fields.status().ok()) return absl::OkStatus();
  return AddContext(fields.status(), StrCat("entry ", position, " of \"", member, "\""));
}

std::string DefinitionsReader::NameIn(Fields& fields, const std::string& key) {
  std::string name = fields.Text(key);
  if (name.size() > kMaxImportedNameBytes)
    fields.Refuse(key, StrCat("has more than ", kMaxImportedNameBytes, " bytes"));
  return name;
}

std::string DefinitionsReader::HostIn(Fields& fields, const std::string& key) {
  std::string name = NameIn(fields, key);
  // The API would read these as "/" and as every virtual host.
  if (name.empty() || name == "*") fields.Refuse(key, "must not be empty or \"*\"");
  return name;
}

EntityName DefinitionsReader::EntityIn(Fields& fields, const std::string& key) {
  if (!target_.empty()) return {target_, NameIn(fields, key)};
  if (!fields.Has("vhost") && !whole_broker_)
    fields.Refuse("vhost",
                  "is missing, as in the export of one virtual host; name the virtual host to "
                  "import it into (--vhost)");
  return {HostIn(fields, "vhost"), NameIn(fields, key)};
}

bool DefinitionsReader::IsFirst(const EntityName& name, Fields& fields) {
  const size_t hash = std::hash<std::string>()(Dump(*entry_));
  const auto [at, first] = seen_.emplace(
      StrCat(kind_, ":", name.virtual_host.size(), ":", name.virtual_host, name.name), hash);
  if (at->second != hash) fields.Refuse(name.name, "is defined twice, in different ways");
  return first && fields.status().ok();
}

void DefinitionsReader::AddVirtualHost(const std::string& name, Fields& fields) {
  if (target_.empty() && !IsFirst({"", name}, fields)) return;
  v1::CreateVirtualHostRequest request = definitions::ReadVirtualHost(name, fields);
  if (request.settings().default_queue_type() == "stream") {
    request.mutable_settings()->clear_default_queue_type();
    Omit({"", name}, "Its default queue type is left out, because varve has no streams.");
  }
  if (!target_.empty()) {
    // The entry of a whole broker's export replaces the request that the outline has made.
    out_.virtual_hosts.clear();
    if (!fields.Has("description") && !fields.Has("metadata") && !fields.Has("name"))
      request.clear_settings();
  }
  out_.virtual_hosts.push_back(std::move(request));
}

void DefinitionsReader::ReadUserEntry(Fields& fields) {
  const EntityName name{"", fields.Text("name")};
  if (!IsFirst(name, fields)) return;
  if (!IsUserName(name.name))
    return Omit(name,
                "It is left out. A name has 1 to 128 bytes without ':', and is neither \"*\" nor "
                "\"anonymous\".");
  UserDefinition user = ReadUser(name.name, fields);
  if (!user.hash_problem.empty())
    Omit(name, StrCat("Its password hash is left out, because it ", user.hash_problem,
                      ". Give it a password with 'varve user set-password'."));
  if (name.name == "guest" && (user.request.has_password() || user.request.has_password_hash())) {
    OmitAsIntended(
        name,
        "Its password is left out, because RabbitMQ admits this user only from its own machine, "
        "and varve would admit it from any. To allow that, use 'varve user set-password'.");
    user.request.clear_password();
    user.request.clear_password_hash();
  }
  out_.users.push_back(std::move(user.request));
  v1::Limit owner;
  owner.set_user(name.name);
  for (v1::AlterLimitRequest& limit : ReadLimits(owner, "limits", fields))
    out_.limits.push_back(std::move(limit));
}

void DefinitionsReader::AddPermission(bool topic, Fields& fields) {
  const EntityName name{HostIn(fields, "vhost"), fields.Text("user")};
  const v1::Permission permission = ReadPermission(name.name, name.virtual_host, topic, fields);
  if (!IsFirst(
          {name.virtual_host, topic ? StrCat(name.name, ":", permission.exchange()) : name.name},
          fields))
    return;
  if (!IsUserName(name.name)) return Omit(name, "It is left out, because no user has that name.");
  *out_.permissions.emplace_back().mutable_permission() = permission;
}

void DefinitionsReader::ReadParameter(Fields& fields) {
  const EntityName name = EntityIn(fields);
  if (fields.Text("component") == "operator_policy") {
    kind_ = "operator policy";
    Fields value(fields.Object("value"));
    AddPolicy(name, value, /*operator_policy=*/true);
    if (!value.status().ok())
      fields.Refuse("value", StrCat("is not valid: ", MessageOf(value.status())));
    return;
  }
  if (fields.Text("component") == "vhost-limits") {
    v1::Limit owner;
    owner.set_virtual_host(name.virtual_host);
    for (v1::AlterLimitRequest& limit : ReadLimits(owner, "value", fields))
      out_.limits.push_back(std::move(limit));
    return;
  }
  // The value may hold a password.
  Omit(name, StrCat("It is left out, because varve has no ",
                    EscapeText(fields.Text("component"), 64), " parameters."));
}

void DefinitionsReader::ReadGlobalParameter(Fields& fields) {
  const std::string name = fields.Text("name");
  const bool empty = !fields.Has("value") || entry_->at("value").empty();
  if (name != "internal_cluster_id" && !empty)
    OmitAsIntended({"", name}, "It is left out, because varve has no global parameters.");
}

// The keys decide which queue types the policy reaches, so none of them may be left out.
void DefinitionsReader::AddPolicy(const EntityName& name, Fields& fields, bool operator_policy) {
  v1::SetPolicyRequest request = ReadPolicy(name, fields);
  request.set_keep_unknown_keys(true);
  if (operator_policy) SelectOperatorPolicy(request);
  if (!IsFirst(name, fields)) return;
  std::vector<std::string> idle;
  for (const auto& setting : fields.Object("definition").items())
    if (!PolicyKeyHasEffect(setting.key(), request.policy().apply_to()))
      idle.push_back(setting.key());
  if (!idle.empty())
    OmitAsIntended(name,
                   StrCat("These keys are stored, and have no effect: ", JoinedWords(idle), "."));
  if (!request.policy().definition().empty()) out_.policies.push_back(std::move(request));
}

void DefinitionsReader::ReadQueueEntry(Fields& fields) {
  const EntityName name = EntityIn(fields);
  v1::CreateQueueRequest request = ReadQueue(name, /*durable=*/true, fields);
  if (IsFirst(name, fields)) out_.queues.push_back(std::move(request));
  const Json& arguments = fields.Object("arguments");
  const auto type = arguments.find("x-queue-type");
  if (type != arguments.end() && *type == "stream") return;
  for (const auto& argument : arguments.items())
    if (!ArgumentHasEffect(argument.key())) ++idle_arguments_[argument.key()];
}

void DefinitionsReader::ReadExchangeEntry(Fields& fields) {
  const EntityName name = EntityIn(fields);
  v1::CreateExchangeRequest request = ReadExchange(name, /*durable=*/true, fields);
  if (IsFirst(name, fields)) out_.exchanges.push_back(std::move(request));
}

void DefinitionsReader::ReadBindingEntry(Fields& fields) {
  const EntityName source = EntityIn(fields, "source");
  v1::CreateBindingRequest request;
  v1::Binding& binding = *request.mutable_binding();
  binding.set_virtual_host(source.virtual_host);
  binding.set_source(source.name);
  binding.set_destination(NameIn(fields, "destination"));
  const std::string type = fields.Text("destination_type");
  if (type != "queue" && type != "exchange")
    fields.Refuse("destination_type", "must be \"queue\" or \"exchange\"");
  binding.set_to_exchange(type == "exchange");
  if (fields.Has("routing_key")) binding.set_routing_key(NameIn(fields, "routing_key"));
  fields.Table("arguments", binding.mutable_arguments());
  // The default exchange has this binding to every queue.
  if (source.name.empty() && type == "queue" && binding.routing_key() == binding.destination())
    return;
  out_.bindings.push_back(std::move(request));
}

absl::StatusOr<Definitions> DefinitionsReader::Finish() {
  kind_ = "queue argument";
  for (const auto& [name, queues] : idle_arguments_)
    OmitAsIntended({"", name},
                   StrCat("It has no effect in varve. Queues that have it: ", queues, "."));
  kind_ = "other entries";
  if (outside_target_ > 0)
    OmitAsIntended({}, StrCat("Only the entities of virtual host ", QuoteText(target_),
                              " are imported. Entries that are left out: ", outside_target_, "."));
  return std::move(out_);
}

}  // namespace

absl::StatusOr<Definitions> ReadDefinitions(std::string bytes, std::string virtual_host) {
  VARVE_ASSIGN_OR_RETURN(const std::string text, DecodeText(std::move(bytes)));
  // Members that come last can say how to read the entries, so the text is parsed twice.
  VARVE_ASSIGN_OR_RETURN(
      const Json outline,
      ParseJsonObject(text, [](const std::string&, const Json&) { return absl::OkStatus(); }));
  DefinitionsReader reader(std::move(virtual_host));
  VARVE_RETURN_IF_ERROR(reader.ReadOutline(outline));
  VARVE_RETURN_IF_ERROR(
      ParseJsonObject(text, std::bind_front(&DefinitionsReader::ReadEntry, &reader)).status());
  return reader.Finish();
}

}  // namespace varve::definitions
