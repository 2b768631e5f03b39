// An errand reaches a queue or a durable actor through this. Its functions wait for the answers.
//
// Threads   an errand's.
#pragma once

#include "broker/broker.hpp"
#include "broker/queues/repair_command.hpp"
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
  // So many messages are looked at in one step, and moved in one transaction.
  static constexpr std::size_t page_size = 512;

  [[nodiscard]] static result<queue_handle> open(const vhost_handle& vhost, const std::string& name);

  [[nodiscard]] result<repair_outcome> ask(repair_command::command what) const;
  // Shows the messages between two places page by page, until `visit` says false. True: it has seen them all.
  using page_visitor = std::function<result<bool>(std::span<const seen_message>)>;
  [[nodiscard]] result<bool> read(sequence_range places, std::size_t at_once,
                                  const page_visitor& visit) const;

  // The place of the last message that has come so far.
  [[nodiscard]] sequence last_place() const noexcept;
  [[nodiscard]] std::uint64_t waiting_count() const noexcept;

  vhost_handle vhost;
  std::string name;
  mailbox_id mailbox{};
  queue_ptr definition{};              // null: it is a durable actor
  std::shared_ptr<queue_port> port{};  // null: it is an actor that sleeps

private:
  [[nodiscard]] result<message_page> page_from(sequence from, std::size_t count_max) const;
};

}  // namespace posthorn
