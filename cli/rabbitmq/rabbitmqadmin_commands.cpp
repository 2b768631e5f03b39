// The grammar of rabbitmqadmin, in which everything has a name:
//
//   posthorn declare queue name=orders durable=true
//   posthorn publish exchange=amq.default routing_key=orders payload=hello
//   posthorn get queue=orders count=5
#include "base/answer_field.hpp"
#include "base/base64.hpp"
#include "base/json_parse.hpp"
#include "base/typed_text.hpp"
#include "cli/api_request.hpp"
#include "cli/command.hpp"
#include "cli/rabbitmq/list_formats.hpp"
#include "cli/usage_error.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <algorithm>
#include <array>
#include <iostream>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

namespace json = boost::json;

using given_values = std::map<std::string, std::string, std::less<>>;

// These objects can be declared and deleted. In a path, {x} is the value of x, which has to be there.
struct compat_object {
  std::string_view name, path;
  std::string_view fields;  // of the body, beside those of the path
};
constexpr std::array<compat_object, 11> objects = {
    {{"queue", "/api/queues/{vhost}/{name}", "durable auto_delete arguments node queue_type"},
     {"exchange", "/api/exchanges/{vhost}/{name}", "type durable auto_delete internal arguments"},
     {"binding", "/api/bindings/{vhost}/e/{source}/{destination_type}/{destination}",
      "routing_key arguments"},
     {"vhost", "/api/vhosts/{name}", "description tags default_queue_type tracing"},
     {"user", "/api/users/{name}", "password password_hash hashing_algorithm tags"},
     {"permission", "/api/permissions/{vhost}/{user}", "configure write read"},
     {"policy", "/api/policies/{vhost}/{name}", "pattern definition priority apply-to"},
     {"parameter", "/api/parameters/{component}/{vhost}/{name}", "value"},
     {"shovel", "/api/parameters/shovel/{vhost}/{name}",
      "source_uri source_queue source_exchange source_exchange_routing_key destination_uri destination_queue "
      "destination_exchange destination_exchange_routing_key ackmode reconnect_delay"},
     {"federation_upstream", "/api/parameters/federation-upstream/{vhost}/{name}",
      "uri ackmode reconnect_delay prefetch_count trust_user_id queue_name consumer_tag exchange_name "
      "queue_type max_hops ttl message_ttl resource_cleanup_mode"},
     {"operator_policy", "/api/operator-policies/{vhost}/{name}", "pattern definition priority apply-to"}}};

// Words that people write for those that are meant.
constexpr std::array<std::pair<std::string_view, std::string_view>, 4> synonyms = {
    {{"destination_exchange", "destination"},
     {"destination_queue", "destination"},
     {"exchange", "source"},
     {"queue", "destination"}}};

result<given_values> values_in(const std::vector<std::string>& words) {
  given_values out;
  for (const auto& word : words) {
    const auto equals = word.find('=');
    if (equals == std::string::npos) return refused("'" + word + "' is not NAME=VALUE, such as name=orders");
    out.insert_or_assign(word.substr(0, equals), word.substr(equals + 1));
  }
  return out;
}

// Takes the values of the path out of those that were given.
result<std::string> path_for(std::string_view pattern, given_values& values) {
  std::string out;
  while (!pattern.empty()) {
    const auto open = std::min(pattern.find('{'), pattern.size());
    out += pattern.substr(0, open);
    if (open == pattern.size()) break;
    const auto close = pattern.find('}', open);
    const auto name = pattern.substr(open + 1, close - open - 1);
    const auto found = values.find(name);
    if (found == values.end() || found->second.empty())
      return refused("missing argument " + std::string{name} + "=…");
    out += percent_encoded(found->second);
    values.erase(found);
    pattern.remove_prefix(close + 1);
  }
  return out;
}

result<json::value> json_in(const std::string& name, const std::string& text) {
  auto [out, failed, end] = parse_json(text);
  // A parameter may contain a password.
  if (failed && name == "value") return refused("the value is not JSON: " + failed.message());
  if (failed) return refused("the value of " + name + " is not JSON: " + text.substr(0, 60));
  return std::move(out);
}

