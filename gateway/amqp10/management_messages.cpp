#include "gateway/amqp10/management_messages.hpp"

#include "base/readable_text.hpp"
#include "base/url.hpp"
#include "gateway/amqp10/terminus.hpp"
#include "gateway/core/name_digest.hpp"
#include "mailbox/message/amqp10_fields.hpp"
#include "mailbox/message/envelope.hpp"

#include <algorithm>

namespace posthorn::amqp10 {

namespace {

// A value takes at least a byte, so the conversion of arguments omits none.
constexpr std::size_t request_body_size_max = converted_value_count_max;

// Points to the flag, the name or the table that a field of a request sets.
using request_field = std::pair<std::string_view, std::variant<bool*, std::string*, field_table*>>;
using request_fields = std::initializer_list<request_field>;

// These return what the value should have been, or null if it is valid.
const char* read_request_field(const value& given, bool& out) {
  out = given.as_bool().value_or(false);
  return given.as_bool() ? nullptr : "a boolean";
}

const char* read_request_field(const value& given, std::string& out) {
  out = given.as_text().value_or("");
  return given.as_text() && out.size() <= envelope::name_size_max ? nullptr : "a string of at most 255 bytes";
}

const char* read_request_field(const value& given, field_table& out) {
  out = to_table(given).sorted();
  const bool is_complete = given.type() == value_type::map && out.size() * 2 == given.elements().size();
  return is_complete ? nullptr : "a map without decimals, whose keys are unique strings of at most 255 bytes";
}

result<void> read_request_body(const value& body, request_fields fields) {
  if (body.type() != value_type::map || body.content().size() > request_body_size_max)
    return refused("the body must be an amqp-value with a map of at most 16 KiB");
  for (const auto& entry : body.entries()) {
    const auto name = entry.first.as_text().value_or("");
    const auto* field =
        std::find_if(fields.begin(), fields.end(), [name](const auto& one) { return one.first == name; });
    if (field == fields.end()) return refused("unknown field " + quoted_excerpt(name));
    if (entry.second.is_null()) continue;
    const auto read = [&entry](auto* out) { return read_request_field(entry.second, *out); };
    if (const char* expected = std::visit(read, field->second))
      return refused("the field " + quoted_name(name) + " must be " + expected);
  }
  return {};
}

std::string_view take_path_part(std::string_view& rest, char separator) noexcept {
  const auto part = rest.substr(0, rest.find(separator));
  rest.remove_prefix(std::min(rest.size(), part.size() + 1));
  return part;
}

result<std::string> decode_path_part(std::string_view text) {
  auto name = percent_decode(text);
  if (!name || name->size() > envelope::name_size_max)
    return refused("invalid name " + quoted_excerpt(text) + ": expected at most 255 bytes, percent-encoded");
  return std::move(*name);
}

result<management_request> parse_queue_declaration(std::string name, const value& body) {
  auto out = implicit_queue(std::move(name));
  field_table arguments;
  const auto read = read_request_body(body, {{"durable", &out.durable},
                                             {"exclusive", &out.exclusive},
                                             {"auto_delete", &out.auto_delete},
                                             {"arguments", &arguments}});
  if (!read) return read.error();
  out.arguments = argument_bytes(arguments);
  return management_request{std::move(out)};
}

result<management_request> parse_exchange_declaration(std::string name, const value& body) {
  declare_exchange out;
  out.name = std::move(name);
  out.type = "direct";
  out.durable = true;
  field_table arguments;
  const auto read = read_request_body(body, {{"type", &out.type},
                                             {"durable", &out.durable},
                                             {"auto_delete", &out.auto_delete},
                                             {"internal", &out.internal},
                                             {"arguments", &arguments}});
  if (!read) return read.error();
  out.arguments = argument_bytes(arguments);
  return management_request{std::move(out)};
}

result<management_request> parse_new_binding(const value& body) {
  bind out;
  std::string queue, exchange;
  field_table arguments;
  const auto read = read_request_body(body, {{"source", &out.source},
                                             {"destination_queue", &queue},
                                             {"destination_exchange", &exchange},
                                             {"binding_key", &out.routing_key},
                                             {"arguments", &arguments}});
  if (!read) return read.error();
  if (body.find("source").is_null() || queue.empty() == exchange.empty())
    return refused("a binding needs 'source', and either 'destination_queue' or 'destination_exchange'");
  out.kind = queue.empty() ? destination_kind::exchange : destination_kind::queue;
  out.destination = queue.empty() ? exchange : queue;
  out.arguments = argument_bytes(arguments);
  return management_request{std::move(out)};
}

// A query is form-encoded, so '+' is a space there.
result<management_request> parse_binding_parameters(std::string text, bool is_query) {
  if (is_query) std::replace(text.begin(), text.end(), '+', ' ');
  std::optional<std::string> source, queue, exchange, key, hash;
  const std::pair<std::string_view, std::optional<std::string>*> parameters[] = {
      {"src", &source}, {"dstq", &queue}, {"dste", &exchange}, {"key", &key}, {"args", &hash}};
  for (std::string_view rest = text; !rest.empty();) {
    auto item = take_path_part(rest, is_query ? '&' : ';');
    const auto name = take_path_part(item, '=');
    const auto decoded = decode_path_part(item);
    if (!decoded) return decoded.error();
    for (const auto& [known, to] : parameters) {
      if (name == known) *to = *decoded;
    }
  }
  if (!source || !key || queue.has_value() == exchange.has_value() || hash.has_value() == is_query)
    return refused(is_query ? "expected /bindings?src=X&dstq=Q&key=K, or dste instead of dstq"
                            : "expected /bindings/src=X;dstq=Q;key=K;args=HASH, or dste instead of dstq");
  const auto kind = queue ? destination_kind::queue : destination_kind::exchange;
  return management_request{bindings_request{{kind, *source, queue ? *queue : *exchange, *key, {}}, hash}};
}

field_table response_arguments(const std::string& arguments) {
  auto table = decode_arguments(arguments);
  return table ? std::move(*table) : field_table{};
}

void write_listed_binding(writer& w, const binding_definition& one) {
  const bool is_queue = one.kind == destination_kind::queue;
  w.string("source").string(utf8_text(one.source));
  w.string(is_queue ? "destination_queue" : "destination_exchange").string(utf8_text(one.destination));
  w.string("binding_key").string(utf8_text(one.routing_key));
  write_table(w.string("arguments"), response_arguments(one.arguments));
  const auto location = "/bindings/src=" + percent_encode(one.source) + (is_queue ? ";dstq=" : ";dste=") +
                        percent_encode(one.destination) + ";key=" + percent_encode(one.routing_key) +
                        ";args=" + binding_hash(one.arguments);
  w.string("location").string(location);
}

}  // namespace

result<management_request> parse_management_request(const message_sections& message) {
  if (message.property(property_field::reply_to).as_text() != "$me")
    return refused("the property reply-to must be '$me'");
  const auto method = message.property(property_field::subject).as_text().value_or("");
  const auto target = message.property(property_field::to).as_text().value_or("");
  const auto body = message.body_value();
  auto query = target;
  auto path = take_path_part(query, '?');
  if (method == "PUT" && path == "/auth/tokens")
    return management_request{
        token_request{std::string{body.as_binary().value_or(body.as_text().value_or(""))}}};
  if (method == "POST" && path == "/bindings") return parse_new_binding(body);
  if (method == "GET" && path == "/bindings") return parse_binding_parameters(std::string{query}, true);

  const auto unknown =
      refused("unknown request: method " + quoted_excerpt(method) + ", path " + quoted_excerpt(target));
  if (!take_path_part(path, '/').empty()) return unknown;
  const auto collection = take_path_part(path, '/');
  if (method == "DELETE" && collection == "bindings")
    return parse_binding_parameters(std::string{path}, false);
  if (path.ends_with('/') || (collection != "queues" && collection != "exchanges")) return unknown;
  const auto name = decode_path_part(take_path_part(path, '/'));
  if (!name) return name.error();
  if (name->find_first_of("\r\n") != std::string::npos) return refused("a name may not contain line ends");
  if (collection == "exchanges") {
    if (method == "PUT" && path.empty()) return parse_exchange_declaration(*name, body);
    if (method == "DELETE" && path.empty()) return management_request{delete_exchange{*name}};
    return unknown;
  }
  using kind = queue_request::kind;
  if (name->empty()) return refused("the name of the queue is empty");
  if (method == "PUT" && path.empty()) return parse_queue_declaration(*name, body);
  if (method == "GET" && path.empty()) return management_request{queue_request{kind::inspect, *name}};
  if (method == "DELETE" && path.empty()) return management_request{queue_request{kind::remove, *name}};
  if (method == "DELETE" && path == "messages") return management_request{queue_request{kind::purge, *name}};
  return unknown;
}

std::string binding_hash(const std::string& arguments) {
  return arguments.empty() ? std::string{} : gateway::name_digest(arguments);
}

std::string queue_response(const queue_definition& queue, const queue_status& status) {
  const auto arguments = response_arguments(queue.arguments);
  const auto* type = arguments.find("x-queue-type");
  const std::vector<std::string_view> replicas(status.replicas.begin(), status.replicas.end());
  std::string out;
  writer{out}.map([&](writer& w) {
    w.string("name").string(utf8_text(queue.name));
    w.string("vhost").string(utf8_text(status.vhost));
    w.string("type").string(type != nullptr ? as_string(*type).value_or("classic") : "classic");
    // RabbitMQ's JavaScript client reads the one-byte form of true as false.
    w.string("durable").wide_boolean(queue.durable);
    w.string("exclusive").wide_boolean(queue.owner.has_value());
    w.string("auto_delete").wide_boolean(queue.auto_delete);
    write_table(w.string("arguments"), arguments);
    if (!status.leader.empty()) w.string("leader").string(status.leader);
    w.string("replicas").string_array(replicas);
    w.string("message_count").uint64(status.message_count);
    w.string("consumer_count").uint32(static_cast<std::uint32_t>(status.consumer_count));
  });
  return out;
}

std::string count_response(std::uint64_t message_count) {
  std::string out;
  writer{out}.map([message_count](writer& w) { w.string("message_count").uint64(message_count); });
  return out;
}

std::string bindings_response(const std::vector<binding_ptr>& bindings) {
  std::string out;
  writer{out}.list([&bindings](writer& list) {
    for (const auto& one : bindings) list.map([&one](writer& w) { write_listed_binding(w, *one); });
  });
  return out;
}

std::string error_response(std::string_view text) {
  std::string out;
  writer{out}.string(utf8_text(text));
  return out;
}

std::string management_message(std::string_view id, int status, std::string_view body) {
  std::string out;
  writer sections{out};
  sections.composite(descriptor::properties, [&](writer& w) {
    w.null().null().null().string(std::to_string(status));  // subject
    w.null().copy(value::of(id));                           // correlation-id
  });
  sections.described(descriptor::application_properties).map([](writer& w) {
    w.string("http:response").string("1.1");
  });
  sections.described(descriptor::amqp_value).copy(value::of(body));
  return out;
}

}  // namespace posthorn::amqp10
