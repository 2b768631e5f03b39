#include "broker/interfaces/leader_calls.hpp"

#include "broker/queues/queue_port.hpp"

#include <utility>

namespace posthorn {

namespace {

// Passes on the first reply of a handler, or an error if the handler drops its responder.
class single_call_reply {
public:
  single_call_reply(leader_calls::responder then, std::shared_ptr<const std::atomic<bool>> is_stopped)
      : then_{std::move(then)}, is_stopped_{std::move(is_stopped)} {}
  single_call_reply(const single_call_reply&) = delete;
  single_call_reply& operator=(const single_call_reply&) = delete;
  ~single_call_reply() {
    if (!has_replied_) reply(error{errc::unreachable, "the receiver has dropped the request"});
  }

  void reply(result<call_payload> with) {
    if (has_replied_.exchange(true) || *is_stopped_) return;
    const auto then = std::exchange(then_, nullptr);
    if (!with) return then(error{errc::unreachable, with.error().text});
    then(std::move(with));
  }

private:
  leader_calls::responder then_;
  const std::shared_ptr<const std::atomic<bool>> is_stopped_;
  std::atomic<bool> has_replied_{false};
};

std::size_t handler_index(call_service service) { return static_cast<std::size_t>(service) - 1; }

}  // namespace

void leader_calls::serve(call_service service, handler take) {
  handlers_.at(handler_index(service))
      .store(take ? std::make_shared<const handler>(std::move(take)) : nullptr);
}

void leader_calls::stop() {
  *is_stopped_ = true;
  for (auto& one : handlers_) one.store(nullptr);
}

void leader_calls::start(const call_terms& terms, call_payload request, responder then) {
  dispatch(terms.to, terms.service, std::move(request), std::move(then));
}

void leader_calls::dispatch(journal_key to, call_service service, call_payload request, responder then) {
  const auto index = handler_index(service);
  const auto take = index < handlers_.size() ? handlers_.at(index).load() : nullptr;
  if (*is_stopped_) return;
  if (!take) return then(refused("the node does not serve this request yet"));
  (*take)(to, std::move(request),
          [once = std::make_shared<single_call_reply>(std::move(then), is_stopped_)](
              result<call_payload> with) { once->reply(std::move(with)); });
}

journal_key journal_key_of(const queue_port& port) {
  expects(!port.is_forwarding_port(), "only a mailbox has a journal");
  if (port.is_replicated()) return {port.group, {}};
  if (port.remote_home) return {{}, *port.remote_home};
  const auto group = port.origin->journal.group();
  return {group, group == group_id{} ? port.origin->node.number : node_number{}};
}

}  // namespace posthorn
