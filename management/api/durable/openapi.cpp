#include "management/api/durable/openapi.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/version.hpp"
#include "broker/interfaces/requests.hpp"
#include "management/api/durable/run_searches.hpp"
#include "management/views/json_schema.hpp"
#include "net/http/query.hpp"

#include <capnp/schema.h>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

constexpr std::string_view openapi_frame = R"({
"openapi": "3.1.0",
"info": {"title": "Posthorn actors", "description": "The durable actors and workflows of this cluster."},
"security": [{"basic": []}, {"bearer": []}],
"paths": {},
"components": {
  "securitySchemes": {"basic": {"type": "http", "scheme": "basic"},
                      "bearer": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT",
                                 "description": "Needs the back end oauth2."}},
  "parameters": {
    "id": {"name": "id", "in": "path", "required": true, "schema": {"type": "string"},
           "description": "The id of the actor. Its first message creates it."},
    "key": {"name": "key", "in": "path", "required": true, "schema": {"type": "string"},
            "description": "The idempotency key of the request."},
    "wait": {"name": "wait", "in": "query", "schema": {"type": "integer", "minimum": 0, "maximum": 20, "default": 20},
             "description": "Seconds to wait for the reply. With 0, the response is 202 once the message is durable."},
    "deadline": {"name": "deadline", "in": "query", "schema": {"type": "number", "minimum": 0.001, "maximum": 86400},
                 "description": "The actor drops the call unless it begins within this many seconds. The response is then 503, with the error `dropped`."},
    "reuse": {"name": "reuse", "in": "query", "schema": {"$ref": "#/components/schemas/IdReuse"}},
    "idempotencyKey": {"name": "Idempotency-Key", "in": "header",
                       "schema": {"type": "string", "minLength": 1, "maxLength": 200},
                       "description": "For 7 days by default, a repeated key returns the first reply and has no second effect."}},
  "responses": {
    "pending": {"description": "The request is durable, and has no reply yet.",
                "headers": {"Location": {"description": "The URL of the reply.", "schema": {"type": "string"}}}},
    "done": {"description": "The actor has handled the message without a reply."},
    "error": {"description": "400: invalid. 403: not permitted. 404: unknown. 409: the key was used for another message. 422: the actor rejected the message, or the workflow failed. 429, 503: try again. 504: no reply in time.",
              "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Error"}}}}},
  "schemas": {
    "IdReuse": {"type": "string", "enum": ["join", "refuse", "new"],
                "description": "The policy if the run exists. The default is that of the workflow."},
    "Error": {"type": "object", "required": ["error", "reason"],
              "properties": {"error": {"type": "string"}, "reason": {"type": "string"},
                             "code": {"type": "string"}, "data": {}}}}}})";

json::object typed_schema(const char* type) { return {{"type", type}}; }

json::object component_reference(const std::string& path) { return {{"$ref", "#/components/" + path}}; }

template <class Integer>
json::object integer_schema() {
  using limits = std::numeric_limits<Integer>;
  return {{"type", "integer"},
          {"minimum", std::int64_t{limits::min()}},
          {"maximum", std::int64_t{limits::max()}}};
}

json::object long_schema(const char* format, const char* pattern) {
  return {{"type", "string"},
          {"format", format},
          {"pattern", pattern},
          {"description", "A request may also use a number up to 2^53."}};
}

json::object float_schema(const char* format) {
  return {{"type", "number"},
          {"format", format},
          {"description", R"(A value that is not finite is the string "NaN", "Infinity" or "-Infinity".)"}};
}

json::object array_schema(json::object items) { return {{"type", "array"}, {"items", std::move(items)}}; }

json::object bytes_schema() {
  auto out = array_schema(integer_schema<std::uint8_t>());
  out["format"] = "bytes";
  return out;
}

bool is_pointer_field(capnp::StructSchema::Field field) {
  const auto type = field.getType();
  return field.getProto().isSlot() && (type.isText() || type.isData() || type.isList() || type.isStruct());
}

