// The options by which `posthorn workflows search` and `posthorn jobs` select runs.
#pragma once

#include "cli/command.hpp"

#include <boost/json/object.hpp>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace posthorn {

struct run_filter_options {
  std::string workflow;
  std::vector<std::string> states;
  std::map<std::string, std::string> attributes;
  std::map<std::string, std::int64_t> times;  // The keys are fields of the API, such as "started_from".

  // The command keeps a pointer to this object.
  void add_to(CLI::App& command);
  [[nodiscard]] std::string query() const;
  [[nodiscard]] boost::json::object json() const;
};

// Returns a sentence such as "at least 100,000 runs match" for the response of /api/runs/count.
[[nodiscard]] std::string matches_in_words(const boost::json::value& counted);

}  // namespace posthorn
