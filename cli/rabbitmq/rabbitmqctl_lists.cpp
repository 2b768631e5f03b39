// The lists of rabbitmqctl, with its columns and formats: scripts read what they print.
//
//   posthorn list_queues -p / name messages consumers --formatter json
#include "base/answer_field.hpp"
#include "base/typed_text.hpp"
#include "cli/command.hpp"
#include "cli/rabbitmq/feature_flags.hpp"
#include "cli/rabbitmq/list_formats.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

namespace json = boost::json;

struct compat_list {
  const char *name, *path;  // {vhost} and {name} stand for what is asked for
  const char* columns;      // those that are shown when nobody names any
  const char* heading;
  bool has_titles = true;
  std::string_view protocol{};  // keeps only the connections whose protocol begins with this
};
constexpr std::array<compat_list, 31> lists = {
    {{"list_queues", "/api/queues/{vhost}", "name messages", "Listing queues for vhost {vhost} ..."},
     {"list_exchanges", "/api/exchanges/{vhost}", "name type", "Listing exchanges for vhost {vhost} ..."},
     {"list_bindings", "/api/bindings/{vhost}",
      "source_name source_kind destination_name destination_kind routing_key arguments",
      "Listing bindings for vhost {vhost}..."},
     {"list_connections", "/api/connections", "user peer_host peer_port state", "Listing connections ..."},
     {"list_mqtt_connections", "/api/connections", "client_id conn_name", "Listing MQTT connections ...",
      true, "MQTT"},
     {"list_web_mqtt_connections", "/api/connections", "client_id conn_name",
      "Listing Web MQTT connections ...", true, "Web MQTT"},
     {"list_stomp_connections", "/api/connections", "user conn_name", "Listing STOMP connections ...", true,
      "STOMP"},
     {"list_web_stomp_connections", "/api/connections", "user conn_name", "Listing Web STOMP connections ...",
      true, "Web STOMP"},
     {"list_amqp10_connections", "/api/connections", "container_id conn_name",
      "Listing AMQP 1.0 connections ...", true, "AMQP 1-0"},
     {"list_zmtp_connections", "/api/connections", "socket_type exchange queue conn_name",
      "Listing ZeroMQ connections ...", true, "ZMTP"},
     {"list_channels", "/api/channels", "pid user consumer_count messages_unacknowledged",
      "Listing channels ..."},
     {"list_consumers", "/api/consumers/{vhost}",
      "queue_name channel_pid consumer_tag ack_required prefetch_count active arguments",
      "Listing consumers in vhost {vhost} ..."},
     {"list_nodes", "/api/nodes", "name type mem_used", "Listing nodes ..."},
     {"list_overview", "/api/overview",
      "rabbitmq_version cluster_name queue_totals.messages object_totals.queues", "Showing the overview ..."},
     {"list_users", "/api/users", "user tags", "Listing users ..."},
     {"list_vhosts", "/api/vhosts", "name", "Listing vhosts ..."},
     {"list_permissions", "/api/vhosts/{vhost}/permissions", "user configure write read",
      "Listing permissions for vhost \"{vhost}\" ..."},
     {"list_user_permissions", "/api/users/{name}/permissions", "vhost configure write read",
      "Listing permissions for user \"{name}\" ..."},
     {"list_topic_permissions", "/api/vhosts/{vhost}/topic-permissions", "user exchange write read",
      "Listing topic permissions for vhost \"{vhost}\" ..."},
     {"list_user_topic_permissions", "/api/users/{name}/topic-permissions", "vhost exchange write read",
      "Listing topic permissions for user \"{name}\" ...", false},
     {"list_feature_flags", "/api/feature-flags", "name state", "Listing feature flags ..."},
     {"list_deprecated_features", "/api/deprecated-features{used}", "name deprecation_phase provided_by desc",
      "Listing deprecated features ..."},
     {"list_policies", "/api/policies/{vhost}", "vhost name pattern apply-to definition priority",
      "Listing policies for vhost \"{vhost}\" ..."},
     {"list_operator_policies", "/api/operator-policies/{vhost}",
      "vhost name pattern apply-to definition priority",
      "Listing operator policy overrides for vhost \"{vhost}\" ..."},
     {"list_parameters", "/api/parameters", "component name value",
      "Listing runtime parameters for vhost \"{vhost}\" ..."},
     {"shovel_status", "/api/shovels/{vhost}",
      "name vhost type state source source_protocol source_queue source_exchange source_exchange_key "
      "destination destination_protocol destination_queue destination_exchange destination_exchange_key "
      "forwarded pending remaining remaining_unacked last_changed termination_reason source_address "
      "destination_address",
      "Listing shovels for vhost {vhost} ..."},
     {"federation_status", "/api/federation-links{down}",
      "id vhost upstream type exchange upstream_exchange queue upstream_queue status uri last_changed error",
      "Listing federation links ..."},
     {"list_shovels", "/api/shovels/{vhost}", "name vhost type state node", "Listing shovels ..."},
     {"list_federation_links", "/api/federation-links/{vhost}", "node vhost id uri status type upstream",
      "Listing federation links ..."},
     {"list_federation_upstreams", "/api/parameters/federation-upstream/{vhost}", "name vhost value",
      "Listing federation upstreams ..."},
     {"list_global_parameters", "/api/global-parameters", "name value",
      "Listing global runtime parameters ..."}}};

