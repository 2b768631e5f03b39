// Describes an exception for the log.
#pragma once

#include <exception>
#include <string>

namespace posthorn {

// Returns the message of the exception that is being handled. Call it only inside a catch block.
[[nodiscard]] inline std::string current_exception_text() {
  try {
    throw;
  } catch (const std::exception& thrown) {
    return thrown.what();
  } catch (...) {
    return "an exception that is not a std::exception";
  }
}

}  // namespace posthorn
