#include "cli/support/allow_lists.hpp"

#include "base/answer_field.hpp"
#include "node/config/settings.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <sstream>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn {
namespace {

// Each list has a space before and after every word.
constexpr std::string_view bundled_strings =
    " ack_mode action activity_status address alarms apply-to auth_backend auth_mechanism auto_shutdown "
    "cluster_name code connection_name coordinator cron current db_dir default_queue_type enabled_plugins "
    "exchange "
    "fell_back_from group host id indexes ip ip_address kind kinds leader master_key master_key_in_use "
    "master_keys members missed name node nodes online operator_policy os_pid overlap participants path "
    "pattern peer "
    "peer_addr peer_host policy port product_name product_version protocol queue release replicas "
    "resource restart role run sdk service severity shutdown ssl_cipher ssl_protocol state status "
    "strategy time_zone to topic type user version vhost waits_for workflow zone ";
constexpr std::string_view bundled_objects =
    " back_off backlog budget cancelled churn_rates cluster_links compensating compensation_failed "
    "completed contexts credit destination failed first_queues groups intensity items jobs kinds "
    "last_failure limits links listeners members memory message_stats nodes object_totals open "
    "outbox programs queries queue_totals recent releases replicas rules running runs schedules shards "
    "source spreading standby stats steps stopped stream tasks_ended terminated total turns vhosts "
    "workers workflows ";
// An application fills these tables, so even their numbers need a field from the next list.
constexpr std::string_view bundled_client_tables =
    " arguments client_properties config definition effective_policy_definition ";
// An argument has "x-" before one of these.
constexpr std::string_view bundled_client_fields =
    " alternate-exchange cleanup.policy consumer-disconnected-timeout consumer-timeout "
    "dead-letter-exchange dead-letter-routing-key dead-letter-strategy delayed-retry-max "
    "delayed-retry-min delayed-retry-type delayed-type delivery-limit dispatch expires "
    "federation-upstream federation-upstream-set initial-cluster-size max-age max-length max-length-bytes "
    "max-priority max.message.bytes message-deduplication message-ttl overflow platform product "
    "queue-leader-locator queue-type quorum-initial-group-size retention.bytes retention.ms segment.bytes "
    "segment.ms single-active-consumer stream-max-segment-size-bytes target-group-size version ";
// The data of an application can be a plain number.
constexpr std::string_view application_data = " body input message payload result ";
constexpr std::string_view bundled_error_texts = " error failure last_error problem reason remedy ";
// The node words the reasons of these problems and events from names and numbers alone.
constexpr std::string_view plain_reasons =
    " action action_refused alarm_cleared alarm_raised certificate clock_skew disk filling growing "
    "login_refused majority_back memory no_majority no_worker nobody_takes node_down node_stopped node_up "
    "quota release_fallback session_absent signed_in stuck ";
// The values of these settings are free text, but no place for a secret.
constexpr std::string_view bundled_text_settings =
    " access.default_vhost auth.backends auth.oauth2.algorithms cluster.zone http.path_prefix "
    "kafka.topic_defaults kafka.vhost mqtt.exchange mqtt.vhost node.name stomp.default_vhost "
    "workers.process.count workers.process.max_memory workers.process.max_restart_delay "
    "workers.process.max_restarts workers.process.name workers.process.stop_timeout ";

bool is_on_list(std::string_view list, std::string_view word) {
  return word.find(' ') == std::string_view::npos &&
         list.find(' ' + std::string{word} + ' ') != std::string_view::npos;
}

bool has_plain_reason(const boost::json::value& entry) {
  // Only an event has a number. Elsewhere, `kind` is a name that an application chose.
  const auto code = text_at(entry, part(entry, "number").is_null() ? "code" : "kind");
  if (code != "node_started") return is_on_list(plain_reasons, code);
  const auto reason = text_at(entry, "reason");
  return reason.starts_with("the previous run ended without") ||
         reason.starts_with("the previous run was stopped");
}

void keep_client_fields(boost::json::object& table) {
  for (auto& field : table) {
    std::string_view name = field.key();
    if (name.starts_with("x-")) name.remove_prefix(2);
    if (field.value().is_structured() || !is_on_list(bundled_client_fields, name))
      field.value() = omitted_mark;
  }
}

// The elements of an array have the name of the array.
bool is_field_bundled(std::string_view name, const boost::json::value& value) {
  if (value.is_string()) return value.get_string().empty() || is_on_list(bundled_strings, name);
  if (value.is_object()) return name.ends_with("_details") || is_on_list(bundled_objects, name);
  return value.is_null() || !is_on_list(application_data, name);
}

template <class... Types>
bool has_setting_type(const setting& row) {
  return (std::holds_alternative<Types settings::*>(row.member) || ...);
}

bool is_setting_bundled(const std::string& name, bool is_default) {
  if (is_on_list(bundled_text_settings, name)) return true;
  const auto table = setting_table();
  const auto row =
      std::find_if(table.begin(), table.end(), [&](const setting& one) { return one.name() == name; });
  return row != table.end() &&
         (is_default ||
          has_setting_type<bool, std::uint64_t, std::chrono::seconds, std::chrono::milliseconds, byte_size,
                           std::optional<byte_size>, memory_limit, std::filesystem::path,
                           std::optional<std::filesystem::path>, listen_address,
                           std::optional<listen_address>, address_list, metrics_address, protocol_address,
                           network_list, endpoint_settings, log_level, log_format, certificate_check,
                           login_source, std::optional<login_source>, product_name, prefetch_scope,
                           definitions_time, password_hashing, dialect_name, websocket_frame_type>(*row));
}

// A program's own defaults are also marked as defaults, and may contain secrets.
bool is_built_in_line(const std::string& line) {
  static const auto built_in = print_config(load_settings({}).value());
  return built_in.find('\n' + line + '\n') != std::string::npos;
}

bool is_setting_key(std::string_view text) {
  return !text.empty() &&
         text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_.") == std::string_view::npos;
}

}  // namespace

