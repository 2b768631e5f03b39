// Lets an example also take its directory and its ports without flags, as in `booking data 5672`.
#pragma once

#include <posthorn/posthorn.hpp>

#include <cstddef>
#include <string>
#include <vector>

namespace example {

// Each of the first arguments gets one of `prefixes`, up to the first flag.
template <class Service>
int run(int argc, char** argv, std::vector<std::string> prefixes, const Service& service,
        const posthorn::run_options& options) {
  std::vector<const char*> arguments{argv, argv + argc};
  for (std::size_t n = 1; n < arguments.size() && n <= prefixes.size() && arguments[n][0] != '-'; ++n)
    arguments[n] = prefixes[n - 1].append(arguments[n]).c_str();
  return posthorn::run(argc, arguments.data(), service, options);
}

}  // namespace example
