// Reports the outcome of an import for each object in the file, by comparing the node's definitions before
// and after it.
//
// Threads   a plain value.
#pragma once

#include "access/definitions/definitions.hpp"

#include <boost/json/array.hpp>

#include <cstddef>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

namespace posthorn::http {

class import_outcomes {
public:
  // With `vhost`, the exchanges, queues and bindings of the file are for that virtual host, whatever the file says.
  import_outcomes(definitions file, const std::optional<std::string>& vhost, definitions before);

  // Each entry has a `kind`, the fields that name the object, and its `outcome`: created, changed, unchanged or left_out.
  [[nodiscard]] boost::json::array list(definitions after) const;

private:
  // An object's key is the JSON of the fields that name it.
  std::vector<std::string> wanted_;
  std::unordered_map<std::string, std::size_t> before_;  // key -> hash of the object's whole definition
};

}  // namespace posthorn::http