json::object enum_schema(capnp::EnumSchema schema) {
  json::array names;
  for (const auto one : schema.getEnumerants()) names.emplace_back(one.getProto().getName().cStr());
  return {{"type", "string"}, {"enum", std::move(names)}};
}

// The names of components and operations allow only letters, digits, '.', '-' and '_'.
std::string openapi_name(std::string_view kind) {
  auto out = percent_encoded(kind);
  std::replace_if(
      out.begin(), out.end(), [](char c) { return c == '%' || c == '~'; }, '_');
  return out;
}

// The structs that the messages of one kind use. Each is described once, so a struct may contain itself.
class kind_schemas {
public:
  explicit kind_schemas(std::string_view kind) : prefix_{openapi_name(kind) + '.'} {}

  json::object reference_to(capnp::StructSchema schema) {
    const auto known =
        std::find_if(structs_.begin(), structs_.end(), [&](const auto& one) { return one.first == schema; });
    if (known != structs_.end()) return component_reference("schemas/" + known->second);
    const std::string display = schema.getProto().getDisplayName().cStr();
    auto name = prefix_ + display.substr(display.rfind(':') + 1);
    // Two files, or two uses of a generic struct, may have the same name.
    if (std::any_of(structs_.begin(), structs_.end(), [&](const auto& one) { return one.second == name; }))
      name += '-' + std::to_string(structs_.size());
    structs_.emplace_back(schema, name);
    return component_reference("schemas/" + name);
  }

  // Describing a struct may append to `structs_`.
  void add_to(json::object& schemas) {
    for (std::size_t index = 0; index < structs_.size(); ++index) {
      auto described = struct_schema(structs_[index].first);
      schemas[structs_[index].second] = std::move(described);
    }
  }

private:
  json::object struct_schema(capnp::StructSchema schema) {
    json::object properties;
    json::array in_replies;
    std::string in_union;
    for (const auto field : schema.getFields()) {
      const auto type = field.getType();
      if (type.isAnyPointer() || type.isInterface()) continue;
      const char* const name = field.getProto().getName().cStr();
      auto described = schema_of(type);
      if (field.getProto().getDiscriminantValue() != capnp::schema::Field::NO_DISCRIMINANT) {
        (in_union += in_union.empty() ? "" : ", ") += name;
        // The codec writes null for the chosen member of a union if its pointer is not set.
        if (is_pointer_field(field)) described = {{"anyOf", json::array{described, typed_schema("null")}}};
      } else if (!is_pointer_field(field)) {
        in_replies.emplace_back(name);
      }
      properties[name] = std::move(described);
    }
    json::object out{
        {"type", "object"}, {"properties", std::move(properties)}, {"additionalProperties", false}};
    out["x-posthorn-in-replies"] = std::move(in_replies);
    if (!in_union.empty()) out["description"] = "A union: at most one of " + in_union + '.';
    return out;
  }

  json::object schema_of(capnp::Type type) {
    using which = capnp::schema::Type;
    switch (type.which()) {
      case which::VOID: return typed_schema("null");
      case which::BOOL: return typed_schema("boolean");
      case which::INT8: return integer_schema<std::int8_t>();
      case which::INT16: return integer_schema<std::int16_t>();
      case which::INT32: return integer_schema<std::int32_t>();
      case which::INT64: return long_schema("int64", "^-?[0-9]+$");
      case which::UINT8: return integer_schema<std::uint8_t>();
      case which::UINT16: return integer_schema<std::uint16_t>();
      case which::UINT32: return integer_schema<std::uint32_t>();
      case which::UINT64: return long_schema("uint64", "^[0-9]+$");
      case which::FLOAT32: return float_schema("float");
      case which::FLOAT64: return float_schema("double");
      case which::TEXT: return typed_schema("string");
      case which::DATA: return bytes_schema();
      case which::LIST: return array_schema(schema_of(type.asList().getElementType()));
      case which::ENUM: return enum_schema(type.asEnum());
      case which::STRUCT: return reference_to(type.asStruct());
      case which::INTERFACE:
      case which::ANY_POINTER: break;
    }
    return {};
  }

