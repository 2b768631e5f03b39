// Keeps an exception of the program's callback from ending the library's thread.
#pragma once

#include "base/exception_text.hpp"

#include <cstdio>
#include <string>

namespace posthorn {

// Reports an exception on standard error, because the callback may be the program's log.
template <class Callback, class Argument>
void call_guarded(const char* name, const Callback& callback, const Argument& argument) {
  try {
    callback(argument);
  } catch (...) {
    const auto line =
        std::string{"posthorn: the callback `"} + name + "` has failed: " + current_exception_text() + '\n';
    (void)std::fputs(line.c_str(), stderr);
  }
}

}  // namespace posthorn