// The tool has other names for these fields than the management API.
constexpr std::array<std::pair<std::string_view, std::string_view>, 11> fields = {
    {{"user", "name"},
     {"pid", "name"},
     {"conn_name", "name"},
     {"source_name", "source"},
     {"destination_name", "destination"},
     {"destination_kind", "destination_type"},
     {"queue_name", "queue.name"},
     {"channel_pid", "channel_details.name"},
     {"messages_unacked", "messages_unacknowledged"},
     {"unacked", "messages_unacknowledged"},
     {"policy_name", "policy"}}};

// Columns that entries have only at times. Others that no entry has are a slip of whoever typed them.
constexpr std::string_view at_times =
    " acks_uncommitted activity_status applied_definition arguments auth_mechanism auto_delete channel_max "
    "channels client_id container_id socket_type subscriptions "
    "client_properties cluster_state confirm connected_at connection consumer_capacity consumer_details "
    "consumer_utilisation consumers default_queue_type definition description disk_reads disk_writes durable "
    "effective_policy_definition exclusive exclusive_consumer_pid exclusive_consumer_tag frame_max "
    "garbage_collection global_prefetch_count head_message_timestamp host idle_since leader limits members "
    "memory "
    "message_bytes message_bytes_persistent message_bytes_ram message_bytes_ready "
    "message_bytes_unacknowledged "
    "message_stats messages_persistent messages_ram messages_ready messages_ready_ram "
    "messages_unacknowledged_ram "
    "messages_uncommitted messages_unconfirmed metadata node number online operator_policy owner_pid "
    "owner_pid_details peer_cert_issuer peer_cert_subject peer_cert_validity policy port prefetch_count "
    "protected_from_deletion protocol recv_cnt recv_oct recv_oct_details reductions send_cnt send_oct "
    "send_oct_details send_pend ssl ssl_cipher ssl_hash ssl_key_exchange ssl_protocol state "
    "synchronised_slave_nodes tags timeout tracing transactional type vhost ";

struct wishes {
  std::string vhost = "/", formatter = "table";
  std::vector<std::string> words;
  bool is_quiet = false, is_silent = false, are_used = false, of_all_vhosts = false, are_offline = false;
  bool are_online = false, are_local = false, are_down = false;
  bool has_json_in_text = false;  // rabbitmqctl has JSON in a text in JSON
};

const json::value* find(const json::object& entry, std::string_view path) {
  const auto dot = std::min(path.find('.'), path.size());
  const auto* const value = entry.if_contains(path.substr(0, dot));
  if (value == nullptr || dot == path.size()) return value;
  return value->is_object() ? find(value->get_object(), path.substr(dot + 1)) : nullptr;
}

json::value field_of(const json::object& entry, const std::string& column) {
  if (const auto* const value = find(entry, column)) return *value;
  if (column == "source_kind") return "exchange";
  const auto other =
      std::find_if(fields.begin(), fields.end(), [&](const auto& each) { return each.first == column; });
  const auto* const value = other == fields.end() ? nullptr : find(entry, other->second);
  return value == nullptr ? json::value{} : *value;
}

// The commands for the status of links have their own names for some fields, and "" for a missing one.
json::value link_field_of(const json::value& entry, std::string column) {
  constexpr std::pair<std::string_view, std::string_view> prefixes[] = {
      {"source_", "src_"},         {"source", "src_uri"},         {"destination_", "dest_"},
      {"destination", "dest_uri"}, {"last_changed", "timestamp"}, {"termination_reason", "reason"}};
  for (const auto& [theirs, ours] : prefixes) {
    if (column.starts_with(theirs)) column.replace(0, theirs.size(), ours);
  }
  const auto& value = part(entry, column);
  return value.is_null() ? json::value("") : value;
}

bool is_column(const json::array& entries, const std::string& column) {
  const auto first = column.substr(0, column.find('.'));
  return at_times.find(' ' + first + ' ') != std::string_view::npos ||
         std::any_of(entries.begin(), entries.end(), [&](const json::value& each) {
           return find(each.get_object(), column) != nullptr ||
                  !field_of(each.get_object(), column).is_null();
         });
}

std::string filled(std::string text, const wishes& wanted, const std::string& name, bool is_path) {
  const auto put = [&](std::string_view mark, const std::string& value) {
    if (const auto at = text.find(mark); at != std::string::npos)
      text.replace(at, mark.size(),
                   is_path && mark != "{used}" && mark != "{down}" ? percent_encoded(value) : value);
  };
  put("{vhost}", wanted.vhost);
  put("{name}", name);
  put("{down}", wanted.are_down ? "/state/down" : "");
  put("{used}", wanted.are_used ? "/used" : "");
  return text;
}