  std::string prefix_;
  std::vector<std::pair<capnp::StructSchema, std::string>> structs_;
};

json::object json_content(json::object schema) {
  json::object out;
  out["application/json"].emplace_object()["schema"] = std::move(schema);
  return out;
}

json::object openapi_operation(const kind_description& kind, const std::string& name, json::object reply,
                               const std::vector<std::string>& parameters) {
  json::object out;
  out["operationId"] = openapi_name(kind.name) + '_' + openapi_name(name);
  out["tags"].emplace_array().emplace_back(kind.name);
  auto& listed = out["parameters"].emplace_array();
  for (const auto& one : parameters) listed.push_back(component_reference("parameters/" + one));
  auto& responses = out["responses"].emplace_object();
  auto& replied = responses["200"].emplace_object();
  replied["description"] = "The reply.";
  replied["headers"].emplace_object()["Posthorn-Type"] = {{"description", "The type of the reply."},
                                                          {"schema", typed_schema("string")}};
  replied["content"] = json_content(std::move(reply));
  responses["202"] = component_reference("responses/pending");
  responses["204"] = component_reference("responses/done");
  responses["default"] = component_reference("responses/error");
  return out;
}

// Adds a worker's schema under an unused name, and returns a reference to it.
json::object add_json_schema(json::object& components, std::string name, std::string_view schema) {
  while (components.contains(name)) name += '_';
  components[name] = embedded_json_schema(schema, "#/components/schemas/" + name);
  return component_reference("schemas/" + name);
}

json::object closed_object_schema(json::object properties) {
  return {{"type", "object"}, {"properties", std::move(properties)}, {"additionalProperties", false}};
}

// Describes `requests::start_type` by the messages of a workflow.
class start_operation {
public:
  explicit start_operation(const kind_description& kind) : kind_{kind} {
    json::object started;
    started["started"] = typed_schema("boolean");
    replies_.push_back(closed_object_schema(std::move(started)));
    fields_["reuse"] = component_reference("schemas/IdReuse");
    fields_["delay"] =
        boost::json::object{{"type", "integer"}, {"minimum", 0}, {"description", "in milliseconds"}};
  }

  void add(const std::string& name, const json::object& body, const json::object& reply) {
    if (name == kind_.input) {
      fields_["input"] = body;
      return;
    }
    auto type = typed_schema("string");
    type["const"] = name;
    auto signal = closed_object_schema({{"type", std::move(type)}, {"body", body}});
    signal["required"].emplace_array().emplace_back("type");
    signals_.push_back(std::move(signal));
    if (kind_.is_update(name)) replies_.push_back(reply);
  }

  [[nodiscard]] json::object finish() {
    if (!signals_.empty()) fields_["signal"].emplace_object()["oneOf"] = std::move(signals_);
    json::object reply;
    reply["anyOf"] = std::move(replies_);
    auto out = openapi_operation(kind_, std::string{requests::start_type}, std::move(reply),
                                 {"id", "wait", "idempotencyKey"});
    out["summary"] = "Start a run, optionally with a signal or an update";
    out["requestBody"].emplace_object()["content"] = json_content(closed_object_schema(std::move(fields_)));
    return out;
  }

private:
  const kind_description& kind_;
  json::object fields_;
  json::array signals_, replies_;
};

const char* role_of_message(const kind_description& kind, const kind_description::message& message) {
  if (message.is_query) return "query";
  if (!kind.is_workflow) return kind.is_activity ? "call" : "message";
  if (message.name == kind.input) return "start";
  return kind.is_update(message.name) ? "update" : "signal";
}

