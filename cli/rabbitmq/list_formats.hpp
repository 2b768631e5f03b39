// Formats lists as RabbitMQ's tools do, for scripts that parse them.
//
// Threads   pure functions.
#pragma once

#include <boost/json/value.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct printed_list {
  std::vector<std::string> columns;
  std::vector<std::vector<boost::json::value>> rows;  // each has as many values as there are columns
};

// Formats of rabbitmqctl: table, pretty_table, csv, json; of rabbitmqadmin: boxes (its table), tsv, kvp, long, bash, raw_json,
// pretty_json. A list without rows has no titles either.
[[nodiscard]] std::string formatted(const printed_list& list, std::string_view format,
                                    bool has_titles = true);

}  // namespace posthorn
