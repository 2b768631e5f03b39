#include "management/local/node_administration.hpp"

#include "base/key_ring.hpp"
#include "broker/catalog/vhost_keys.hpp"
#include "broker/limits/quota_account.hpp"
#include "broker/queues/topology/stateful_exchange.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/working_port.hpp"
#include "broker/telemetry/node_events.hpp"
#include "management/local/node_status.hpp"
#include "persist/store.hpp"

#include <sodium.h>

#include <algorithm>
#include <array>
#include <mutex>
#include <utility>

namespace posthorn {

std::shared_ptr<const access_registry> node_administration::access() const {
  broker* const running = broker_;
  return running == nullptr ? nullptr : running->access();
}

void node_administration::change(access_command command,
                                 std::function<void(const result<access_answer>&)> answer) {
  broker* const running = broker_;
  if (running == nullptr) return answer(not_yet());
  running->administrate(std::move(command), std::move(answer));
}

void node_administration::hash(secret password, std::optional<password_hash::scheme> how,
                               std::function<void(result<password_hash>)> answer) {
  broker* const running = broker_;
  if (running == nullptr) return answer(not_yet());
  running->hash(std::move(password), how, std::move(answer));
}

void node_administration::close_connections(const std::optional<std::string>& vhost,
                                            const std::optional<std::string>& user,
                                            const std::string& reason) {
  broker* const running = broker_;
  if (running != nullptr) running->evict({vhost, user, reason});
}

void node_administration::export_topology(const std::optional<std::string>& vhost, definitions& to) const {
  broker* const running = broker_;
  if (running == nullptr) return;
  for (const auto& port : running->vhosts()) {
    if (!vhost || port->name() == *vhost) posthorn::export_topology(*port->snapshot(), to);
  }
}

std::shared_ptr<const topology> node_administration::present_topology(const std::string& vhost) const {
  broker* const running = broker_;
  const auto port = running == nullptr ? nullptr : running->find_vhost(vhost);
  return port == nullptr ? nullptr : port->snapshot();
}

bool node_administration::is_traced(const std::string& vhost) const {
  broker* const running = broker_;
  const auto port = running == nullptr ? nullptr : running->find_vhost(vhost);
  return port != nullptr && port->is_traced;
}

void node_administration::trace(const std::string& vhost, bool is_on) {
  broker* const running = broker_;
  if (const auto port = running == nullptr ? nullptr : running->find_vhost(vhost)) port->is_traced = is_on;
}

std::uint64_t node_administration::used_quota(const std::string& vhost) const {
  broker* const running = broker_;
  const auto port = running == nullptr ? nullptr : running->find_vhost(vhost);
  return port == nullptr ? 0 : port->account->used();
}

void node_administration::list_keys(std::vector<member_keys>& out) const {
  broker* const running = broker_;
  if (running == nullptr) return;
  out = keys_of_members(running->context());
  out.front().node = running->node_name();
}

result<edit_keys> node_administration::plan_rotation(const std::string& vhost) const {
  return key_rotation(vhost);
}

result<edit_keys> node_administration::plan_rewrap() const {
  broker* const running = broker_;
  if (running == nullptr) return not_yet();
  return key_rewrapping(keys_of_members(running->context()), running->context().store.keys());
}

std::string node_administration::session_key(const std::string& stored) const {
  broker* const running = broker_;
  const auto key =
      running == nullptr ? nullptr : running->context().store.keys().for_lookups(default_key_vhost);
  if (!key) return stored;
  std::string out;
  for (const char* half : {"session key 1 ", "session key 2 "}) {
    // No client's data is hashed as this kind, so no client can make the node store these hashes.
    const auto bytes = key->hash(content_kind::wrapped_key, half + stored);
    std::array<char, 2 * sizeof bytes + 1> digits{};
    out += sodium_bin2hex(digits.data(), digits.size(), bytes.data(), bytes.size());
  }
  return out;
}

bool node_administration::is_in_cluster() const {
  broker* const running = broker_;
  return running != nullptr && running->context().schema != nullptr;
}

void node_administration::warn(const std::string& text) {
  broker* const running = broker_;
  if (running != nullptr) running->context().log(node_context::severity::warning, text);
}

void node_administration::keep(std::string_view kind, std::string_view place, std::string_view reason,
                               std::string_view source) {
  if (broker* const running = broker_) keep_event(running->context(), kind, place, reason, source);
}

void node_administration::record(const http::audit_entry& entry) {
  if (audit_) return audit_(entry);
  broker* const running = broker_;
  if (running != nullptr) running->context().log(node_context::severity::info, entry.sentence());
}

namespace {

// Answers when the last virtual host has.
struct import_answers {
  using answer_function = std::function<void(result<std::vector<http::refused_declaration>>)>;

