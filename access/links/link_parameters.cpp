#include "access/links/link_parameters.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "access/links/parameter_reader.hpp"
#include "base/readable_text.hpp"
#include "mailbox/message/expiration.hpp"
#include "mailbox/routing/consumer_arguments.hpp"

#include <algorithm>

namespace posthorn {

namespace {

namespace json = boost::json;

// Ten years, as for the arguments of a queue.
constexpr std::int64_t link_seconds_max = 315'360'000, link_milliseconds_max = link_seconds_max * 1000;

// Leaves `field` as it is if there is no value.
template <class Field, class Value>
void assign_given(Field& field, std::optional<Value> value) {
  if (value) field = static_cast<Field>(std::move(*value));
}

void read_prefetch(parameter_reader& in, const std::string& key, link_options& out) {
  if (const auto count = in.number(key, 0))
    out.prefetch = static_cast<std::uint16_t>(*count == 0 || *count > UINT16_MAX ? UINT16_MAX : *count);
}

void read_link_options(parameter_reader& in, link_options& out) {
  if (const auto mode = in.one_of("ack-mode", {"on-confirm", "on-publish", "no-ack"})) {
    out.ack_mode = *mode == "on-confirm"   ? link_ack_mode::on_confirm
                   : *mode == "on-publish" ? link_ack_mode::on_publish
                                           : link_ack_mode::no_ack;
  }
  read_prefetch(in, "prefetch-count", out);
  assign_given(out.keeps_routing, in.flag("keep-routing"));
  const auto* delay = in.find("reconnect-delay");
  if (delay != nullptr && delay->is_double() && delay->get_double() > 0 &&
      delay->get_double() < link_seconds_max) {
    out.reconnect_delay =
        std::chrono::ceil<std::chrono::seconds>(std::chrono::duration<double>{delay->get_double()});
  } else {
    assign_given(out.reconnect_delay, in.number("reconnect-delay", 0, link_seconds_max));
  }
}

// --- shovels ---

void reject_keys(parameter_reader& in, const std::string& side, const shovel_end& end,
                 std::initializer_list<const char*> keys) {
  for (const auto* key : keys) {
    if (!is_none(in.find(side + key)))
      in.reject(side + key + " does not apply to the protocol " + end.protocol);
  }
}

// `side` is "src-" or "dest-".
shovel_end read_shovel_end(parameter_reader& in, const std::string& side) {
  shovel_end out;
  assign_given(out.protocol, in.one_of(side + "protocol", {"amqp091", "amqp10", "local"}));
  in.require(side + "uri");
  out.uris = in.uris(side + "uri", "/", out.protocol == "amqp10");
  assign_given(out.is_predeclared, in.flag(side + "predeclared"));
  if (out.protocol == "amqp10") {
    constexpr std::size_t address_size_max = 2048;
    in.require(side + "address");
    const auto address = in.name(side + "address", address_size_max);
    if (address == "") in.reject(side + "address must not be empty");
    out.address = address.value_or("");
    reject_keys(in, side, out, {"queue", "queue-args", "exchange", "exchange-key"});
    return out;
  }
  reject_keys(in, side, out, {"address"});
  if (out.protocol == "local") {
    for (auto& uri : out.uris) uri = link_uri{.vhost = uri.vhost, .user = uri.user, .password = uri.password};
  }
  out.queue = in.name(side + "queue");
  out.exchange = in.name(side + "exchange");
  out.exchange_key = in.name(side + "exchange-key");
  assign_given(out.queue_arguments, in.table(side + "queue-args"));
  if (out.queue && out.exchange) in.reject("Cannot specify '" + side + "exchange' and '" + side + "queue'");
  if (out.queue == "") in.reject(side + "queue must not be empty");
  return out;
}

void read_delete_after(parameter_reader& in, const std::string& key, shovel_definition& out) {
  const auto* value = in.find(key);
  if (value == nullptr) return;
  out.deletes_after_queue_length = *value == "queue-length";
  out.delete_after_count.reset();
  if (const auto count = whole_number(*value); count && *count >= 0) {
    out.delete_after_count = static_cast<std::uint64_t>(*count);
  } else if (!out.deletes_after_queue_length && *value != "never") {
    in.reject(key + " must be never, queue-length or a number of messages");
  }
}

void read_publish_properties(parameter_reader& shovel, const std::string& key, basic_properties& out) {
  const auto* value = shovel.find(key);
  if (value == nullptr) return;
  parameter_reader in{*value};
  out = {.content_type = in.name("content_type"),
         .content_encoding = in.name("content_encoding"),
         .headers = in.table("headers"),
         .delivery_mode = in.number("delivery_mode", 1, 2),
         .priority = in.number("priority", 0, UINT8_MAX),
         .correlation_id = in.name("correlation_id"),
         .reply_to = in.name("reply_to"),
         .expiration = in.name("expiration"),
         .message_id = in.name("message_id"),
         .timestamp = in.number("timestamp", 0),
         .type = in.name("type"),
         .user_id = in.name("user_id"),
         .app_id = in.name("app_id"),
         .cluster_id = in.name("cluster_id")};
  if (out.expiration && invalid_expiration(*out.expiration))
    in.reject("expiration must contain a number of milliseconds");
  if (const auto valid = in.finish(); !valid) shovel.reject(key + ": " + valid.error().text);
}

field_table read_amqp10_properties(parameter_reader& shovel) {
  field_table out;
  const auto* value = shovel.find("dest-properties");
  if (value == nullptr) return out;
  parameter_reader in{*value};
  for (const auto* key : {"message_id", "user_id", "to", "subject", "reply_to", "correlation_id",
                          "content_type", "content_encoding", "group_id", "reply_to_group_id"}) {
    if (const auto text = in.name(key)) out.add(key, field_value::of_string(*text));
  }
  for (const auto* key : {"absolute_expiry_time", "creation_time"}) {
    if (const auto time = in.number(key, 0)) out.add(key, field_value::of_long(*time));
  }
  if (const auto number = in.number("group_sequence", 0, UINT32_MAX))
    out.add("group_sequence", field_value::of_long(*number));
  if (const auto valid = in.finish(); !valid) shovel.reject("dest-properties: " + valid.error().text);
  return out;
}

field_table read_scalar_entries(parameter_reader& in, const std::string& key, std::string_view prefix) {
  auto out = in.table(key);
  if (!out) return {};
  for (const auto& entry : in.find(key)->get_object()) {
    if (entry.value().is_structured()) in.reject(key + " must not contain lists or objects");
    if (!std::string_view{entry.key()}.starts_with(prefix))
      in.reject("the names in " + key + " must begin with " + std::string{prefix});
  }
  return std::move(*out);
}

void read_amqp10_keys(parameter_reader& in, shovel_definition& out) {
  const auto& to = out.destination;
  if (to.address) {
    out.properties = read_amqp10_properties(in);
    out.application_properties = read_scalar_entries(in, "dest-application-properties", "");
    out.message_annotations = read_scalar_entries(in, "dest-message-annotations", "x-");
    reject_keys(in, "", to, {"publish-properties", "dest-publish-properties"});
  } else {
    reject_keys(in, "dest-", to, {"properties", "application-properties", "message-annotations"});
  }
  if (!out.source.address) return;
  reject_keys(in, "src-", out.source, {"consumer-args"});
  if (out.deletes_after_queue_length)
    in.reject("an amqp10 source has no queue-length: set src-delete-after to a number of messages");
  if (!to.address && !to.queue && !to.exchange)
    in.reject("an amqp10 source needs a dest-queue, dest-exchange or dest-address");
}

result<link_parameter> parse_shovel(const std::string& name, const json::value& value) {
  parameter_reader in{value};
  shovel_definition out{.options = {.name = name},
                        .source = read_shovel_end(in, "src-"),
                        .destination = read_shovel_end(in, "dest-")};
  if (!out.source.address && in.find("src-queue") == nullptr && in.find("src-exchange") == nullptr)
    in.reject("Must specify 'src-exchange' or 'src-queue'");
  assign_given(out.options.consumer_tag, in.name("src-consumer-name"));
  assign_given(out.consumer_arguments, in.table("src-consumer-args"));
  if (auto wrong = check_consumer_arguments(out.consumer_arguments, "src-consumer-args"))
    in.reject(std::move(*wrong));
  assign_given(out.delete_after_duration, in.number("src-delete-after-duration", 1, link_seconds_max));

  // Keys without a prefix are from before RabbitMQ 3.7. They are read first, so that the current ones win.
  read_link_options(in, out.options);
  read_prefetch(in, "src-prefetch-count", out.options);
  read_delete_after(in, "delete-after", out);
  read_delete_after(in, "src-delete-after", out);
  for (const std::string prefix : {"", "dest-"}) {
    assign_given(out.adds_forward_headers, in.flag(prefix + "add-forward-headers"));
    assign_given(out.adds_timestamp_header, in.flag(prefix + "add-timestamp-header"));
    read_publish_properties(in, prefix + "publish-properties", out.publish_properties);
  }
  read_amqp10_keys(in, out);
  if (out.options.ack_mode == link_ack_mode::no_ack &&
      (out.delete_after_count || out.deletes_after_queue_length))
    in.reject("Cannot specify 'no-ack' and 'delete-after': messages after the last one would be lost");
  const auto& to = out.destination;
  const auto is_owners = [](const link_uri& uri) { return uri.is_local() && !uri.user; };
  if (out.options.keeps_routing && !(to.queue && std::all_of(to.uris.begin(), to.uris.end(), is_owners)))
    in.reject("keep-routing needs a dest-queue, and a dest-uri without a host or a user");

  // These have no effect here.
  in.flag("internal");
  for (const auto* key : {"internal_owner", "src-exchange-args", "dest-exchange-args"}) in.table(key);
  if (const auto valid = in.finish(); !valid) return valid.error();
  return link_parameter{std::move(out)};
}

// --- federation ---

// Reads the keys that a set may override.
void read_upstream_keys(parameter_reader& in, upstream_definition& out) {
  read_link_options(in, out.options);
  assign_given(out.options.consumer_tag, in.name("consumer-tag"));
  // Some tools write an empty name or 0 for a key that is not set.
  if (auto name = in.name("exchange"); name != "") assign_given(out.exchange, std::move(name));
  if (auto name = in.name("queue"); name != "") assign_given(out.queue, std::move(name));
  if (const auto time = in.number("expires", 0, link_milliseconds_max); time != 0)
    assign_given(out.expires, time);
  assign_given(out.message_ttl, in.number("message-ttl", 0, link_milliseconds_max));
  assign_given(out.max_hops, in.number("max-hops", 1, INT16_MAX));
  assign_given(out.queue_type, in.one_of("queue-type", {"classic", "quorum"}));
  assign_given(out.trusts_user_id, in.flag("trust-user-id"));
  if (const auto mode = in.one_of("resource-cleanup-mode", {"default", "never"}))
    out.keeps_resources = *mode == "never";

  // These have no effect here.
  in.flag("bind-nowait");
  in.one_of("channel-use-mode", {"multiple", "single"});
  in.name("ha-policy");
}

result<link_parameter> parse_upstream(std::string_view vhost, const std::string& name,
                                      const json::value& value) {
  parameter_reader in{value};
  in.require("uri");
  upstream_definition out{.options = {.name = name}, .uris = in.uris("uri", vhost)};
  out.options.consumer_tag = cut_between_characters("federation-link-" + name, UINT8_MAX);
  read_upstream_keys(in, out);
  if (const auto valid = in.finish(); !valid) return valid.error();
  return link_parameter{std::move(out)};
}

result<link_parameter> parse_upstream_set(const json::value& value) {
  if (!value.is_array()) return refused(R"(the value must be a list, such as [{"upstream": "west"}])");
  upstream_set out;
  for (const auto& member : value.get_array()) {
    parameter_reader in{member};
    in.require("upstream");
    auto name = in.name("upstream");
    upstream_definition unused;
    read_upstream_keys(in, unused);
    if (const auto valid = in.finish(); !valid)
      return refused("entry " + std::to_string(out.size() + 1) + ": " + valid.error().text);
    out.push_back({std::move(*name), member.get_object()});
    out.back().overrides.erase("upstream");
  }
  return link_parameter{std::move(out)};
}

}  // namespace

upstream_definition upstream_set_member::applied_to(upstream_definition definition) const {
  const json::value keys = overrides;
  parameter_reader in{keys};
  read_upstream_keys(in, definition);
  return definition;
}

result<link_parameter> parse_link_parameter(std::string_view vhost, std::string_view component,
                                            const std::string& name, const json::value& value) {
  expects(is_link_component(component), "only the parameter of a link is parsed");
  if (component == shovel_component) return parse_shovel(name, value);
  return component == upstream_component ? parse_upstream(vhost, name, value) : parse_upstream_set(value);
}

}  // namespace posthorn
