#include "server/listeners/grpc/services/reflection.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <grpcpp/support/status.h>

#include <set>
#include <string>
#include <vector>

#include "common/base/check.h"
#include "varve/internal/v1/health.pb.h"
#include "varve/v1/error.pb.h"

namespace varve::server {
namespace {

using google::protobuf::DescriptorPool;
using google::protobuf::DescriptorProto;
using google::protobuf::FileDescriptor;
using google::protobuf::FileDescriptorProto;
using varve::internal::reflection::ServerReflectionRequest;
using varve::internal::reflection::ServerReflectionResponse;

// Moves the declarations of a file to another package.
class PackageRenamer {
 public:
  PackageRenamer(const std::string& from, const std::string& to)
      : from_("." + from + "."), to_("." + to + ".") {}

  void Rename(FileDescriptorProto* file) const {
    for (DescriptorProto& message : *file->mutable_message_type()) Rename(&message);
    for (auto& service : *file->mutable_service()) {
      for (auto& method : *service.mutable_method()) {
        Rename(method.mutable_input_type());
        Rename(method.mutable_output_type());
      }
    }
  }

 private:
  void Rename(std::string* type) const {
    if (type->starts_with(from_)) type->replace(0, from_.size(), to_);
  }
  void Rename(DescriptorProto* message) const {
    for (auto& field : *message->mutable_field())
      if (field.has_type_name()) Rename(field.mutable_type_name());
    for (DescriptorProto& nested : *message->mutable_nested_type()) Rename(&nested);
  }

  const std::string from_;
  const std::string to_;
};

void SetReflectionError(grpc::StatusCode code, const char* message, ServerReflectionResponse* out) {
  out->mutable_error_response()->set_error_code(code);
  out->mutable_error_response()->set_error_message(message);
}

// The file comes first, and then all files that it imports.
void SetReflectedFile(const FileDescriptor* file, ServerReflectionResponse* out) {
  if (file == nullptr)
    return SetReflectionError(grpc::StatusCode::NOT_FOUND, "no such file or symbol", out);
  std::vector<const FileDescriptor*> files = {file};
  std::set<const FileDescriptor*> seen = {file};
  for (size_t next = 0; next < files.size(); ++next) {
    const FileDescriptor& current = *files[next];
    FileDescriptorProto copy;
    current.CopyTo(&copy);
    out->mutable_file_descriptor_response()->add_file_descriptor_proto(copy.SerializeAsString());
    for (int i = 0; i < current.dependency_count(); ++i)
      if (seen.insert(current.dependency(i)).second) files.push_back(current.dependency(i));
  }
}

}  // namespace

// A pool of its own: the process's pool also holds the messages between brokers and on disk.
// Constant after construction.
class PublishedFiles {
 public:
  explicit PublishedFiles(const std::set<std::string>& services) {
    // The standard services are declared under other names, and are added below.
    for (const std::string& name : services)
      if (const auto* service = DescriptorPool::generated_pool()->FindServiceByName(name))
        Add(*service->file());
    AddAs(*v1::ErrorInfo::descriptor()->file(), "google.rpc", "google/rpc/error_details.proto");
    AddAs(*internal::health::HealthCheckRequest::descriptor()->file(), "grpc.health.v1",
          "grpc/health/v1/health.proto");
    const FileDescriptor& reflection = *ServerReflectionRequest::descriptor()->file();
    AddAs(reflection, "grpc.reflection.v1", "grpc/reflection/v1/reflection.proto");
    AddAs(reflection, "grpc.reflection.v1alpha", "grpc/reflection/v1alpha/reflection.proto");
  }

  [[nodiscard]] const DescriptorPool& pool() const { return pool_; }
  [[nodiscard]] const std::set<std::string>& services() const { return services_; }

 private:
  void Add(const FileDescriptor& file) {
    if (pool_.FindFileByName(file.name()) == nullptr)
      AddAs(file, std::string(file.package()), std::string(file.name()));
  }
  void AddAs(const FileDescriptor& file, const std::string& package, const std::string& name) {
    for (int i = 0; i < file.dependency_count(); ++i) Add(*file.dependency(i));
    FileDescriptorProto copy;
    file.CopyTo(&copy);
    copy.set_name(name);
    copy.set_package(package);
    PackageRenamer(std::string(file.package()), package).Rename(&copy);
    const FileDescriptor* built = pool_.BuildFile(copy);
    VARVE_CHECK(built != nullptr, "the descriptor of ", name, " does not build");
    for (int i = 0; i < built->service_count(); ++i)
      services_.emplace(built->service(i)->full_name());
  }

  DescriptorPool pool_;
  std::set<std::string> services_;
};

ServiceReflection::ServiceReflection() = default;
ServiceReflection::~ServiceReflection() = default;

ServerReflectionResponse ServiceReflection::Answer(const ServerReflectionRequest& request) {
  std::call_once(built_, [this] { files_ = std::make_unique<PublishedFiles>(names_); });
  const PublishedFiles& published = *files_;
  const DescriptorPool& pool = published.pool();
  ServerReflectionResponse out;
  out.set_valid_host(request.host());
  *out.mutable_original_request() = request;
  switch (request.message_request_case()) {
    case ServerReflectionRequest::kFileByFilename:
      SetReflectedFile(pool.FindFileByName(request.file_by_filename()), &out);
      break;
    case ServerReflectionRequest::kFileContainingSymbol:
      SetReflectedFile(pool.FindFileContainingSymbol(request.file_containing_symbol()), &out);
      break;
    case ServerReflectionRequest::kFileContainingExtension:
      SetReflectionError(grpc::StatusCode::NOT_FOUND, "no message has extensions", &out);
      break;
    case ServerReflectionRequest::kAllExtensionNumbersOfType:
      if (const auto* type = pool.FindMessageTypeByName(request.all_extension_numbers_of_type()))
        out.mutable_all_extension_numbers_response()->set_base_type_name(type->full_name());
      else
        SetReflectionError(grpc::StatusCode::NOT_FOUND, "no such type", &out);
      break;
    case ServerReflectionRequest::kListServices:
      for (const std::string& name : published.services())
        out.mutable_list_services_response()->add_service()->set_name(name);
      break;
    case ServerReflectionRequest::MESSAGE_REQUEST_NOT_SET:
      SetReflectionError(grpc::StatusCode::UNIMPLEMENTED, "the request is of no known kind", &out);
      break;
  }
  return out;
}

}  // namespace varve::server
