// Warns of two shared versions of Protobuf or gRPC before their initialisers run, because those can
// crash the process before any ordinary code of libvarve could name the cause.
//
// The only code that the loader calls so early is the resolver of an indirect function. The C and
// C++ libraries are not initialised then, so this file uses neither, except for one system call.
#include <link.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace varve::client {
namespace {

// Returns what follows `stem` in the file name of `path`, or null if the name begins otherwise.
const char* AfterStem(const char* path, const char* stem) {
  const char* name = path;
  for (; *path != '\0'; ++path)
    if (*path == '/') name = path + 1;
  for (; *stem != '\0'; ++stem, ++name)
    if (*name != *stem) return nullptr;
  return name;
}

// "32" and "32.0.12" name the same version.
bool IsSameVersion(const char* one, const char* other) {
  for (; *one == *other; ++one, ++other)
    if (*one == '\0') return true;
  return (*one == '\0' && *other == '.') || (*one == '.' && *other == '\0');
}

void WriteToStderr(const char* text) {
  size_t size = 0;
  while (text[size] != '\0') ++size;
  syscall(SYS_write, STDERR_FILENO, text, size);
}

void WarnOfConflict(const char* library, const char* one_path, const char* other_path) {
  WriteToStderr("libvarve: two versions of ");
  WriteToStderr(library);
  WriteToStderr(" are loaded, which can crash this process: ");
  WriteToStderr(one_path);
  WriteToStderr(" and ");
  WriteToStderr(other_path);
  WriteToStderr(
      ". If one came with libvarve, use the libvarve of varve's tarball, or build it against the "
      "program's libraries with CMake's FetchContent.\n");
}

void CompareLoadedVersions(const char* library, const char* stem, const char* variant_stem) {
  const char* first_path = nullptr;
  const char* first_version = nullptr;
  for (const link_map* file = _r_debug.r_map; file != nullptr; file = file->l_next) {
    const char* version = AfterStem(file->l_name, stem);
    if (version == nullptr) version = AfterStem(file->l_name, variant_stem);
    if (version == nullptr) continue;
    if (first_version == nullptr) {
      first_path = file->l_name;
      first_version = version;
    }
    if (!IsSameVersion(first_version, version))
      return WarnOfConflict(library, first_path, file->l_name);
  }
}

}  // namespace

extern "C" {
using VarveLoadHook = void();

VarveLoadHook* VarveResolveLoadHook() {
  CompareLoadedVersions("Protobuf", "libprotobuf.so.", "libprotobuf-lite.so.");
  CompareLoadedVersions("gRPC", "libgrpc.so.", "libgrpc_unsecure.so.");
  return [] {};
}

[[gnu::ifunc("VarveResolveLoadHook")]] void VarveOnLoad();
}

// This call keeps the linker from discarding the indirect function.
[[gnu::constructor]] static void KeepLoadHook() { VarveOnLoad(); }

}  // namespace varve::client
