#include "durable/requests/call_envelope.hpp"

#include "broker/interfaces/requests.hpp"
#include "mailbox/message/properties.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>

namespace call_envelope_test {

using namespace posthorn;

TEST_CASE("a call has the properties that an AMQP client would send, and is read back whole",
          "[call_envelope]") {
  call_fields fields{
      .to = "account/7", .type = "Deposit", .reply_to = "clients/1", .correlation = "42", .priority = 9};
  fields.headers.add(std::string{requests::key_header}, field_value::of_string(std::string{"k"}));
  const auto message = make_call_envelope(fields, {});

  basic_properties properties;
  properties.content_type = "application/json";
  properties.headers = fields.headers;
  properties.delivery_mode = std::uint8_t{2};
  properties.priority = fields.priority;
  properties.correlation_id = "42";
  properties.reply_to = "clients/1";
  properties.type = "Deposit";
  std::string encoded;
  encode_properties(properties, encoded);
  CHECK(std::ranges::equal(message->properties(), std::as_bytes(std::span{encoded})));

  const auto call = requests::call::of(message->properties());
  CHECK((call.type == "Deposit" && call.reply_to == "clients/1" && call.correlation == "42" &&
         call.key == "k"));
}

}  // namespace call_envelope_test