result<json::array> entries_for(const command_context& context, const compat_list& what, const wishes& wanted,
                                const std::string& name) {
  std::string path = what.path;
  for (const std::string_view one : {"/vhosts/{vhost}", "/{vhost}"}) {
    if (const auto at = path.find(one); wanted.of_all_vhosts && at != std::string::npos)
      path.erase(at, one.size());
  }
  auto found = http_get_json(context.access, filled(path, wanted, name, true));
  if (!found) return found.error();
  if (path == "/api/feature-flags") return compat_feature_flags();
  json::array out;
  if (found->is_object()) out.push_back(*found);
  if (!found->is_array()) return out;
  const auto own =
      wanted.are_local ? http_get_json(context.access, "/api/overview") : result<json::value>{json::value{}};
  if (!own) return own.error();
  const bool is_cut_here = path == "/api/parameters" && !wanted.of_all_vhosts;
  for (auto& each : found->get_array()) {
    if (!text_at(each, "protocol").starts_with(what.protocol)) continue;
    const bool is_down = text_at(each, "state") == "down";
    if (wanted.are_online != wanted.are_offline && is_down != wanted.are_offline) continue;
    if (wanted.are_local && text_at(each, "node") != text_at(*own, "node")) continue;
    if (each.is_object() && (!is_cut_here || text_at(each, "vhost") == wanted.vhost))
      out.push_back(std::move(each));
  }
  return out;
}

exit_code print(const command_context& context, const compat_list& what, wishes wanted) {
  std::string name;
  if (std::string_view{what.path}.find("{name}") != std::string_view::npos) {
    if (wanted.words.empty()) return context.fail(refused(std::string{what.name} + " needs a name"));
    name = wanted.words.front();
    wanted.words.erase(wanted.words.begin());
  }
  const auto found = entries_for(context, what, wanted, name);
  if (!found) return context.fail(found.error());
  const bool is_of_links = std::string_view{what.name}.ends_with("_status");
  const auto usual = words_of(what.columns);
  for (const auto& column : wanted.words) {
    if (std::find(usual.begin(), usual.end(), column) != usual.end()) continue;
    if (found->empty() || is_column(*found, column)) continue;
    context.err << "posthorn: this list has no column '" << printable(column) << "': columns are "
                << what.columns << " and other fields of the management API\n";
    return exit_code::wrong_usage;
  }
  printed_list out{wanted.words.empty() ? usual : wanted.words, {}};
  for (const auto& each : *found) {
    auto& row = out.rows.emplace_back();
    for (const auto& column : out.columns) {
      row.push_back(is_of_links ? link_field_of(each, column) : field_of(each.get_object(), column));
      const bool is_told_as_text = wanted.has_json_in_text && (column == "definition" || column == "value");
      if (is_told_as_text) row.back() = json::serialize(row.back());
    }
  }
  const auto format = context.is_json ? std::string{"json"} : wanted.formatter;
  const bool is_for_people = format == "table" || format == "pretty_table";
  if (is_for_people && !wanted.is_quiet && !wanted.is_silent && !context.is_quiet)
    context.out << printable(filled(what.heading, wanted, name, false)) << '\n';
  context.out << formatted(out, format, what.has_titles && !wanted.is_silent);
  return exit_code::ok;
}

}  // namespace

void add_rabbitmqctl_lists(CLI::App& app, command_context& context) {
  for (const auto& what : lists) {
    const auto wanted = std::make_shared<wishes>();
    auto* const command = app.add_subcommand(what.name, "Compatible with rabbitmqctl");
    command->fallthrough();
    command->group("");
    command
        ->add_option("COLUMN", wanted->words,
                     std::string{"Fields of the management API ("} + what.columns + ")")
        ->option_text(" ");
    command->add_option("-p,--vhost", wanted->vhost, "The virtual host (/)")->option_text("NAME");
    command->add_option("--formatter", wanted->formatter, "table, csv, json, or a rabbitmqadmin format")
        ->option_text("FORMAT")
        ->check(CLI::IsMember({"table", "pretty_table", "csv", "json", "tsv", "kvp", "long", "bash",
                               "raw_json", "pretty_json", "boxes"}));
    command->add_flag("-q,--quiet", wanted->is_quiet, "Omit the first line");
    command->add_flag("-s,--silent,--no-table-headers", wanted->is_silent, "Print only the rows");
    command->add_flag("--all-vhosts", wanted->of_all_vhosts, "In all virtual hosts");
    if (std::string_view{what.name} == "list_queues") {
      command->add_flag("--online", wanted->are_online)->group("");
      command->add_flag("--local", wanted->are_local)->group("");
      command->add_flag("--offline", wanted->are_offline)->group("");
    }
    command->add_flag("--json-in-text", wanted->has_json_in_text)->group("");
    if (std::string_view{what.path}.ends_with("{used}"))
      command->add_flag("--used", wanted->are_used, "Only features that are in use");
    if (std::string_view{what.path}.ends_with("{down}"))
      command->add_flag("--only-down", wanted->are_down, "Only links that are down");
    command->callback([&context, what, wanted] {
      context.action = [&context, what, wanted] { return print(context, what, *wanted); };
    });
  }
}

}  // namespace posthorn
