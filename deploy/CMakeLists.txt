# Installs the operator's files in the component "server"; server/ installs the program itself. The configuration
# is installed only as an example, because an upgrade must not overwrite the one in /etc.
include(GNUInstallDirs)
set(varve_share ${CMAKE_INSTALL_DATADIR}/varve)
install(FILES config/varved.yaml DESTINATION ${varve_share} COMPONENT server)
install(DIRECTORY prometheus grafana DESTINATION ${varve_share} COMPONENT server)
install(PROGRAMS local_cluster.sh DESTINATION ${varve_share} COMPONENT server)
install(DIRECTORY ${CMAKE_SOURCE_DIR}/docs/ DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT server
  FILES_MATCHING PATTERN "*.md")
install(FILES systemd/varve.sysusers DESTINATION lib/sysusers.d RENAME varve.conf COMPONENT server)
install(FILES systemd/varve.tmpfiles DESTINATION lib/tmpfiles.d RENAME varve.conf COMPONENT server)
# The unit is generated at install time, because --prefix may differ from the configured prefix.
install(CODE "
  set(bin \"\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_BINDIR}\")
  set(docs \"\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_DOCDIR}\")
  configure_file(\"${CMAKE_CURRENT_SOURCE_DIR}/systemd/varved.service.in\"
    \"${CMAKE_CURRENT_BINARY_DIR}/varved.service\" @ONLY)
  file(INSTALL DESTINATION \"\${CMAKE_INSTALL_PREFIX}/lib/systemd/system\" TYPE FILE
    FILES \"${CMAKE_CURRENT_BINARY_DIR}/varved.service\")" COMPONENT server)
