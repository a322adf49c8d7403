// Finds files of the source tree for tests that read them.
#ifndef VARVE_TESTS_SUPPORT_SOURCE_PATH_H_
#define VARVE_TESTS_SUPPORT_SOURCE_PATH_H_

#include <string>

namespace varve {

// Returns the absolute path of `relative`. It is a function and not a macro, so that all checkouts
// compile a test to the same object.
std::string SourcePath(const std::string& relative);

}  // namespace varve

#endif  // VARVE_TESTS_SUPPORT_SOURCE_PATH_H_