// Describes a GET whose response consists of server-sent events. The caller adds its other parameters.
json::object event_stream_operation(const kind_description& kind, const std::string& name, const char* events,
                                    json::object value_schema) {
  json::object out;
  // No message has a name with this prefix.
  out["operationId"] = openapi_name(kind.name) + "_posthorn." + openapi_name(name);
  out["tags"].emplace_array().emplace_back(kind.name);
  out["parameters"].emplace_array().push_back(component_reference("parameters/id"));
  auto& responses = out["responses"].emplace_object();
  auto& streamed = responses["200"].emplace_object();
  streamed["description"] = events;
  streamed["content"].emplace_object()["text/event-stream"].emplace_object()["schema"] =
      typed_schema("string");
  responses["default"] = component_reference("responses/error");
  out["x-value-schema"] = std::move(value_schema);
  return out;
}

json::object watch_operation(const kind_description& kind, const std::string& query, json::object input,
                             json::object reply) {
  auto out = event_stream_operation(
      kind, "watch." + query,
      "Server-sent events. The data of an unnamed event is the newest result. The named events are `stale`, "
      "`end` and `failure`.",
      std::move(reply));
  out["summary"] = "Watch " + query;
  json::object parameter{{"name", "input"}, {"in", "query"}, {"description", "The input of the query."}};
  parameter["content"] = json_content(std::move(input));
  out["parameters"].get_array().push_back(std::move(parameter));
  return out;
}

json::object output_operation(const kind_description& kind, const std::string& output, json::object value) {
  auto out = event_stream_operation(
      kind, "read." + output,
      "Server-sent events. The data of an unnamed event is an object with a `cursor` and the `type` `value`, "
      "`retract`, `reset` or `end`. The event `failure` reports an error.",
      std::move(value));
  out["summary"] = "Read the output " + output;
  out["x-posthorn"] = {{"kind", kind.name}, {"message", output}, {"role", "output"}};
  auto& parameters = out["parameters"].get_array();
  for (const auto& [name, place] : {std::pair{"after", "query"}, std::pair{"Last-Event-ID", "header"}}) {
    json::object cursor{{"name", name}, {"in", place}, {"description", "Continues after this cursor."}};
    cursor["schema"] = typed_schema("string");
    parameters.push_back(std::move(cursor));
  }
  out["responses"].get_object()["204"].emplace_object()["description"] = "The cursor is that of the end.";
  return out;
}

void add_openapi_kind(json::object& document, const kind_description& kind) {
  if (kind.messages.empty()) return;
  auto& paths = document["paths"].get_object();
  const auto actor = "/actors/" + percent_encoded(kind.name) + "/{id}/";
  auto& components = document["components"].get_object()["schemas"].get_object();
  // A worker may reply with any JSON value.
  const auto any_reply = kind.served ? json::object{} : typed_schema("object");
  kind_schemas schemas{kind.name};
  start_operation start{kind};
  for (const auto& message : kind.messages) {
    auto body = message.schema ? schemas.reference_to(*message.schema) : typed_schema("object");
    auto reply = message.reply_schema ? schemas.reference_to(*message.reply_schema) : any_reply;
    const auto name = openapi_name(kind.name + '.' + message.name);
    if (!message.json_schema.empty()) body = add_json_schema(components, name, message.json_schema);
    if (!message.json_reply_schema.empty())
      reply = add_json_schema(components, name + ".reply", message.json_reply_schema);
    std::vector<std::string> parameters{"id", "wait"};
    if (!message.is_query) parameters.emplace_back("idempotencyKey");
    if (!message.is_query && !kind.is_workflow) parameters.emplace_back("deadline");
    if (message.name == kind.input) parameters.emplace_back("reuse");
    if (kind.is_workflow && !message.is_query) start.add(message.name, body, reply);
    if (message.is_query) {
      paths[actor + "watch/" + percent_encoded(message.name)].emplace_object()["get"] =
          watch_operation(kind, message.name, body, reply);
    }
    auto post = openapi_operation(kind, message.name, std::move(reply), parameters);
    post["summary"] = (message.is_query               ? "Query "
                       : kind.is_update(message.name) ? "Update "
                                                      : "Send ") +
                      message.name;
    post["x-posthorn"] = {
        {"kind", kind.name}, {"message", message.name}, {"role", role_of_message(kind, message)}};
    post["requestBody"].emplace_object()["content"] = json_content(std::move(body));
    paths[actor + percent_encoded(message.name)].emplace_object()["post"] = std::move(post);
  }
  if (kind.is_workflow)
    paths[actor + std::string{requests::start_type}].emplace_object()["post"] = start.finish();
  for (const auto& [name, rule] : kind.outputs) {
    auto value =
        rule.schema.empty()
            ? json::object{}
            : add_json_schema(components, openapi_name(kind.name + '.' + name) + ".value", rule.schema);
    paths[actor + "outputs/" + percent_encoded(name)].emplace_object()["get"] =
        output_operation(kind, name, std::move(value));
  }
  std::string fetch_name = "reply";
  while (kind.find(fetch_name) != nullptr) fetch_name += '_';
  auto get = openapi_operation(kind, fetch_name, any_reply, {"id", "key"});
  get["summary"] = "Fetch the reply to an earlier request";
  paths[actor + "replies/{key}"].emplace_object()["get"] = std::move(get);
  schemas.add_to(components);
}

