#include "node/config/settings.hpp"

#include "base/readable_text.hpp"
#include "mailbox/kafka/topic_defaults.hpp"
#include "node/config/added_settings.hpp"
#include "node/config/login_setting.hpp"
#include "node/config/process_setting.hpp"
#include "node/config/setting_faults.hpp"
#include "node/config/setting_value.hpp"
#include "node/config/settings_file.hpp"
#include "node/config/settings_given.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <system_error>

#include <unistd.h>

namespace posthorn {

namespace {

// ~ is the home of the user, and a carriage return came with a file of variables. What is there under the very name that
// was written is meant all the same.
std::optional<std::string> take_path(std::filesystem::path& path, const std::string& home) {
  std::error_code ignored;
  auto text = path.string();
  if (text.empty() || std::filesystem::exists(path, ignored)) return std::nullopt;
  while (text.ends_with('\r') || text.ends_with('\n')) text.pop_back();
  if (text == "~" || text.starts_with("~/")) {
    if (home.empty()) return "cannot expand ~ because there is no home directory: write the full path";
    text.replace(0, 1, home);
  }
  path = text;
  return std::nullopt;
}

void take_paths(const std::string& home, settings& values, setting_faults& wrong) {
  for (const auto& row : setting_table()) {
    std::optional<std::string> fault;
    if (const auto* member = std::get_if<std::filesystem::path settings::*>(&row.member)) {
      fault = take_path(values.*(*member), home);
    } else if (const auto* other =
                   std::get_if<std::optional<std::filesystem::path> settings::*>(&row.member)) {
      if (auto& path = values.*(*other)) fault = take_path(*path, home);
    }
    if (fault) wrong.add(row.name() + ": " + *fault);
  }
}

// One password: of two, that which was said later in the order of sources. A user of one's own needs one.
void settle_first_user(effective_settings& effective, setting_faults& wrong) {
  auto& values = effective.values;
  const auto said_in = [&](std::string_view name) {
    const auto row = std::find_if(setting_table().begin(), setting_table().end(),
                                  [&](const setting& candidate) { return candidate.name() == name; });
    return effective.origins[static_cast<std::size_t>(row - setting_table().begin())].kind;
  };
  if (values.access_default_password && values.access_default_password_file) {
    const auto text = said_in("access.default_password"), file = said_in("access.default_password_file");
    if (text == file) {
      wrong.add("access.default_password and access.default_password_file are both set: remove one");
    } else if (text > file) {
      values.access_default_password_file.reset();
    } else {
      values.access_default_password.reset();
    }
  }
  if (values.access_default_user.text != "guest" && !values.access_default_password &&
      !values.access_default_password_file) {
    wrong.add(
        "access.default_user needs a password: set access.default_password_file to a file that contains it");
  }
}

// A node that was meant for a cluster must not come up alone because one setting is missing.
void check_cluster(const settings& values, setting_faults& wrong) {
  const bool discovers = !values.cluster_discovery.text.empty();
  if (discovers && !values.cluster_listen)
    wrong.add(
        "cluster.discovery needs cluster.listen: set the address that other nodes connect to, such as "
        "--cluster '*:25672'");
  if (discovers && !values.cluster_nodes.empty())
    wrong.add("cluster.nodes and cluster.discovery are both set: remove one");
  if (discovers && values.cluster_standby)
    wrong.add("a standby lists the main site's nodes in cluster.nodes: remove cluster.discovery");
  if (!discovers && values.cluster_forget_after.count() != 0)
    wrong.add(
        "cluster.forget_after needs cluster.discovery to distinguish a removed node from one that is down");
  if (!values.cluster_listen && (!values.cluster_nodes.empty() || values.cluster_advertise)) {
    wrong.add(std::string{values.cluster_advertise ? "cluster.advertise" : "cluster.nodes"} +
              " needs cluster.listen: set the address that other nodes connect to with --cluster HOST:PORT");
  } else if (values.cluster_standby && !values.cluster_listen) {
    wrong.add("cluster.standby needs cluster.listen, and nodes of the main site in cluster.nodes");
  }
}

void check_tls_listeners(const settings& values, setting_faults& wrong) {
  const auto check = [&values, &wrong](const std::string& table, const std::optional<listen_address>& at) {
    if (at && !values.tls_certificate)
      wrong.add(table + ".tls_listen needs a certificate: set tls.certificate and tls.key");
  };
  check("web_amqp", values.web_amqp_tls_listen);
  check("mqtt", values.mqtt_tls_listen);
  check("web_mqtt", values.web_mqtt_tls_listen);
  check("stomp", values.stomp_tls_listen);
  check("web_stomp", values.web_stomp_tls_listen);
  check("kafka", values.kafka_tls_listen);
  check("workers", values.workers_tls_listen);
}

void check_processes(const settings& values, setting_faults& wrong) {
  const bool listens = values.workers_listen.is_auto || values.workers_listen.at || values.workers_tls_listen;
  if (!values.workers_processes.empty() && !listens)
    wrong.add("workers.process needs a listener for workers: set workers.listen");
}

void check_sends(const settings& values, setting_faults& wrong) {
  if (!values.access_strict_sends)
    wrong.add(
        "access.strict_sends cannot be false: remove it, and use `posthorn permissions set` to give each "
        "sender write on the names of its actors and topics");
}

void check_mqtt(const settings& values, setting_faults& wrong) {
  if (!values.mqtt_retained_within_quota)
    wrong.add(
        "mqtt.retained_within_quota cannot be false: remove it, and raise quota-bytes by the size of the "
        "retained messages");
  if (!values.mqtt_copy_per_subscription_id)
    wrong.add(
        "mqtt.copy_per_subscription_id cannot be false: remove it. A client that wants one copy for "
        "overlapping filters "
        "gives them the same subscription identifier, or none");
}

void check_kafka(const settings& values, setting_faults& wrong) {
  if (values.kafka_advertise && !values.kafka_listen)
    wrong.add("kafka.advertise needs kafka.listen: set it with --kafka HOST:PORT");
  if (values.kafka_tls_advertise && !values.kafka_tls_listen)
    wrong.add("kafka.tls_advertise needs kafka.tls_listen: set it with --kafkas HOST:PORT");
  if (values.kafka_min_session_timeout > values.kafka_max_session_timeout)
    wrong.add("kafka.min_session_timeout must not exceed kafka.max_session_timeout");
  if (const auto why = kafka::topic_defaults{.config = values.kafka_topic_defaults}.check()) wrong.add(*why);
}

effective_settings defaults(const std::string& host_name) {
  effective_settings effective;
  effective.origins.resize(setting_table().size());
  for (const auto& row : setting_table()) {
    if (row.default_text.empty()) continue;
    expects(assign(row, value_from_text(row.default_text), effective.values),
            "every default is a value of its setting");
  }
  effective.values.node_name = "posthorn@" + host_name;
  return effective;
}

std::string padded(std::string text, std::size_t width) {
  if (text.size() < width) text.append(width - text.size(), ' ');
  return text;
}

void apply_program(const program_description& program, effective_settings& effective, setting_faults& wrong) {
  effective.values.program_name = program.name;
  effective.values.added = program.added;
  const origin from{origin_kind::built_in, "the program's defaults"};
  const auto rows = setting_table();
  for (const auto& [name, text] : program.defaults) {
    const auto found = value_from_text(text);
    if (apply_added(name, found, from, effective.values, wrong)) continue;
    const auto row = std::ranges::find(rows, name, &setting::name);
    if (row == rows.end())
      wrong.add(from.where + ": " + unknown_key(name, program.name));
    else if (assign(*row, found, effective.values))
      effective.origins[static_cast<std::size_t>(row - rows.begin())] = from;
    else
      wrong.add(from.where + ": " + bad_value(*row, name, found));
  }
}

void note_explicit_listeners(effective_settings& effective) {
  const auto is_explicit = [&effective](std::string_view name) {
    const auto rows = setting_table();
    const auto row = std::ranges::find(rows, name, &setting::name);
    return !effective.origins.at(static_cast<std::size_t>(row - rows.begin())).where.empty();
  };
  effective.values.is_amqp_listen_explicit = is_explicit("amqp.listen");
  effective.values.is_http_listen_explicit = is_explicit("http.listen");
}

void check_node_settings(effective_settings& effective, setting_faults& wrong) {
  settle_first_user(effective, wrong);
  if (!wrong.any()) check_cluster(effective.values, wrong);
  if (!wrong.any()) check_tls_listeners(effective.values, wrong);
  if (!wrong.any()) check_sends(effective.values, wrong);
  if (!wrong.any()) check_mqtt(effective.values, wrong);
  if (!wrong.any()) check_kafka(effective.values, wrong);
  if (!wrong.any()) check_processes(effective.values, wrong);
  if (!wrong.any()) check_logins(effective.values, wrong);
  for (std::size_t i = 0; i < setting_table().size(); ++i) {
    const auto& from = effective.origins[i];
    if (from.kind != origin_kind::rabbitmq) continue;
    effective.values.hints.push_back(from.where + " is used as " + setting_table()[i].name() +
                                     "; Posthorn's own variable is " + setting_table()[i].variable());
  }
}

// Nodes and workers may share a file or an environment, so the settings of the other role are not an error.
void note_unused_settings(bool is_worker, effective_settings& effective) {
  std::string names;
  const auto note = [&names](const std::string& name, origin_kind source) {
    if (source != origin_kind::built_in) names += (names.empty() ? "" : ", ") + name;
  };
  if (is_worker) {
    for (std::size_t i = 0; i < setting_table().size(); ++i) {
      if (setting_table()[i].table != "log") note(setting_table()[i].name(), effective.origins[i].kind);
    }
    if (!effective.values.workers_processes.empty()) note(std::string{process_table_name}, origin_kind::file);
  } else {
    for (const auto& row : effective.values.added) {
      if (row.table == worker_table_name) note(row.name(), row.from.kind);
    }
  }
  const std::string role = is_worker ? "a worker" : "a node";
  if (!names.empty()) effective.values.hints.push_back(role + " does not use these settings: " + names);
}

std::string printed_line(std::string_view key, const std::string& value, const origin& from) {
  return padded(std::string{key} + " = " + value, 40) + "  # " +
         (from.kind == origin_kind::built_in ? "default" : "from " + one_line(from.where)) + '\n';
}

std::string printed_secret(std::string_view key, const origin& from) {
  return "# " + std::string{key} + " is set in " + one_line(from.where) + ", and not shown\n";
}

std::string printed_added_settings(const settings& values) {
  std::string out, table;
  for (const auto& row : values.added) {
    if (std::exchange(table, row.table) != row.table) out += "\n[" + table + "]\n";
    if (!row.is_secret)
      out += printed_line(row.key, shown_value(row), row.from);
    else if (!row.from.where.empty())
      out += printed_secret(row.key, row.from);
  }
  return out;
}

}  // namespace

result<effective_settings> load_settings(const setting_sources& sources, std::string_view file_text,
                                         std::string_view file_name) {
  auto effective = defaults(sources.host_name);
  if (!sources.data_dir.empty()) effective.values.node_data_dir = sources.data_dir;
  effective.values.settings_file = file_name;
  setting_faults wrong;
  apply_program(sources.program, effective, wrong);
  apply_rabbitmq_environment(sources.environment, effective, wrong);
  apply_file(file_text, file_name, effective, wrong, sources.skips_added_tables);
  apply_environment(sources.environment, effective, wrong);
  apply_command_line(sources.command_line, effective, wrong);
  note_explicit_listeners(effective);
  take_paths(sources.home, effective.values, wrong);
  if (!sources.is_for_worker) check_node_settings(effective, wrong);
  if (!wrong.any()) finish_added_settings(effective.values, wrong);
  note_unused_settings(sources.is_for_worker, effective);
  if (wrong.any()) return std::move(wrong).as_error();
  return effective;
}

result<effective_settings> load_settings(const setting_sources& sources) {
  if (!sources.file) return load_settings(sources, {}, {});
  auto file = *sources.file;
  if (const auto fault = take_path(file, sources.home)) return refused(file.string() + ": " + *fault);
  const std::string name = file.string();
  std::error_code failure;
  if (std::filesystem::is_directory(file, failure)) {
    return refused("cannot read the configuration file " + name + ": it is a directory");
  }
  std::ifstream in{file, std::ios::binary};
  if (!in) {
    return refused("cannot read the configuration file " + name + ": " +
                   std::error_code{errno, std::generic_category()}.message());
  }
  std::ostringstream text;
  text << in.rdbuf();
  return load_settings(sources, std::move(text).str(), name);
}

std::optional<std::string> toml_value(const setting& row, std::string_view text) {
  settings values;
  if (!assign(row, value_from_text(text), values)) return std::nullopt;
  auto shown = shown_value(row, values);
  return shown == text ? shown : toml_string(text);
}

namespace {

// An ordinary user may make nothing in /var/lib, and has a place of his own. A store that is in the usual place is never passed
// over: whose it is, is then said.
std::string data_directory_of_user(const std::filesystem::path& usual, const std::string& home) {
  std::error_code ignored;
  if (std::filesystem::exists(std::filesystem::symlink_status(usual, ignored)) ||
      ::access(usual.parent_path().c_str(), W_OK) == 0)
    return {};
  const char* const data_home = std::getenv("XDG_DATA_HOME");
  if (data_home != nullptr && *data_home == '/') return std::string{data_home} + "/posthorn";
  return home.starts_with('/') && home.size() > 1 ? home + "/.local/share/posthorn" : std::string{};
}

}  // namespace

setting_sources sources_of_process() {
  setting_sources sources;
  for (char** entry = environ; entry != nullptr && *entry != nullptr; ++entry) {
    const std::string_view text{*entry};
    const auto equals = text.find('=');
    if (equals == std::string_view::npos) continue;
    if (!text.starts_with("POSTHORN_") && !text.starts_with("RABBITMQ_DEFAULT_")) continue;
    sources.environment.emplace(text.substr(0, equals), text.substr(equals + 1));
  }
  if (const auto config = sources.environment.find("POSTHORN_CONFIG");
      config != sources.environment.end() && !config->second.empty()) {
    sources.file = config->second;
  }
  const char* const home = std::getenv("HOME");
  if (home != nullptr) sources.home = home;
  sources.data_dir = data_directory_of_user(defaults({}).values.node_data_dir, sources.home);
  std::array<char, 256> host{};
  if (::gethostname(host.data(), host.size() - 1) == 0 && host[0] != '\0') sources.host_name = host.data();
  return sources;
}

std::vector<const setting*> changed_settings(const settings& before, const settings& after) {
  std::vector<const setting*> changed;
  for (const auto& row : setting_table()) {
    const bool is_same = std::visit([&](auto member) { return before.*member == after.*member; }, row.member);
    if (!is_same) changed.push_back(&row);
  }
  return changed;
}

std::string print_config(const effective_settings& effective) {
  std::string out =
      "# The settings in effect, and where each comes from. This is a valid configuration file.\n";
  std::string_view current_table;
  for (std::size_t i = 0; i < setting_table().size(); ++i) {
    const setting& row = setting_table()[i];
    if (row.table != current_table) {
      current_table = row.table;
      out += "\n[" + std::string{current_table} + "]\n";
    }
    const origin& from = effective.origins[i];
    const auto* const hidden = std::get_if<std::optional<secret> settings::*>(&row.member);
    if (hidden != nullptr) {
      if (effective.values.*(*hidden)) out += printed_secret(row.key, from);
      continue;
    }
    // As a setting, this default would allow unencrypted logins.
    const bool is_main_listener = row.name() == "amqp.listen" || row.name() == "http.listen";
    if (is_main_listener && from.where.empty() && effective.values.tls_certificate) out += "# ";
    out += printed_line(row.key, shown_value(row, effective.values), from);
  }
  for (const auto& one : effective.values.workers_processes) out += process_as_section(one);
  return out + printed_added_settings(effective.values);
}

std::string setting_reference() {
  std::string out =
      "| key | default | command line | environment | meaning |\n"
      "| --- | --- | --- | --- | --- |\n";
  const auto host_independent = defaults("HOST");
  for (const auto& row : setting_table()) {
    const auto flag =
        row.flag.empty() ? "none" : '`' + std::string{row.flag} + ' ' + std::string{row.placeholder} + '`';
    out += "| `" + row.name() + "` | `" + shown_value(row, host_independent.values) + "` | " + flag + " | `" +
           row.variable() + "` | " + std::string{row.help} + "; " + row.expected() +
           (row.live ? "; reloaded on SIGHUP" : "") + " |\n";
  }
  return out;
}

}  // namespace posthorn
