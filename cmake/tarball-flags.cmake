# scripts/package passes this file as CMAKE_PROJECT_INCLUDE when it compiles the tarball's programs.
# They are stripped, so debug information would only cost time. conda-forge hardens its libraries in the same way.
add_compile_options(-g0 -fstack-protector-strong)
add_link_options(-Wl,-z,relro,-z,now)
