#include "client/cli/core/cli_error.h"
#include "client/cli/move/message_source.h"

namespace varve::cli {

Result<std::unique_ptr<MessageSource>> OpenMessageSource(const SourceAddress&) {
  return LocalError("this program was built without librabbitmq", 0,
                    "Use varve's package, or install librabbitmq-dev and build it again.");
}

}  // namespace varve::cli
