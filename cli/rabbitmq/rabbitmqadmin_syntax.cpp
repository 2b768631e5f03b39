#include "cli/rabbitmq/rabbitmqadmin_syntax.hpp"

#include "base/typed_text.hpp"

#include <algorithm>
#include <cstddef>
#include <map>
#include <span>
#include <string_view>
#include <utility>

namespace posthorn {
namespace {

using word_pair = std::pair<std::string_view, std::string_view>;

constexpr word_pair admin_options[] = {{"-f", "format"},
                                       {"--format", "format"},
                                       {"-u", "user"},
                                       {"--username", "user"},
                                       {"--user", "user"},
                                       {"-p", "password"},
                                       {"--password", "password"},
                                       {"-V", "vhost"},
                                       {"--vhost", "vhost"},
                                       {"-H", "host"},
                                       {"--host", "host"},
                                       {"-P", "port"},
                                       {"--port", "port"},
                                       {"-U", "url"},
                                       {"--base-uri", "url"},
                                       {"--url", "url"},
                                       {"--password-file", "password-file"},
                                       {"--token-file", "token-file"},
                                       {"--ssl-ca-cert-file", "ca"},
                                       {"--ca", "ca"},
                                       {"--ssl-cert-file", "certificate"},
                                       {"--certificate", "certificate"},
                                       {"--ssl-key-file", "key"},
                                       {"--key", "key"}};

constexpr word_pair admin_objects[] = {{"queues", "queue"},     {"exchanges", "exchange"},
                                       {"bindings", "binding"}, {"vhosts", "vhost"},
                                       {"users", "user"},       {"permissions", "permission"},
                                       {"policies", "policy"},  {"operator_policies", "operator_policy"},
                                       {"shovels", "shovel"},   {"connections", "connection"}};

// The newer grammar has these commands where the older one, or another tool, has those.
constexpr word_pair admin_commands[] = {
    {"exchanges bind", "declare binding"},
    {"exchanges unbind", "delete binding"},
    {"declare permissions", "declare permission"},
    {"delete permissions", "delete permission"},
    {"parameters set", "declare parameter"},
    {"parameters clear", "delete parameter"},
    {"shovels list_all", "list shovels"},
    {"shovels declare_amqp091", "declare shovel"},
    {"federation list_all_links", "list federation_links"},
    {"federation list_all_upstreams", "list federation_upstreams"},
    {"federation declare_upstream", "declare federation_upstream"},
    {"federation declare_upstream_for_exchanges", "declare federation_upstream"},
    {"federation declare_upstream_for_queues", "declare federation_upstream"},
    {"federation delete_upstream", "delete federation_upstream"},
    {"publish message", "publish"},
    {"get messages", "get"},
    {"amqp publish", "publish"},
    {"amqp consume", "consume"},
    {"definitions export", "export"},
    {"definitions import", "import"},
    {"definitions export_from_vhost", "export"},
    {"definitions import_into_vhost", "import"},
    {"health_check local_alarms", "check_local_alarms"},
    {"health_check cluster_wide_alarms", "check_alarms"},
    {"health_check node_is_quorum_critical", "check_if_node_is_quorum_critical"},
    {"passwords salt_and_hash", "hash_password"},
    {"policies list_matching_object", "list_policies_that_match"},
    {"show memory_breakdown_in_percent", "memory_breakdown"},
    {"show memory_breakdown_in_bytes", "memory_breakdown --unit=bytes"}};

// Returns an empty text for a word that the table lacks.
std::string counterpart(std::span<const word_pair> table, std::string_view word) {
  const auto found =
      std::find_if(table.begin(), table.end(), [&](const word_pair& each) { return each.first == word; });
  return std::string{found == table.end() ? "" : found->second};
}

struct admin_call {
  std::map<std::string, std::string> options;  // of the program, by the names in `admin_options`
  std::vector<std::string> words, flags;
  bool has_tls = false;
};

// In `users declare --name anna --password x`, the password is Anna's, and not that of who asks.
bool belongs_to_object(const std::vector<std::string>& words, std::string_view option) {
  if (words.size() < 2 || std::any_of(words.begin(), words.end(), [](const std::string& word) {
        return !word.starts_with("--") && word.find('=') != std::string::npos;
      }))
    return false;
  const auto command = words[0] + ' ' + words[1];
  if (option == "--password") return command == "users declare" || command == "declare user";
  return (option == "--user" || option == "--username") && command.find("permission") != std::string::npos &&
         command.find("list") == std::string::npos;
}

admin_call taken_apart(const std::vector<std::string>& arguments) {
  admin_call out;
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    const auto& word = arguments[i];
    const auto name = word.substr(0, word.find('='));
    const auto option = belongs_to_object(out.words, name) ? "" : counterpart(admin_options, name);
    const bool is_joined = name.size() < word.size();
    if (!word.starts_with('-') || word == "-") {
      out.words.push_back(word);
    } else if (word == "-s" || word == "--ssl" || word == "--use-tls") {
      out.has_tls = true;
    } else if ((!is_joined && i + 1 == arguments.size()) ||
               (option.empty() &&
                (out.words.size() < 2 || !word.starts_with("--") || word == "--json" || word == "--quiet"))) {
      out.flags.push_back(word);
    } else if (auto value = is_joined ? word.substr(name.size() + 1) : arguments[++i]; option.empty()) {
      out.words.push_back(name + '=' + value);
    } else {
      out.options[option] = std::move(value);
    }
  }
  return out;
}

void to_older_grammar(std::vector<std::string>& words) {
  if (words.size() < 2) return;
  auto command = counterpart(admin_commands, words[0] + ' ' + words[1]);
  if (words[1] == "list") command = "list " + words[0];
  if (const auto object = counterpart(admin_objects, words[0]); command.empty() && !object.empty())
    command = words[1] + ' ' + object;
  if (!command.empty()) {
    const auto older = words_of(command);
    words.insert(words.erase(words.begin(), words.begin() + 2), older.begin(), older.end());
  }
  if (words[0] == "memory_breakdown" || words[0] == "list") return;
  constexpr word_pair renamed[] = {
      {"--apply-to=", "apply-to="}, {"--ack-mode=", "ackmode="}, {"--username=", "user="}};
  for (auto& word : words) {
    if (!word.starts_with("--")) continue;
    const auto value_at = word.find('=') + 1;
    auto name = word.substr(2, value_at - 2);
    std::replace(name.begin(), name.end(), '-', '_');
    if (const auto other = counterpart(renamed, word.substr(0, value_at)); !other.empty()) name = other;
    word.replace(0, value_at, name == "file=" ? "" : name);
  }
}

}  // namespace

