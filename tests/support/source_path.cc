#include "tests/support/source_path.h"

namespace varve {

std::string SourcePath(const std::string& relative) { return VARVE_SOURCE_DIR "/" + relative; }

}  // namespace varve
