// The parts of a support bundle that need no running node.
#pragma once

#include "base/result.hpp"

#include <boost/json/object.hpp>

#include <filesystem>

namespace posthorn {

// Describes the machine on which the command runs.
[[nodiscard]] boost::json::object machine_report();

// Lists the names, sizes and owners of up to 1,000 files. The only file that it reads is the node's last error.
[[nodiscard]] result<boost::json::object> data_directory_report(const std::filesystem::path& directory,
                                                                bool keeps_error_texts);

}  // namespace posthorn
