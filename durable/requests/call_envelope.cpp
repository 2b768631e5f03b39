#include "durable/requests/call_envelope.hpp"

#include "mailbox/message/calling_user.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn {

envelope_ptr make_call_envelope(const call_fields& call, std::span<const std::byte> body) {
  // A buffer for each thread saves an allocation for each call.
  thread_local std::string encoded;
  encoded.clear();
  encode_property_views({.content_type = call.is_json ? "application/json" : "application/x-capnp",
                         .headers = call.headers.empty() ? nullptr : &call.headers,
                         .priority = call.priority,
                         .correlation_id = call.correlation,
                         .reply_to = call.reply_to,
                         .type = call.type,
                         .is_persistent = call.is_persistent},
                        encoded);
  if (call.stamp.sender != 0) append_stamp(encoded, call.stamp);
  return make_envelope(call.exchange, call.to, std::as_bytes(std::span{encoded}), call.is_persistent, body,
                       {}, source_of_user(call.user_text));
}

}  // namespace posthorn
