# A script for cmake -P: writes the file INPUT as the C++ definition of ApiDescriptorSet() to OUTPUT.
file(READ ${INPUT} digits HEX)
string(REGEX REPLACE "(..)" "\\\\x\\1" bytes "${digits}")
file(WRITE ${OUTPUT} "#include \"server/listeners/console/openapi.h\"\n
using std::string_view_literals::operator\"\"sv;
std::string_view varve::server::ApiDescriptorSet() { return \"${bytes}\"sv; }\n")
