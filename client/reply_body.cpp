#include "client/reply_body.hpp"

#include "base/readable_text.hpp"
#include "base/type_trailer.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/json_bodies.hpp"

namespace posthorn::workers {

namespace {

std::string client_text_of(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

}  // namespace

result<std::string> body_of_reply(const result<item>& reply, const std::string& from,
                                  const std::optional<capnp::StructSchema>& schema) try {
  if (!reply) return reply.error();
  const fields given{*reply};
  const auto type = given.text_or("type", requests::done_type);
  if (!schema && type == requests::done_type) return std::string{"null"};
  if (!schema) {
    auto text = client_text_of(given.body("body"));
    if (!given.has("contentType")) text.resize(without_type_trailer(text).size());
    return text;
  }
  const auto name = struct_name(*schema);
  const bool is_flat = type == type_text(schema->getProto().getId());
  if (type == requests::done_type)
    return corrupted(in_quotes(from) + " has handled the call, but has not replied with " + name);
  // The reply of another language or of an AMQP consumer has no struct's name.
  if (!is_flat && type != name && type != requests::result_type && !type.empty())
    return corrupted(in_quotes(from) + " has replied with " + in_quotes(readable_type(type)) + ", not with " +
                     name);
  return client_text_of(flat_body(*schema, given.body("body"),
                                  is_flat ? body_format::capnp : body_format::json, unknown_fields::ignore));
} catch (const std::exception& why) {
  return corrupted(in_quotes(from) + " has sent an unreadable reply: " + why.what());
}

}  // namespace posthorn::workers
