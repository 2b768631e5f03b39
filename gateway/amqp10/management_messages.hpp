// Reads the requests of management over AMQP, and writes its responses [amqp10 10].
//
// Threads   pure functions.
#pragma once

#include "mailbox/message/amqp10_sections.hpp"
#include "mailbox/routing/topology.hpp"

namespace posthorn::amqp10 {

struct queue_request {
  enum class kind : std::uint8_t { inspect, purge, remove };
  kind what;
  std::string name;
};

struct bindings_request {
  unbind ends;                                // without arguments
  std::optional<std::string> removed_hash{};  // nullopt lists the bindings
};

struct token_request {
  std::string token{};
};

using management_request = std::variant<declare_queue, queue_request, declare_exchange, delete_exchange, bind,
                                        bindings_request, token_request>;

// An error has the status 400.
[[nodiscard]] result<management_request> parse_management_request(const message_sections& message);

// Distinguishes bindings with the same ends and key. It is empty without arguments.
[[nodiscard]] std::string binding_hash(const std::string& arguments);

struct queue_status {
  std::string vhost;
  std::uint64_t message_count = 0, consumer_count = 0;
  std::string leader{};  // empty if there is none
  std::vector<std::string> replicas{};
};

// These return the encoded body of a response.
[[nodiscard]] std::string queue_response(const queue_definition& queue, const queue_status& status);
[[nodiscard]] std::string count_response(std::uint64_t message_count);
[[nodiscard]] std::string bindings_response(const std::vector<binding_ptr>& bindings);
[[nodiscard]] std::string error_response(std::string_view text);

// `id` is the encoded message-id of the request. An empty body becomes null.
[[nodiscard]] std::string management_message(std::string_view id, int status, std::string_view body);

}  // namespace posthorn::amqp10
