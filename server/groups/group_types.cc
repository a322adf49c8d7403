#include "server/groups/group_types.h"

namespace varve::server {

std::string_view NameOf(GroupType type) {
  switch (type) {
    case GroupType::kNative:
      return "native";
    case GroupType::kClassic:
      return "classic";
    case GroupType::kConsumer:
      return "consumer";
    case GroupType::kShare:
      return "share";
    case GroupType::kNone:
      break;
  }
  return "";
}

}  // namespace varve::server
