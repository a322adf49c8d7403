#include "server/api/feature_level.h"

namespace varve::server {

const uint32_t kMaxFeatureLevel = kFeatureLevel10;

}  // namespace varve::server
