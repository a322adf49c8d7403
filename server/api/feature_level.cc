#include "server/api/feature_level.h"

namespace varve::server {

const uint32_t kMaxFeatureLevel = kFeatureLevel6;

}  // namespace varve::server
