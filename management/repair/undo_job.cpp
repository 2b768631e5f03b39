#include "management/repair/undo_job.hpp"

#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/queue/deduplication.hpp"
#include "management/repair/moved_copy.hpp"

#include <algorithm>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

// Its steps give false when the undo was stopped.
class running_undo {
public:
  running_undo(const queue_handle& queue, const trash_entry& entry, move_progress& progress)
      : queue_{queue}, entry_{entry}, progress_{progress}, node_{queue.vhost.node()} {}

  result<bool> run() {
    const bool is_same_mailbox = queue_.mailbox == entry_.mailbox;
    if (is_same_mailbox) {
      if (const auto written = queue_.ask(write_through{}); !written) return written.error();
    }
    if (entry_.why == trash_reason::moved) return take_copies_back();
    if (is_same_mailbox) return restore();
    auto copied = read_entry([this](auto page) { return copy_page(page); });
    if (copied && *copied) bind_again();
    return copied;
  }

private:
  using page_visitor = std::function<result<void>(std::span<const loaded_message>)>;

  // Shows the messages that the store has of the entry, page by page.
  result<bool> read_entry(const page_visitor& visit) {
    const auto ranges = entry_.sequences.ranges();
    sequence from{};
    for (auto range = ranges.begin(); range != ranges.end();) {
      if (!progress_.may_go_on()) return false;
      auto page = node_.journal->load(entry_.mailbox, {{std::max(from, range->first), ranges.back().last},
                                                       load_request::count_most,
                                                       load_request::size_most,
                                                       true});
      if (!page) return page.error();
      if (page->empty()) break;
      from = {page->back().at.value + 1};
      while (range != ranges.end() && range->last < from) ++range;
      std::erase_if(*page, [this](const loaded_message& m) { return !entry_.sequences.contains(m.at); });
      if (const auto visited = visit(*page); !visited) return visited.error();
      progress_.note([&](http::move_status& status) { status.read += page->size(); });
    }
    return true;
  }

  void note_back(const repair_outcome& back) {
    progress_.note([&](http::move_status& status) {
      status.sent += back.count;
      status.size += back.size;
      status.read = std::max(status.read, entry_.why == trash_reason::moved ? status.sent : 0);
    });
  }

  result<bool> restore() {
    recovered_mailbox counted;
    if (queue_.port->rules()->deduplicates) counted.keys = std::make_shared<recovered_keys>();
    auto read = read_entry([&](auto page) {
      for (const auto& m : page) counted.count_message(m.at, *m.message, m.expires_at);
      return result<void>{};
    });
    if (!read || !*read) return read;
    const auto back = queue_.ask(restore_binned{entry_, std::move(counted)});
    if (!back) return back.error();
    note_back(*back);
    return true;
  }

  // The old mailbox has no actor any more, so the errand writes its batch.
  result<void> copy_page(std::span<const loaded_message> page) {
    write_batch step{nullptr, entry_.mailbox, {}, std::make_shared<outgoing>()};
    repair_outcome back;
    sequence_set copied;
    for (const auto& m : page) {
      // The messages of a stream keep the time at which they came.
      const auto now =
          queue_.port->stream && m.expires_at != 0 ? std::min(m.expires_at, node_.now()) : node_.now();
      if (!step.with->add(*queue_.port->origin->node.journal, *queue_.port, m.message, now))
        return refused("the queue was deleted in the meantime");
      copied.add({m.at, m.at});
      ++back.count;
      back.size += m.message->body().size();
    }
    step.batch.erasures = copied.ranges();
    step.batch.moves = true;
    auto written = queue_.vhost.waits->await<void>([&](const auto& answer) {
      step.when_written = [answer] { answer({}); };
      node_.journal->write(std::move(step));
    });
    if (written) note_back(back);
    return written;
  }

  // A binding whose exchange is gone spoils no other one.
  void bind_again() {
    for (const auto& b : entry_.definition.bindings) {
      const auto bound = queue_.vhost.change(
          bind{{}, destination_kind::queue, b.exchange, queue_.name, b.routing_key, b.arguments});
      if (!bound)
        progress_.note([&](auto& status) { status.why = "a binding is missing: " + bound.error().text; });
    }
  }

  result<bool> take_copies_back() {
    for (const auto& [name, first] : entry_.targets) {
      const auto target = queue_handle::open(queue_.vhost, name);
      if (!target || !target->port || target->port->is_proxy())
        continue;  // it is gone, or has done with all and sleeps
      auto read = target->read({first, sequence_end}, queue_handle::page_size,
                               [&](auto page) { return take_back(*target, page); });
      if (!read || !*read) return read;
    }
    progress_.note([this](http::move_status& status) {
      status.kept = entry_.count - std::min(entry_.count, status.sent);
      if (status.kept != 0)
        status.why = "they were consumed in the meantime, or went to a stream or to several queues";
      if (status.kept != 0 && node_.others != nullptr) status.why += ", or to another node";
    });
    return true;
  }

  result<bool> take_back(const queue_handle& target, std::span<const seen_message> page) {
    take_messages order;
    for (const auto& seen : page) {
      const auto mark = move_mark_of(*seen.message);
      if (!mark || mark->move != entry_.id || !entry_.sequences.contains(mark->place)) continue;
      const auto original = node_.journal->load(entry_.mailbox, {{mark->place, mark->place}, 1, 0, true});
      if (!original) return original.error();
      if (!original->empty()) order.picks.push_back({seen.at, original->front().message, {queue_.port}});
    }
    if (!order.picks.empty()) {
      const auto back = target.ask(std::move(order));
      if (!back) return back.error();
      note_back(*back);
    }
    return progress_.may_go_on();
  }

  const queue_handle& queue_;
  const trash_entry& entry_;
  move_progress& progress_;
  node_context& node_;
};

// Clients often declare a deleted queue again by themselves, and then that one gets the messages.
result<queue_handle> queue_for_undo(const vhost_handle& vhost, const trash_entry& entry) {
  if (entry.why == trash_reason::deleted && vhost.port->snapshot()->find_queue(entry.queue) == nullptr) {
    declare_queue again;
    again.name = entry.queue;
    again.server_named = entry.queue.starts_with("amq.");
    again.stays_here = true;  // its messages are in this store
    again.durable = entry.definition.durable;
    again.auto_delete = entry.definition.auto_delete;
    again.arguments = entry.definition.arguments;
    if (const auto made = vhost.change(std::move(again)); !made) return made.error();
  }
  auto queue = queue_handle::open(vhost, entry.queue);
  if (!queue || !queue->definition)
    return refused("the queue " + quoted_name(entry.queue) + " is deleted: undo that first");
  if (queue->definition->owner)
    return refused("an exclusive queue has the name " + quoted_name(entry.queue) + " now");
  return queue;
}

}  // namespace

result<void> undo_entry(const vhost_handle& vhost, trash_id id, move_progress& progress) {
  const auto claim = vhost.node().bin.claim_entry(id);
  if (!claim) return claim.error();
  const auto entry = vhost.node().bin.find(id);
  if (!entry)
    return error{errc::unreachable,
                 "the queue was deleted in the meantime, together with its messages in the trash"};
  progress.note([&](http::move_status& status) { status.total = entry->count; });
  const auto queue = queue_for_undo(vhost, *entry);
  if (!queue) return queue.error();
  const auto is_undone = running_undo{*queue, *entry, progress}.run();
  if (!is_undone) return is_undone.error();
  if (!*is_undone) return {};
  return vhost.waits->await<void>(
      [&](const auto& answer) { erase_bin_entry(*vhost.running, *claim, answer); });
}

}  // namespace posthorn
