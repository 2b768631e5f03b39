#include "broker/queues/writing/late_erasure.hpp"

#include <algorithm>
#include <cstdint>
#include <variant>

namespace posthorn {

std::vector<mailbox_id> read_while_removed(const topology::changes& changes, const topology& before) {
  std::vector<mailbox_id> out;
  for (const auto& change : changes) {
    if (const auto* removed = std::get_if<queue_removed>(&change)) {
      // The bin keeps messages, and only its lead erases a replicated queue.
      const auto& queue = *removed->queue;
      if (!queue.port || queue.of_actor || removed->into_bin || queue.group != group_id{}) continue;
      const auto& port = port_of(queue);
      if (port.is_wanted || port.content != queue_port::content_state::known) out.push_back(queue.id);
    } else if (const auto* gone = std::get_if<exchange_removed>(&change)) {
      const auto* known = before.find_exchange(gone->exchange.name);
      if (known != nullptr && known->definition.id == gone->exchange.id && known->own_mailbox &&
          gone->exchange.group == group_id{})
        out.push_back(gone->exchange.id);
    }
  }
  std::sort(out.begin(), out.end());
  return out;
}

void remove_then_erase(const std::shared_ptr<queue_port>& port) {
  const auto erase = [port, committer = std::weak_ptr{port->origin->node.committer}](queue_port*) {
    if (const auto alive = committer.lock())
      alive->post(write_batch{nullptr, port->id, {{}, {{{0}, {UINT64_MAX}}}}, nullptr});
  };
  port->post(queue_removed_now{{port.get(), erase}});
}

}  // namespace posthorn
