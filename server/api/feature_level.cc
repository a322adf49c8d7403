#include "server/api/feature_level.h"

namespace varve::server {

const uint32_t kMaxFeatureLevel = kFeatureLevel11;

}  // namespace varve::server
