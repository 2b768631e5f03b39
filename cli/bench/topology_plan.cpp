#include "cli/bench/topology_plan.hpp"

#include "cli/bench/load_stage.hpp"
#include "cli/bench/number_list.hpp"
#include "cli/bench/request_pipe.hpp"
#include "mailbox/message/field_table.hpp"

#include <algorithm>
#include <random>

namespace posthorn {

namespace amqp = amqp091;
namespace method = amqp091::method;

namespace {

constexpr std::size_t requests_at_once_max = 500;

}  // namespace

std::string queue_name_of(const load_options& options, unsigned queue) {
  return options.name + '-' + std::to_string(queue);
}

std::string exchange_name_of(const load_options& options) {
  return options.exchange_type.empty() ? "" : options.name + '.' + options.exchange_type;
}

std::string routing_key_of(const load_options& options, unsigned queue, unsigned key) {
  auto out = queue_name_of(options, queue);
  if (key != 0) out += '.' + std::to_string(key);
  return out;
}

unsigned copies_of(const load_options& options) {
  if (options.protocol == load_protocol::mqtt) return std::max(1U, options.consumers / options.queues);
  return options.exchange_type == "fanout" ? options.queues : options.fan_out;
}

std::string queue_arguments_of(std::string_view type, std::span<const std::string> others) {
  field_table arguments;
  for (const auto& one : others) {
    const auto name = one.substr(0, one.find('='));
    const auto text = one.substr(std::min(one.size(), name.size() + 1));
    const auto number = number_from<std::int64_t>(text);
    arguments.add(name, number ? field_value::of_long(*number) : field_value::of_string(text));
  }
  if (!type.empty()) arguments.add("x-queue-type", field_value::of_string(std::string{type}));
  return table_body(arguments);
}

method::queue_declare durable_queue(std::string_view name, std::string_view arguments) {
  method::queue_declare out;
  out.queue = name;
  out.durable = true;
  out.arguments = as_bytes(arguments);
  return out;
}

std::string name_for_one_run(const std::string& name) {
  constexpr std::string_view letters = "bcdfghjklmnpqrstvwxz0123456789";
  constexpr int suffix_size = 8;
  std::random_device chance;
  auto out = name + '-';
  for (int i = 0; i < suffix_size; ++i) out += letters[chance() % letters.size()];
  return out;
}

result<void> remove_topology(const load_options& options, amqp_client& client) {
  request_pipe pipe{client, options.broker.answer_time, requests_at_once_max};
  for (unsigned i = 0; i < options.queues; ++i) {
    const std::string name = queue_name_of(options, i);
    method::queue_delete request;
    request.queue = name;
    if (auto ok = pipe.add(request); !ok) return ok;
  }
  const std::string exchange = exchange_name_of(options);
  if (!exchange.empty()) {
    method::exchange_delete request;
    request.exchange = exchange;
    if (auto ok = pipe.add(request); !ok) return ok;
  }
  return pipe.finish();
}

result<void> make_topology(const load_options& options) {
  auto client = amqp_client::open(options.broker);
  if (!client) return client.error();
  request_pipe pipe{**client, options.broker.answer_time, requests_at_once_max};
  const std::string exchange = exchange_name_of(options);
  if (!exchange.empty()) {
    method::exchange_declare request;
    request.exchange = exchange;
    request.type = options.exchange_type;
    request.durable = true;
    if (auto ok = pipe.add(request); !ok) return ok;
  }
  const auto arguments = queue_arguments_of(options.queue_type, options.queue_arguments);
  for (unsigned i = 0; i < options.queues; ++i) {
    const std::string name = queue_name_of(options, i);
    if (auto ok = pipe.add(durable_queue(name, arguments)); !ok) return ok;
  }
  // What is sent to a queue's own key reaches that queue, and those that follow it in the ring of all.
  const auto reach = options.exchange_type == "fanout" ? 1U : options.fan_out;
  for (unsigned i = 0; !exchange.empty() && i < options.queues; ++i) {
    for (unsigned k = 0; k < (options.exchange_type == "fanout" ? 1U : options.keys); ++k) {
      for (unsigned step = 0; step < reach; ++step) {
        const std::string name = queue_name_of(options, (i + step) % options.queues);
        auto key = routing_key_of(options, i, k);
        field_table matching;
        if (options.exchange_type == "headers") {
          matching.add("x-match", field_value::of_string("all"));
          matching.add("queue", field_value::of_string(key));
        }
        if (options.exchange_type == "topic" && options.keys == 1) key += ".#";
        const auto bind_arguments = table_body(matching);
        method::queue_bind bind;
        bind.queue = name;
        bind.exchange = exchange;
        bind.routing_key = key;
        bind.arguments = as_bytes(bind_arguments);
        if (auto ok = pipe.add(bind); !ok) return ok;
      }
    }
  }
  if (auto ok = pipe.finish(); !ok) return ok;
  (*client)->close();
  return {};
}

}  // namespace posthorn
