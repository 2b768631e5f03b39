#include "broker/queues/loading/unread_queues.hpp"

#include "broker/queues/vhost.hpp"
#include "persist/lmdb/read_ahead.hpp"

#include <chrono>
#include <utility>

namespace posthorn {

std::shared_ptr<unread_queue> unread_queues::add(queue_port& port, const recovered_mailbox& known) {
  auto made = std::make_shared<unread_queue>();
  made->port = port.weak_from_this();
  made->mailbox = {port.id, known};
  port.content = queue_port::content_state::unread;
  port.knows_last_sequence = false;
  ++count_;
  const std::lock_guard guard{mutex_};
  // An outbox holds up the dead letters of other queues, and no client asks for it.
  others_.insert(port.is_proxy() ? others_.begin() : others_.end(), made);
  return made;
}

void unread_queues::start() {
  if (count_ != 0) thread_ = std::thread{[this] { run(); }};
}

void unread_queues::stop() {
  {
    const std::lock_guard guard{mutex_};
    is_stopping_ = true;
  }
  changed_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void unread_queues::want(const queue_ref& queue) {
  const std::lock_guard guard{mutex_};
  if (!std::exchange(queue->is_wanted, true) && queue->is_in_line) wanted_.push_back(queue);
}

std::vector<problem> unread_queues::problems() const {
  std::vector<problem> out;
  const std::lock_guard guard{mutex_};
  for (const auto& [queue, one] : damaged_) {
    if (!queue->is_deleted) out.push_back(one);
  }
  return out;
}

void unread_queues::run() {
  const auto began = std::chrono::steady_clock::now();
  const auto whole_file = node_.store.begin_read_ahead();
  while (const auto queue = take_next()) read_slice(queue);
  if (count_ != 0) return;
  const auto took = (std::chrono::steady_clock::now() - began) / std::chrono::milliseconds{1};
  node_.log(node_context::severity::info, "all queues are loaded: " + std::to_string(message_count_) +
                                              " messages in " + std::to_string(took) + " ms");
}

// Null: all are read, or the node stops.
unread_queues::queue_ref unread_queues::take_next() {
  std::unique_lock held{mutex_};
  while (true) {
    changed_.wait(held,
                  [this] { return is_stopping_ || count_ == 0 || !wanted_.empty() || !others_.empty(); });
    if (is_stopping_ || count_ == 0) {
      wanted_ = others_ = {};
      return nullptr;
    }
    auto& line = wanted_.empty() ? others_ : wanted_;
    auto next = std::move(line.front());
    line.pop_front();
    if (std::exchange(next->is_in_line, false)) return next;
  }
}

void unread_queues::read_slice(const queue_ref& queue) {
  const auto port = queue->port.lock();
  if (!port || queue->is_deleted) return end(queue, queue_port::content_state::unread);
  if (node_.faults.slow_start) std::this_thread::sleep_for(std::chrono::milliseconds{100});
  queue->mailbox.last = port->last_at_start();
  auto clearing = node_.store.read_on(queue->mailbox);
  if (!clearing) return on_damage(queue, *port, clearing.error());
  if (auto& read = queue->mailbox; read.is_read && !read.missing_spans.empty()) {
    // The committer gets this before any erasure by the stream's actor, which does not run yet.
    node_.to_committer(
        write_replicas{[&node = node_, id = read.id, spans = std::exchange(read.missing_spans, {})] {
          // On a full disk, the next start reads these messages again.
          if (const auto added = node.store.add_stream_spans(id, spans);
              !added && added.error().code != errc::overloaded)
            node.on_store_failure("cannot write to the store: " + added.error().text);
        }});
  }
  if (clearing->empty()) return go_on(queue);
  node_.journal->write({nullptr, port->id, std::move(*clearing), nullptr, [this, queue] { go_on(queue); }});
}

// The committer calls this, too.
void unread_queues::go_on(const queue_ref& queue) {
  if (queue->mailbox.is_read) return end(queue, queue_port::content_state::known);
  {
    const std::lock_guard guard{mutex_};
    queue->is_in_line = true;
    if (queue->is_wanted) {
      wanted_.push_back(queue);
    } else {
      others_.push_front(queue);
    }
  }
  changed_.notify_one();
}

void unread_queues::on_damage(const queue_ref& queue, queue_port& port, const error& why) {
  if (why.code != errc::corrupted)
    return node_.on_store_failure("cannot read from the store: " + port.described + ": " + why.text);
  queue->damage = port.described + " is damaged in the store, and has stopped: " + why.text;
  const auto vhost = port.origin->vhost.lock();
  const problem found{
      problem_kind::damaged,      port.origin->name, "the store has lost " + why.text, node_.clock.date(), 1,
      vhost ? vhost->name() : "/"};
  node_.log(node_context::severity::error, queue->damage + "; " + remedy_of(found));
  {
    const std::lock_guard guard{mutex_};
    damaged_.emplace_back(queue, found);
  }
  end(queue, queue_port::content_state::damaged);
}

void unread_queues::end(const queue_ref& queue, queue_port::content_state how) {
  const auto found_count = how == queue_port::content_state::known ? queue->mailbox.found.count : 0;
  message_count_ += found_count;
  if (const auto port = queue->port.lock(); port && !queue->is_deleted) {
    // An empty queue goes on sleeping until its first message, as after a start that has read it.
    const bool has_work = found_count != 0 || port->rules()->expires;
    arrived first{{}, {}, found_count != 0 ? port->claim_all_room() : nullptr};
    port->content = how;
    if (has_work || port->is_wanted) port->post(std::move(first));
  }
  {
    const std::lock_guard guard{mutex_};
    --count_;
  }
  changed_.notify_one();
}

}  // namespace posthorn