void keep_allowed_fields(boost::json::value& response, bool keeps_error_texts) {
  std::vector<std::pair<std::string_view, boost::json::value*>> left{{"items", &response}};
  while (!left.empty()) {
    const auto [name, value] = left.back();
    left.pop_back();
    if (value->is_object() && is_on_list(bundled_client_tables, name)) {
      keep_client_fields(value->get_object());
    } else if (!is_field_bundled(name, *value)) {
      *value = omitted_mark;
    } else if (value->is_array()) {
      for (auto& one : value->get_array()) left.emplace_back(name, &one);
    } else if (value->is_object()) {
      const bool keeps_texts = keeps_error_texts || has_plain_reason(*value);
      for (auto& field : value->get_object()) {
        if (keeps_texts && field.value().is_string() && is_on_list(bundled_error_texts, field.key()))
          continue;
        left.emplace_back(field.key(), &field.value());
      }
    }
  }
}

std::string allowed_settings(std::string_view printed) {
  std::istringstream lines{std::string{printed}};
  std::string out, prefix;
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with('[')) {
      prefix = line + '.';
      std::erase_if(prefix, [](char one) { return one == '[' || one == ']'; });
      if (is_setting_key(prefix)) out += (out.empty() ? "" : "\n") + line + '\n';
    } else if (line.starts_with("# ") && line.ends_with(", and not shown")) {
      out += line + '\n';
    } else if (const auto end = line.find(" = ");
               end != std::string::npos && is_setting_key(line.substr(0, end))) {
      if (!is_setting_bundled(prefix + line.substr(0, end), is_built_in_line(line)))
        line = line.substr(0, end) + " = \"" + omitted_mark + '"';
      out += line + '\n';
    }
  }
  return out;
}

}  // namespace posthorn
