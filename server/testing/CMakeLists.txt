# libvarve-testing.so: brokers within the process of a user's test. Exports its API alone, as libvarve.so does, and
# takes Status from there.
add_library(varve_testing SHARED local_broker.cc local_cluster.cc test_cluster.cc)
varve_cold_target(varve_testing)
add_library(varve::testing ALIAS varve_testing)
varve_link_private_grpc(varve_testing)
target_link_libraries(varve_testing PUBLIC varve::client PRIVATE varve_server_process)
set_target_properties(varve_testing PROPERTIES OUTPUT_NAME varve-testing VERSION ${PROJECT_VERSION}
  SOVERSION ${PROJECT_VERSION} EXPORT_NAME testing INSTALL_RPATH $ORIGIN)
target_include_directories(varve_testing PUBLIC
  $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include> $<INSTALL_INTERFACE:include>)
target_link_options(varve_testing PRIVATE -Wl,-Bsymbolic
  -Wl,--version-script=${CMAKE_CURRENT_SOURCE_DIR}/testing.map)
set_property(TARGET varve_testing APPEND PROPERTY LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/testing.map)

# Beside the component client, whose varveConfig.cmake finds it.
include(GNUInstallDirs)
install(TARGETS varve_testing EXPORT varveTestingTargets COMPONENT testing
  LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT testing NAMELINK_COMPONENT testing)
install(FILES include/varve/testing.h DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/varve COMPONENT testing)
install(EXPORT varveTestingTargets NAMESPACE varve:: DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/varve COMPONENT testing)