void add_missing_members(json::value& to, const json::value& from) {
  if (!to.is_object() || !from.is_object()) return;
  for (const auto& member : from.get_object()) to.get_object().emplace(member.key(), member.value());
}

void complete_named_operation(boost::json::object& operation, const char* tag, bool has_name) {
  operation["tags"].emplace_array().emplace_back(tag);
  if (has_name) {
    operation.emplace("parameters", boost::json::array{})
        .first->value()
        .as_array()
        .push_back(
            json_value(R"({"name": "name", "in": "path", "required": true, "schema": {"type": "string"}})")
                .value());
  }
  boost::json::object success{{"description", "The call has succeeded."}};
  if (const auto* const schema = operation.if_contains("returns")) {
    success["content"]
        .emplace_object()["application/json"]
        .emplace_object()["schema"]
        .emplace_object()["$ref"] = "#/components/schemas/" + std::string{schema->as_string()};
  }
  operation.erase("returns");
  auto& responses = operation["responses"].emplace_object();
  responses["2XX"] = std::move(success);
  responses["default"].emplace_object()["$ref"] = "#/components/responses/error";
}

}  // namespace

json::object openapi_of(const std::vector<kind_description>& kinds, const std::string& path_prefix) {
  auto document = json_value(openapi_frame).value().as_object();
  document["info"].get_object()["version"] = json_of_text(product_version);
  document["servers"].emplace_array().push_back(
      json::object{{"url", path_prefix.empty() ? "/" : path_prefix}});
  for (const auto& kind : kinds) add_openapi_kind(document, kind);
  if (std::ranges::any_of(kinds, &kind_description::is_workflow))
    merge_openapi(document, json_value(run_search_openapi).value());
  return document;
}

void merge_openapi(json::object& document, const json::value& other) {
  add_missing_members(document["paths"], part(other, "paths"));
  if (auto* const components = document["components"].if_object())
    add_missing_members((*components)["schemas"], part(part(other, "components"), "schemas"));
}

boost::json::object with_named_routes(boost::json::object document, std::string_view routes,
                                      const char* tag) {
  auto own = json_value(routes).value();
  for (auto& path : own.at("paths").as_object()) {
    for (auto& method : path.value().as_object())
      complete_named_operation(method.value().as_object(), tag,
                               path.key().find("{name}") != std::string_view::npos);
  }
  merge_openapi(document, own);
  return document;
}

}  // namespace posthorn::http
