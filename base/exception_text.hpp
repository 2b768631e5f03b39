// Describes an exception for the log, or as the reason of a failure. Its nested exceptions follow as causes, as in the
// SDKs, and the frames of all of them come last (base/stack_trace.hpp):
//
//   cannot price the order (cause: no price for lamp (cause: map::at)) | at shop.cpp:12
//
// Limits    8 causes, each with 300 bytes of text and 300 bytes of frames.
#pragma once

#include <exception>
#include <string>

namespace posthorn {

[[nodiscard]] std::string exception_text(const std::exception& thrown);

// These describe the exception that is being handled. Call them only inside a catch block.
[[nodiscard]] std::string current_exception_text();
// `unknown` describes an exception that is neither a std::exception nor a kj::Exception.
[[nodiscard]] std::string current_exception_text(const char* unknown);

}  // namespace posthorn