std::vector<std::string> arguments_of_admin(const std::vector<std::string>& arguments) {
  auto given = taken_apart(arguments);
  auto& options = given.options;
  if (given.words.size() > 1 && given.words[0] == "definitions" && given.words[1].ends_with("_vhost"))
    options.emplace("vhost", "/");
  to_older_grammar(given.words);
  if (given.has_tls || options.contains("host") || options.contains("port")) {
    options.emplace("host", "127.0.0.1");
    options.emplace("port", "15672");
    options.emplace("url",
                    (given.has_tls ? "https://" : "http://") + options["host"] + ':' + options["port"]);
  }
  std::vector<std::string> out;
  for (const std::string name :
       {"url", "user", "password", "password-file", "token-file", "ca", "certificate", "key"}) {
    if (options.contains(name)) out.insert(out.end(), {"--" + name, options[name]});
  }
  out.insert(out.end(), given.words.begin(), given.words.end());
  out.insert(out.end(), given.flags.begin(), given.flags.end());
  if (options.contains("vhost")) out.insert(out.end(), {"--vhost", options["vhost"]});
  const auto command = given.words.empty() ? std::string{} : given.words.front();
  if (command == "list" || command == "show" || command == "get" || command == "consume") {
    const auto& format = options["format"];
    out.insert(out.end(), {"--formatter", format.empty() || format == "table" ? "boxes" : format});
  }
  if (command == "list" && !options.contains("vhost")) out.emplace_back("--all-vhosts");
  // For rabbitmqadmin, a message that no queue wanted is published all the same.
  if (command == "publish") out.emplace_back("--unrouted-is-fine");
  return out;
}

}  // namespace posthorn