  explicit import_answers(answer_function when_all) : answer{std::move(when_all)} {}
  ~import_answers() {
    answer(failed ? result<std::vector<http::refused_declaration>>{*failed} : std::move(refused));
  }
  import_answers(const import_answers&) = delete;
  import_answers& operator=(const import_answers&) = delete;

  answer_function answer;
  std::mutex mutex;  // guards the two below
  std::vector<http::refused_declaration> refused;
  std::optional<error> failed;
};

}  // namespace

void node_administration::import_topology(
    imported_topology what, std::function<void(result<std::vector<http::refused_declaration>>)> answer) {
  broker* const running = broker_;
  if (running == nullptr) return answer(not_yet());
  const auto all = std::make_shared<import_answers>(std::move(answer));
  for (auto& [name, commands] : what.commands) {
    const auto vhost = running->find_vhost(name);
    if (!vhost) {
      const std::lock_guard lock{all->mutex};
      all->refused.push_back({name, "exchanges, queues and bindings", "it was deleted in the meantime"});
      continue;
    }
    vhost->post(::posthorn::import_topology{
        std::move(commands), [all, vhost_name = name](result<std::vector<std::string>> done) {
          const std::lock_guard lock{all->mutex};
          if (!done) {
            all->failed = done.error();
            return;
          }
          for (const auto& text : *done) {
            const auto end = std::min(text.find("': "), text.size() - 1) + 1;
            all->refused.push_back(
                {vhost_name, text.substr(0, end), text.substr(std::min(end + 2, text.size()))});
          }
        }});
  }
}

// --- messages that wait ---

result<std::shared_ptr<queue_port>> node_administration::exchange_port_of(const std::string& vhost,
                                                                          const std::string& exchange) const {
  const broker* const running = broker_;
  if (running == nullptr) return not_yet();
  const auto port = running->find_vhost(vhost);
  if (!port) return error{errc::unreachable, "there is no virtual host '" + vhost + "'"};
  const auto where = port->snapshot();
  const auto* found = where->find_exchange(exchange);
  const auto described = "exchange '" + exchange + "' in virtual host '" + vhost + "'";
  if (found == nullptr) return error{errc::unreachable, "there is no " + described};
  if (!found->delays || !found->own_mailbox) {
    return refused("the " + described +
                   " does not delay messages: use an exchange of the type x-delayed-message");
  }
  const working_port working{*found->own_mailbox};
  if (working->is_proxy()) return overloaded("the " + described + " currently has no leader: try again");
  return working->shared_from_this();
}

void node_administration::list_delayed(
    const std::string& vhost, const std::string& exchange, const delayed_id& from, std::size_t count_max,
    std::function<void(result<std::vector<http::delayed_summary>>)> answer) {
  const auto exchange_port = exchange_port_of(vhost, exchange);
  if (!exchange_port) return answer(exchange_port.error());
  auto order = std::make_shared<exchange_order>();
  order->what = exchange_order::kind::list;
  order->from = from;
  order->count_max = count_max;
  order->on_list = [answer = std::move(answer)](result<std::vector<waiting_message>> found) {
    if (!found) return answer(found.error());
    std::vector<http::delayed_summary> out;
    out.reserve(found->size());
    for (auto& m : *found) out.push_back({m.id, std::move(m.routing_key), std::move(m.message_id), m.size});
    answer(std::move(out));
  };
  (*exchange_port)->post(ask_exchange{std::move(order)});
}

void node_administration::cancel_delayed(const std::string& vhost, const std::string& exchange,
                                         const std::optional<delayed_id>& which,
                                         std::function<void(result<std::uint64_t>)> answer) {
  const auto exchange_port = exchange_port_of(vhost, exchange);
  if (!exchange_port) return answer(exchange_port.error());
  auto order = std::make_shared<exchange_order>();
  order->what = which ? exchange_order::kind::cancel : exchange_order::kind::cancel_all;
  if (which) order->which.push_back(*which);
  order->on_cancelled = std::move(answer);
  (*exchange_port)->post(ask_exchange{std::move(order)});
}

}  // namespace posthorn
