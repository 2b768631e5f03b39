#include "node/config/setting_faults.hpp"

#include "node/config/rabbitmq_config.hpp"

#include <algorithm>
#include <vector>

namespace posthorn {

std::size_t letters_between(std::string_view a, std::string_view b) {
  std::vector<std::size_t> row(b.size() + 1);
  for (std::size_t j = 0; j <= b.size(); ++j) row[j] = j;
  for (std::size_t i = 1; i <= a.size(); ++i) {
    std::size_t diagonal = std::exchange(row[0], i);
    for (std::size_t j = 1; j <= b.size(); ++j) {
      const std::size_t changed = diagonal + (a[i - 1] == b[j - 1] ? 0U : 1U);
      diagonal = row[j];
      row[j] = std::min({changed, row[j] + 1, row[j - 1] + 1});
    }
  }
  return row.back();
}

namespace {

bool ends_with_key(std::string_view name, std::string_view key) {
  return name == key || (name.ends_with(key) && name[name.size() - key.size() - 1] == '.');
}

}  // namespace

std::string unknown_key(std::string_view name, const std::string& program_name) {
  std::string text = "unknown key " + std::string{name};
  if (name == "app" || name.starts_with("app."))
    return text + ": the table [app] is for the settings that a program declares for its service";
  if (name.ends_with("cluster_name"))
    return text + ": the name is kept in the store: run posthorn set_cluster_name NAME";
  if (name.starts_with("cluster_formation")) return text + ": cluster.nodes lists the nodes of a cluster";
  if (name.starts_with("zmtp.endpoint") || name == "zmtp.listen" || name == "zmtp" ||
      name.starts_with("zeromq"))
    return text + ": each ZeroMQ endpoint is a table [[zmtp.endpoint]], in double brackets";
  if (const auto ours = name_for_rabbitmq_key(name); !ours.empty()) {
    return text + ": this RabbitMQ setting is called " + std::string{ours} + " here";
  }
  if (auto near = nearest_setting(name, [](const setting& row) { return row.name(); })) {
    return text + ": did you mean " + *near + "?";
  }
  // The right key under the wrong table, or under none.
  const auto last = name.substr(name.rfind('.') == std::string_view::npos ? 0 : name.rfind('.') + 1);
  for (const auto& row : setting_table()) {
    if (ends_with_key(name, row.key) || last == row.key) return text + ": did you mean " + row.name() + "?";
  }
  return text + ": `" + program_name + " --print-config` lists all settings";
}

std::string bad_value(const setting& row, std::string_view name, const found_value& found) {
  const bool is_hidden = std::holds_alternative<std::optional<secret> settings::*>(row.member);
  const bool is_long = found.shown.find('\n') != std::string::npos && !found.children.empty();
  return std::string{name} + (is_hidden || is_long ? std::string{} : " = " + found.shown) + ": " +
         rejection_of(row, found);
}

}  // namespace posthorn
