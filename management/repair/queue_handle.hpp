// A background job's handle to a queue or a durable actor. Its functions block until the reply arrives.
//
// Threads   a background job's.
#pragma once

#include "broker/broker.hpp"
#include "broker/queues/repair/repair_command.hpp"
#include "management/repair/background_jobs.hpp"

#include <functional>
#include <memory>
#include <span>
#include <string>

namespace posthorn {

class vhost_handle {
public:
  [[nodiscard]] static result<vhost_handle> open(broker& running, const background_jobs& waits,
                                                 const std::string& name);

  // Each waits until the change is durable.
  [[nodiscard]] result<void> change(decltype(topology_request::command) command) const;
  [[nodiscard]] result<void> remove(queue_removal removal) const;

  [[nodiscard]] node_context& node() const { return running->context(); }

  broker* running = nullptr;
  const background_jobs* waits = nullptr;
  std::shared_ptr<vhost_port> port;
};

class queue_handle {
public:
  // The number of messages that are read in one step, and moved in one transaction.
  static constexpr std::size_t page_size = 512;

  [[nodiscard]] static result<queue_handle> open(const vhost_handle& vhost, const std::string& name);

  [[nodiscard]] result<repair_outcome> ask(repair_command::command what) const;
  // Visits the messages in `places` page by page, until `visit` returns false. Returns true if it visited all
  // of them.
  using page_visitor = std::function<result<bool>(std::span<const seen_message>)>;
  [[nodiscard]] result<bool> read(sequence_range places, std::size_t at_once,
                                  const page_visitor& visit) const;

  // Returns the position of the last message that has arrived so far.
  [[nodiscard]] sequence last_place() const noexcept;
  [[nodiscard]] std::uint64_t waiting_count() const noexcept;
  [[nodiscard]] bool is_partition() const noexcept {
    return definition && definition->role == stream_role::partition;
  }

  vhost_handle vhost;
  std::string name;
  mailbox_id mailbox{};
  queue_ptr definition{};              // null for a durable actor
  std::shared_ptr<queue_port> port{};  // null for an actor that is asleep

private:
  [[nodiscard]] result<message_page> page_from(sequence from, std::size_t count_max) const;
};

}  // namespace posthorn