// Refuses a word that `fields` lacks, and says which one is right.
result<void> check_words(std::string_view what, std::string_view fields, const given_values& values) {
  const auto known = words_of(fields);
  for (const auto& [name, value] : values) {
    if (std::find(known.begin(), known.end(), name) != known.end()) continue;
    const auto wrong = "a " + std::string{what} + " has no '" + name + "': ";
    if (name == "max_unacknowledged_deliveries") {
      return refused(wrong + "queue_type=quorum arguments='{\"x-delivery-limit\":" + value +
                     "}' limits redeliveries, and a consumer's prefetch limits its unacked messages");
    }
    const auto near = closest_word(name, known);
    return refused(wrong + (near.empty() ? "the fields are " + std::string{fields}
                                         : "did you mean '" + std::string{near} + "'?"));
  }
  return {};
}

// Turns the options of a shovel or an upstream into the body of its parameter.
result<json::object> link_parameter_of(const given_values& values) {
  constexpr std::pair<std::string_view, std::string_view> parts[] = {{"source-", "src-"},
                                                                     {"destination-", "dest-"},
                                                                     {"routing-key", "key"},
                                                                     {"ackmode", "ack-mode"},
                                                                     {"-name", ""}};
  const auto not_strings = words_of("reconnect_delay prefetch_count trust_user_id max_hops ttl message_ttl");
  json::object value;
  for (const auto& [name, text] : values) {
    std::string key = name == "ttl" ? "expires" : name;
    std::replace(key.begin(), key.end(), '_', '-');
    for (const auto& [theirs, ours] : parts) {
      if (const auto at = key.find(theirs); at != std::string::npos) key.replace(at, theirs.size(), ours);
    }
    value[key] = text;
    if (std::find(not_strings.begin(), not_strings.end(), name) == not_strings.end()) continue;
    auto parsed = json_in(name, text);
    if (!parsed) return parsed.error();
    value[key] = std::move(*parsed);
  }
  return json::object{{"value", std::move(value)}};
}

result<json::object> body_of(const compat_object& what, const given_values& values) {
  if (const auto known = check_words(what.name, what.fields, values); !known) return known.error();
  if (what.name == "shovel" || what.name == "federation_upstream") return link_parameter_of(values);
  json::object out;
  for (const auto& [name, value] : values) {
    if (name == "arguments" || name == "definition" || name == "priority" || name == "value") {
      auto parsed = json_in(name, value);
      if (!parsed) return parsed.error();
      out[name] = std::move(*parsed);
    } else {
      out[name] = json::string(value.data(), value.size());
    }
  }
  if (const auto type = values.find("queue_type"); type != values.end()) {
    out.erase("queue_type");
    auto* const arguments = out.emplace("arguments", json::object{}).first->value().if_object();
    if (arguments == nullptr) return refused("the value of arguments is not a JSON object");
    (*arguments)["x-queue-type"] = type->second;
  }
  return out;
}

const compat_object* object_named(const command_context& context, std::vector<std::string>& words) {
  const auto named = words.empty() ? std::string{} : words.front();
  const auto* const found =
      std::find_if(objects.begin(), objects.end(), [&](const auto& each) { return each.name == named; });
  if (found != objects.end()) {
    words.erase(words.begin());
    return &*found;
  }
  std::vector<std::string> known;
  for (const auto& each : objects) known.emplace_back(each.name);
  const auto near = closest_word(named, known);
  context.err << "posthorn: "
              << (named.empty()
                      ? std::string{"specify queue, exchange, binding, vhost, user, permission or policy"}
                      : "unknown word '" + printable(named) + "'" +
                            (near.empty() ? std::string{} : ": did you mean '" + std::string{near} + "'?"))
              << '\n';
  return nullptr;
}

struct compat_words {
  std::vector<std::string> all;
  std::string vhost = "/", formatter;
  bool may_be_unrouted = false;
};

result<given_values> values_for(const compat_object& what, const compat_words& given) {
  auto values = values_in(given.all);
  if (!values) return values;
  if (what.path.find("{vhost}") != std::string_view::npos) values->emplace("vhost", given.vhost);
  if (what.name != "binding") return values;
  for (const auto& [theirs, ours] : synonyms) {
    const auto found = values->find(theirs);
    if (found == values->end()) continue;
    if (theirs == "destination_exchange") values->insert_or_assign("destination_type", "exchange");
    values->emplace(std::string{ours}, found->second);
    values->erase(found);
  }
  auto& kind = values->emplace("destination_type", "queue").first->second;
  kind = kind == "exchange" ? "e" : "q";
  return values;
}

