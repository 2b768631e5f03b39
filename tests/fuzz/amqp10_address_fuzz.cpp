// The input is read as an address, as the body of an attach frame, and as a management request.
//
// Beyond not crashing, this must hold:
//   1. An address in its canonical form has the same exchange and key.
//   2. The broker can store the names and arguments of a plan or a request, and a client can decode the reply.
//   3. A null source finds the durable subscription that an attach has made, with its address and filters.
#include "gateway/amqp10/management_messages.hpp"
#include "gateway/amqp10/subscription.hpp"
#include "tests/fuzz/invariant.hpp"

namespace posthorn::amqp10 {
namespace {

using fuzz::is_accepted;
using fuzz::require;

void check_storable(const std::string& name, const std::string& arguments) {
  require(name.size() <= 255, "a name has at most 255 bytes");
  require(decode_arguments(arguments).has_value(), "the arguments are a field table");
}

void check_address(std::string_view text) {
  for (const auto type :
       {node_type::queue, node_type::topic, node_type::temporary_queue, node_type::temporary_topic}) {
    const auto parsed = parse_address(text, type);
    if (!is_accepted(parsed)) continue;
    const auto again = parse_address(exchange_address(parsed->exchange, parsed->key));
    require(again && again->exchange == parsed->exchange && again->key == parsed->key,
            "the canonical form is equivalent");
  }
}

void check_attach(attach_frame attach) {
  topology now{"/"};
  const terminus_context context{now, "container", "publisher", "unique"};
  const auto planned = plan_terminus(attach, context);
  const auto* plan = std::get_if<terminus_plan>(&planned);
  if (plan == nullptr) return;
  const auto& end = plan->end;
  check_storable(end.queue, end.consumer_arguments);
  if (plan->binding) check_storable(plan->binding->routing_key, plan->binding->arguments);
  end.echo(attach);
  std::string reply;
  append_frame(reply, 0, attach);
  require(decode_performative(std::string_view{reply}.substr(8)).has_value(), "the reply is an attach");

  topology::changes changes;
  if (end.lifetime != terminus::deleted_at::close || now.on(*plan->queue, changes) ||
      now.on(*plan->binding, changes))
    return;
  require(is_subscribed(now, *plan->binding), "the same attach keeps the subscription");
  attach.desired_capabilities = attach.source->capabilities;
  const auto found = recover_subscription(attach, context);
  if (!found)
    return require(!end.is_global && attach.name.find("|global") != std::string_view::npos,
                   "the subscription is found");
  require(found->queue == end.queue && found->address == end.address && found->filter == end.filter,
          "the subscription has its source");
}

void check_management(const message_sections& message) {
  const auto request = parse_management_request(message);
  std::string body;
  if (!is_accepted(request)) {
    body = error_response(request.error().text);
  } else if (const auto* queue = std::get_if<declare_queue>(&*request)) {
    check_storable(queue->name, queue->arguments);
  } else if (const auto* exchange = std::get_if<declare_exchange>(&*request)) {
    check_storable(exchange->name, exchange->arguments);
  } else if (const auto* binding = std::get_if<bind>(&*request)) {
    check_storable(binding->routing_key, binding->arguments);
  }
  const auto response = management_message(message.property(property_field::message_id).encoded(), 200, body);
  require(parse_message(response).has_value(), "the response is a message");
}

void check_input(std::string_view input) {
  check_address(input);
  const auto decoded = decode_performative(input);
  if (const auto* attach = decoded ? std::get_if<attach_frame>(&*decoded) : nullptr) check_attach(*attach);
  if (const auto message = parse_message(input)) check_management(*message);
}

}  // namespace
}  // namespace posthorn::amqp10

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  posthorn::amqp10::check_input({reinterpret_cast<const char*>(data), size});
  return 0;
}
