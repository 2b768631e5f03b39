#include "management/repair/queue_handle.hpp"

#include "broker/queues/vhost.hpp"
#include "broker/queues/working_port.hpp"
#include "durable/actor_registry.hpp"
#include "gateway/core/requester.hpp"
#include "management/repair/partition_reader.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {
namespace {

template <class Request>
result<void> ask_vhost(const vhost_handle& vhost, Request request) {
  return vhost.waits->await<void>([&](const auto& answer) {
    const auto on_reply = [answer](const reply& told) {
      const auto* no = std::get_if<refusal>(&told.what);
      answer(no == nullptr ? result<void>{} : refused(no->text));
      return true;
    };
    request.from = make_requester(vhost.node(), requester_callbacks{.on_reply = on_reply});
    vhost.port->post(std::move(request));
  });
}

}  // namespace

result<vhost_handle> vhost_handle::open(broker& running, const background_jobs& waits,
                                        const std::string& name) {
  auto found = running.find_vhost(name);
  if (!found) return error{errc::unreachable, "there is no virtual host " + quoted_name(name)};
  return vhost_handle{&running, &waits, std::move(found)};
}

result<void> vhost_handle::change(decltype(topology_request::command) command) const {
  return ask_vhost(*this, topology_request{{}, 0, std::move(command)});
}

result<void> vhost_handle::remove(queue_removal removal) const {
  return ask_vhost(*this, std::move(removal));
}

result<queue_handle> queue_handle::open(const vhost_handle& vhost, const std::string& name) {
  const auto where = vhost.port->snapshot();
  if (const auto* found = where->find_queue(name);
      found != nullptr && !(*found)->of_actor && !(*found)->is_hidden())
    return queue_handle{vhost, name, (*found)->id, *found, working_port{**found} -> shared_from_this()};
  auto& node = vhost.node();
  if (node.actors_vhost.lock() == vhost.port && name.find('/') != std::string::npos) {
    if (const auto awake = node.actors->find_with_messages(name))
      return queue_handle{vhost, name, awake->id, nullptr, awake};
    const auto state = node.store.read_stored_state(actor_registry::path_of(name));
    if (state && *state) return queue_handle{vhost, name, (*state)->mailbox};
  }
  return error{errc::unreachable,
               "there is no queue " + quoted_name(name) + " in virtual host " + quoted_name(where->vhost())};
}

result<repair_outcome> queue_handle::ask(repair_command::command what) const {
  if (!port) return refused("this program does not run the actor " + quoted_name(name));
  if (port->is_proxy() && port->is_replicated())
    return overloaded(quoted_name(name) + " currently has no leader: try again in a moment");
  if (port->is_proxy()) return overloaded(quoted_name(name) + " has moved to another node: try again");
  return vhost.waits->await<repair_outcome>(
      [&](const auto& answer) { post_repair(*port, std::move(what), answer); });
}

// The store has all messages of a stream, and of an actor that this node does not run.
result<message_page> queue_handle::page_from(sequence from, std::size_t count_max) const {
  if (is_partition()) {
    const auto records = read_partition(*definition, from.value == 0 ? 0 : from.value - 1, count_max);
    if (!records) return records.error();
    message_page page;
    for (const auto& one : *records) {
      page.messages.push_back({.at = {one.offset + 1},
                               .message = one.message,
                               .came_at = vhost.node().clock.time_of(one.came_at)});
      page.next = sequence{one.offset + 2};
    }
    return page;
  }
  if (port && (!port->stream || port->is_proxy())) {
    auto answer = ask(look_into{from, count_max});
    if (!answer) return answer.error();
    return std::move(answer->page);
  }
  auto loaded =
      vhost.node().journal->load(mailbox, {{from, sequence_end}, count_max, load_request::size_most, true});
  if (!loaded) return loaded.error();
  message_page page;
  for (auto& m : *loaded) {
    page.messages.push_back(
        {.at = m.at, .message = std::move(m.message), .came_at = port ? m.expires_at : 0});
    page.next = sequence{m.at.value + 1};
  }
  return page;
}

result<bool> queue_handle::read(sequence_range places, std::size_t at_once, const page_visitor& visit) const {
  places.last = std::min(places.last, last_place());
  for (std::optional from{places.first}; from && *from <= places.last;) {
    auto page = page_from(*from, at_once);
    if (!page) return page.error();
    std::erase_if(page->messages, [&](const seen_message& m) { return places.last < m.at; });
    from = page->next;
    if (page->messages.empty()) continue;
    auto goes_on = visit(page->messages);
    if (!goes_on || !*goes_on) return goes_on;
  }
  return true;
}

sequence queue_handle::last_place() const noexcept {
  if (is_partition() && !port->is_proxy()) return {port->stream->next_offset.load()};
  return port && !port->is_proxy() ? port->last_given() : sequence_end;
}

std::uint64_t queue_handle::waiting_count() const noexcept { return port ? port->ready + port->delayed : 0; }

}  // namespace posthorn