exit_code declare(const command_context& context, compat_words given) {
  const auto* const what = object_named(context, given.all);
  if (what == nullptr) return exit_code::wrong_usage;
  auto values = values_for(*what, given);
  if (!values) return context.fail(values.error());
  // rabbitmqadmin declares what lasts, unless it is told otherwise.
  if (what->name == "queue" || what->name == "exchange") values->emplace("durable", "true");
  if (what->name == "queue") {
    if (const auto type = values->extract("type")) values->emplace("queue_type", type.mapped());
  }
  const auto path = path_for(what->path, *values);
  if (!path) return context.fail(path.error());
  const auto body = body_of(*what, *values);
  if (!body) return context.fail(body.error());
  return order(context, what->name == "binding" ? "POST" : "PUT", *path, *body,
               std::string{what->name} + " declared");
}

std::string key_in_form_encoding(const std::string& routing_key) {
  std::string out;
  for (const char c : routing_key) out += c == ' ' ? "+" : c == '~' ? "%7E" : percent_encoded({&c, 1});
  return out;
}

exit_code remove(const command_context& context, compat_words given) {
  const auto* const what = object_named(context, given.all);
  if (what == nullptr) return exit_code::wrong_usage;
  auto values = values_for(*what, given);
  if (!values) return context.fail(values.error());
  // A binding is named by its key, as lists say it: "order.%23". Whoever has only the routing key may say that.
  std::string key = "~";
  if (const auto named = values->extract("properties_key"); !named.empty()) key = named.mapped();
  if (const auto routing = values->extract("routing_key"); !routing.empty() && !routing.mapped().empty())
    key = key_in_form_encoding(routing.mapped());
  auto path = path_for(what->path, *values);
  if (!path) return context.fail(path.error());
  // A condition that nobody reads must not pass for one that was met.
  if (!values->empty()) {
    return context.fail(refused("delete does not accept '" + values->begin()->first +
                                "': posthorn queues delete has --if-empty and --if-unused"));
  }
  if (what->name == "binding") *path += '/' + percent_encoded(key);
  return order(context, "DELETE", *path, std::nullopt, std::string{what->name} + " deleted");
}

exit_code purge(const command_context& context, compat_words given) {
  if (!given.all.empty() && given.all.front() == "queue") given.all.erase(given.all.begin());
  auto values = values_for(objects[0], given);
  if (!values) return context.fail(values.error());
  const auto path = path_for("/api/queues/{vhost}/{name}/contents", *values);
  if (!path) return context.fail(path.error());
  return order(context, "DELETE", *path, std::nullopt, "queue purged");
}

exit_code publish(const command_context& context, const compat_words& given) {
  auto values = values_for(objects[0], given);
  if (!values) return context.fail(values.error());
  if (auto& exchange = (*values)["exchange"]; exchange.empty()) exchange = "amq.default";
  const auto path = path_for("/api/exchanges/{vhost}/{exchange}/publish", *values);
  if (!path) return context.fail(path.error());
  if (const auto known =
          check_words("message", "routing_key payload payload_encoding properties content_type", *values);
      !known)
    return context.fail(known.error());
  if (!values->contains("payload")) {
    // JSON holds only text, and standard input may hold any octets.
    const std::string octets{std::istreambuf_iterator<char>{std::cin}, {}};
    const bool is_raw = values->emplace("payload_encoding", "base64").second;
    values->emplace("payload", is_raw ? base64_of(octets) : octets);
  }
  const auto text = [&](const char* name, const char* otherwise) {
    const auto found = values->find(name);
    const std::string& value = found == values->end() ? otherwise : found->second;
    return json::string(value.data(), value.size());
  };
  auto properties = json_in("properties", std::string{text("properties", "{}")});
  if (!properties) return context.fail(properties.error());
  if (values->contains("content_type") && properties->is_object())
    properties->get_object()["content_type"] = text("content_type", "");
  const json::object body{{"routing_key", text("routing_key", "")},
                          {"payload", text("payload", "")},
                          {"payload_encoding", text("payload_encoding", "string")},
                          {"properties", *properties}};
  const auto answer = http_order_ok(context.access, {"POST", *path, json::serialize(body), {}});
  if (!answer) return context.fail(answer.error());
  const bool is_routed = answer->body.find("true") != std::string::npos;
  if (context.is_json) {
    context.out << answer->body << '\n';
  } else {
    context.out << (is_routed ? "Message published\n" : "Message published but NOT routed\n");
  }
  return is_routed || given.may_be_unrouted ? exit_code::ok : exit_code::check_failed;
}

