# How a project that is built with CMake uses Posthorn, when that is installed.
cmake_minimum_required(VERSION 3.18)
project(tally CXX)

find_package(posthorn 0.1 CONFIG REQUIRED)

add_executable(tally tally.cpp)
target_link_libraries(tally PRIVATE posthorn::posthorn)
posthorn_generate(tally tally.capnp)
