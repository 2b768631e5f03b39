#include "cli/command_line.hpp"
#include "cli/terminal/ending_signals.hpp"
#include "node/standard_output.hpp"

#include <filesystem>
#include <iostream>
#include <string>

int main(int argc, char** argv) {
  const posthorn::standard_output checked;
  posthorn::end_on_signals();
  const auto called = argc > 0 ? std::filesystem::path{argv[0]}.filename().string() : std::string{};
  return posthorn::run_called_as(called, {argv + 1, argv + argc}, std::cout, std::cerr);
}
