// Collects the files of a support bundle, and records what it could not get.
//
// Threads   it waits for the node on the calling thread.
// Limits    256 MiB before compression, and 10 s for each request unless --timeout is given.
#pragma once

#include "base/result.hpp"
#include "cli/http_client.hpp"

#include <optional>
#include <string>
#include <vector>

namespace posthorn {

struct bundle_request {
  result<node_access> access;  // an error if the node was not found
  std::string data_dir{};      // empty if the node's directory is not known
  bool keeps_error_texts = false;
};

struct collected_bundle {
  std::string archive{};            // a gzipped tar archive
  std::vector<std::string> gaps{};  // a line for each cause of missing or incomplete files
  std::optional<error> failure{};   // the node did not respond, or rejected the login
};

[[nodiscard]] collected_bundle collect_support_bundle(const bundle_request& request);

}  // namespace posthorn