exit_code get(const command_context& context, const compat_words& given) {
  auto values = values_for(objects[0], given);
  if (!values) return context.fail(values.error());
  const auto path = path_for("/api/queues/{vhost}/{queue}/get", *values);
  if (!path) return context.fail(path.error());
  if (const auto known = check_words("get", "count ackmode encoding truncate", *values); !known)
    return context.fail(known.error());
  values->emplace("count", "1");
  values->emplace("ackmode", "ack_requeue_true");
  values->emplace("encoding", "auto");
  json::object body;
  for (const auto& [name, value] : *values) body[name] = json::string(value.data(), value.size());
  const auto answer = http_order_ok(context.access, {"POST", *path, json::serialize(body), {}});
  if (!answer) return context.fail(answer.error());
  if (context.is_json) {
    context.out << answer->body << '\n';
    return exit_code::ok;
  }
  const auto messages = parse_json(answer->body).value;
  if (!messages.is_array()) return context.fail(refused("the response is not a list"));
  if (!given.formatter.empty()) {
    printed_list out{words_of("routing_key exchange message_count payload payload_bytes payload_encoding "
                              "properties redelivered"),
                     {}};
    for (const auto& message : messages.get_array()) {
      auto& row = out.rows.emplace_back();
      for (const auto& column : out.columns) row.push_back(part(message, column));
    }
    context.out << formatted(out, given.formatter);
    return exit_code::ok;
  }
  return show_list(context, messages.get_array(),
                   {{"ROUTING KEY", "routing_key"},
                    {"EXCHANGE", "exchange"},
                    {"LEFT", "message_count"},
                    {"PAYLOAD", "payload"},
                    {"BYTES", "payload_bytes"},
                    {"ENCODING", "payload_encoding"},
                    {"REDELIVERED", "redelivered"}});
}

exit_code close(const command_context& context, compat_words given) {
  if (!given.all.empty() && given.all.front() == "connection") given.all.erase(given.all.begin());
  auto values = values_in(given.all);
  if (!values) return context.fail(values.error());
  const auto path = path_for("/api/connections/{name}", *values);
  if (!path) return context.fail(path.error());
  return order(context, "DELETE", *path, std::nullopt, "connection closed");
}

struct compat_verb {
  const char *name, *help;
  exit_code (*run)(const command_context&, compat_words);
};
constexpr std::array<compat_verb, 7> verbs = {
    {{"declare", "Declare a queue, exchange, binding, user, …: name=VALUE", declare},
     {"delete", "Delete an object: name=VALUE", remove},
     {"purge", "Delete the messages of a queue: name=QUEUE", purge},
     {"publish", "routing_key=KEY payload=TEXT exchange=NAME; without payload, standard input",
      [](const command_context& c, compat_words given) { return publish(c, given); }},
     {"get", "Fetch messages: queue=NAME count=5 ackmode=ack_requeue_true",
      [](const command_context& c, compat_words given) { return get(c, given); }},
     {"consume", "Consume messages: queue=NAME count=5",
      [](const command_context& c, compat_words given) {
        given.all.insert(given.all.begin(), "ackmode=ack_requeue_false");
        return get(c, given);
      }},
     {"close", "Close a connection: name=NAME", close}}};

}  // namespace

void add_rabbitmqadmin_commands(CLI::App& app, command_context& context) {
  for (const auto& verb : verbs) {
    const auto given = std::make_shared<compat_words>();
    auto* const command = app.add_subcommand(verb.name, verb.help);
    command->fallthrough();
    command->group("");
    command->add_option("WORDS", given->all, "NAME=VALUE")->option_text(" ");
    command->add_option("--vhost", given->vhost, "The virtual host (/)")->option_text("NAME");
    command->add_option("--formatter", given->formatter)->group("");
    command->add_flag("--unrouted-is-fine", given->may_be_unrouted)->group("");
    command->callback([&context, run = verb.run, given] {
      context.action = [&context, run, given] { return run(context, *given); };
    });
  }
}

}  // namespace posthorn
