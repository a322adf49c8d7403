# Simulated seams: what the simulator and the tests put in place of threads, clocks and disks.
varve_library(varve_common_sim
  SOURCES
    ../../tests/support/sim/faulty_file.cc
    ../../tests/support/sim/faulty_file_system.cc
    ../../tests/support/sim/sim_content.cc
    ../../tests/support/sim/sim_disk.cc
    ../../tests/support/sim/sim_file.cc
    ../../tests/support/sim/sim_file_system.cc
    ../../tests/support/sim/sim_names.cc
    ../../tests/support/sim/sim_scheduler.cc
  DEPS varve_common
  ALONE ../../tests/support/sim/sim_file.cc ../../tests/support/sim/sim_file_system.cc)
