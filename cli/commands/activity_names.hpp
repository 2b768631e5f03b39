// Names the queues of activities for people. Their addresses end in a position that the node has chosen.
#pragma once

#include "base/answer_field.hpp"
#include "cli/command.hpp"

#include <boost/json/value.hpp>

#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

class activity_names {
public:
  explicit activity_names(const command_context& context) : context_{context} {}

  // Returns "activity card (shard 7)" for card/3579139413 or its path, and any other name unchanged. The name
  // also stays if the user may not list activities.
  [[nodiscard]] std::string label(const std::string& name_or_path) {
    constexpr std::string_view tree = "/actors/";
    const auto name = name_or_path.substr(name_or_path.starts_with(tree) ? tree.size() : 0);
    const auto slash = name.find_last_not_of("0123456789");
    if (slash == std::string::npos || name[slash] != '/') return name_or_path;
    if (!activities_) {
      const auto listed = http_get_json(context_.access, "/api/actors/activities");
      activities_ = listed ? *listed : boost::json::value();
    }
    const auto kind = name.substr(0, slash), id = name.substr(slash + 1);
    const auto& shards = part(*activities_, kind);
    if (!shards.is_object()) return name_or_path;
    if (const auto shard = number_at(shards, id); shard != 0)
      return "activity " + kind + " (shard " + std::to_string(shard) + ')';
    return "activity " + kind + (id == "0" ? "" : " (queue " + id + ')');
  }

private:
  const command_context& context_;
  std::optional<boost::json::value> activities_;  // requested for the first name that ends in a number
};

}  // namespace posthorn
