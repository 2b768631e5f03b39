# Posthorn's library for a project that is built with CMake, from this tree:
#
#   include(FetchContent)
#   FetchContent_Declare(posthorn GIT_REPOSITORY … GIT_TAG main)
#   FetchContent_MakeAvailable(posthorn)
#   target_link_libraries(bank PRIVATE posthorn::posthorn)
#   posthorn_generate(bank bank.capnp)
#
# Meson builds it, as it builds everything here; this file calls Meson, and then is what find_package(posthorn) gives.
cmake_minimum_required(VERSION 3.24)
project(posthorn LANGUAGES CXX)

set(POSTHORN_PACKAGE_CACHE "" CACHE PATH "A folder with the archives of CAF and raft, where there is no network: docs/internals/building.md")
set(POSTHORN_MESON_OPTIONS "" CACHE STRING "Options for meson setup, such as -Doptimization=0")
find_program(POSTHORN_MESON meson REQUIRED)
mark_as_advanced(POSTHORN_MESON)

set(build "${CMAKE_CURRENT_BINARY_DIR}/meson")
set(installed "${CMAKE_CURRENT_BINARY_DIR}/installed")
if(POSTHORN_PACKAGE_CACHE)
  file(COPY "${POSTHORN_PACKAGE_CACHE}/" DESTINATION "${CMAKE_CURRENT_SOURCE_DIR}/subprojects/packagecache")
endif()
if(NOT EXISTS "${build}/build.ninja")
  message(STATUS "Posthorn: meson setup")
  execute_process(
    COMMAND "${CMAKE_COMMAND}" -E env "CXX=${CMAKE_CXX_COMPILER_LAUNCHER} ${CMAKE_CXX_COMPILER}" "${POSTHORN_MESON}" setup "${build}"
      "${CMAKE_CURRENT_SOURCE_DIR}" "--prefix=${installed}" --libdir=lib -Dtests=false -Dwerror=false -Dunity=on -Dunity_size=30
      ${POSTHORN_MESON_OPTIONS}
    RESULT_VARIABLE failed OUTPUT_VARIABLE said ERROR_VARIABLE said)
  if(failed)
    file(REMOVE_RECURSE "${build}")
    message(FATAL_ERROR "Posthorn cannot be configured:\n${said}")
  endif()
endif()

# The library is built with the project, and its headers are there before anything that needs them is compiled.
add_custom_target(posthorn_library
  COMMAND "${CMAKE_COMMAND}" -E env "NINJA_STATUS=posthorn: %p " "${POSTHORN_MESON}" compile -C "${build}"
    deploy/posthorn:shared_library
  COMMAND "${POSTHORN_MESON}" install -C "${build}" --no-rebuild --only-changed --quiet --tags runtime,devel
  BYPRODUCTS "${installed}/lib/libposthorn.so"
  USES_TERMINAL VERBATIM)
foreach(name posthorn-config.cmake posthorn-config-version.cmake)
  configure_file("${build}/deploy/${name}" "${installed}/lib/cmake/posthorn/${name}" COPYONLY)
endforeach()
file(MAKE_DIRECTORY "${installed}/include/posthorn")

set(CMAKE_FIND_PACKAGE_TARGETS_GLOBAL TRUE)
find_package(posthorn CONFIG REQUIRED PATHS "${installed}" NO_DEFAULT_PATH)
add_dependencies(posthorn::posthorn posthorn_library)
# posthorn_generate reads it, wherever it is called.
set(posthorn_INCLUDE_DIR "${posthorn_INCLUDE_DIR}" CACHE INTERNAL "")
