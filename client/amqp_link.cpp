#include "client/amqp_link.hpp"

#include "base/json_parse.hpp"
#include "broker/publishing/event_exchange.hpp"
#include "client/callback_guard.hpp"
#include "client/light_link.hpp"
#include "mailbox/message/properties.hpp"

#include <unistd.h>

#include <mutex>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

struct actor_watcher {
  std::string path;
  std::function<void(const remote_event&)> tell;

  [[nodiscard]] bool has_all_below() const { return path.ends_with("/…"); }
  [[nodiscard]] std::string binding_key() const {
    return has_all_below() ? event_key(path.substr(0, path.rfind('/'))) + ".#" : event_key(path);
  }
  [[nodiscard]] bool covers(const std::string& actor) const {
    return actor == path || (has_all_below() && actor.starts_with(path.substr(0, path.rfind('/') + 1)));
  }
};

// Binds one exclusive queue to the event exchange for all watchers, and hands them its events.
class event_subscriber final : public link_subscriber {
public:
  // Any thread.
  void add(actor_watcher watcher) {
    const std::lock_guard guard{mutex_};
    added_.push_back(std::move(watcher));
  }

  void on_connected() override { bound_count_ = 0; }

  void write(std::uint16_t channel, amqp091::buffer& out) override {
    {
      const std::lock_guard guard{mutex_};
      for (auto& one : std::exchange(added_, {})) watchers_.push_back(std::move(one));
    }
    for (; bound_count_ < watchers_.size(); ++bound_count_) bind(watchers_[bound_count_], channel, out);
  }

  void on_delivery(const envelope& message) override {
    if (text_property(message.properties(), property::type) != event_type) return;
    const auto body = message.body();
    const auto read = parse_json({reinterpret_cast<const char*>(body.data()), body.size()}).value;
    if (!read.is_object()) return;
    const auto text = [&](const char* key) {
      const auto* value = read.get_object().if_contains(key);
      return value != nullptr && value->is_string() ? std::string{value->get_string()} : std::string{};
    };
    remote_event event{text("path"), text("kind"), text("reason")};
    if (const auto* count = read.get_object().if_contains("restarts"); count != nullptr && count->is_int64())
      event.restarts = static_cast<std::uint64_t>(count->get_int64());
    for (const auto& one : watchers_) {
      if (one.covers(event.path)) call_guarded("watch", one.tell, event);
    }
  }

private:
  void bind(const actor_watcher& watcher, std::uint16_t channel, amqp091::buffer& out) {
    const auto append = [&](auto& request) {
      request.no_wait = true;
      amqp091::encode(channel, request, out);
    };
    amqp091::method::exchange_declare exchange;
    exchange.exchange = event_exchange;
    exchange.type = "topic";
    exchange.durable = true;
    append(exchange);
    if (bound_count_ == 0) {
      // The name is new, because the node may still have the queue of the last connection.
      queue_ = "watch-" + std::to_string(::getpid()) + "-" +
               std::to_string(std::chrono::steady_clock::now().time_since_epoch().count());
      amqp091::method::queue_declare queue;
      queue.queue = queue_;
      queue.exclusive = queue.auto_delete = true;
      append(queue);
      amqp091::method::basic_consume all;
      all.queue = queue_;
      all.consumer_tag = "watch";
      all.no_ack = true;
      append(all);
    }
    const auto key = watcher.binding_key();
    amqp091::method::queue_bind binding;
    binding.queue = queue_;
    binding.exchange = event_exchange;
    binding.routing_key = key;
    append(binding);
  }

  std::mutex mutex_;  // guards `added_`; the rest belongs to the link's thread
  std::vector<actor_watcher> added_;
  std::vector<actor_watcher> watchers_;
  std::size_t bound_count_ = 0;  // on this connection
  std::string queue_;
};

class amqp_link final : public actor_link {
public:
  result<void> connect(const amqp_address& to) {
    auto link = light_link::connect_without_resending(to, link_waiting_max, events_);
    if (!link) return link.error();
    link_ = std::move(*link);
    return {};
  }

  std::future<result<void>> send_raw(std::string_view to, const typed_message& m) override {
    return link_->publish(publish_of(to, m));
  }
  std::future<result<envelope_ptr>> ask_raw(std::string_view to, const typed_message& m,
                                            std::chrono::milliseconds deadline) override {
    return link_->ask(publish_of(to, m), deadline);
  }
  void watch(std::string_view path, std::function<void(const remote_event&)> tell) override {
    events_.add({std::string{path}, std::move(tell)});
    link_->wake();
  }

private:
  static light_publish publish_of(std::string_view to, const typed_message& m) {
    return {"", std::string{to}, std::string{m.type}, "application/x-capnp", {m.body.begin(), m.body.end()}};
  }

  event_subscriber events_;
  std::shared_ptr<light_link> link_;  // its thread ends before `events_` is destroyed
};

}  // namespace

result<std::unique_ptr<actor_link>> connect_by_amqp(const amqp_address& to) {
  auto link = std::make_unique<amqp_link>();
  if (const auto connected = link->connect(to); !connected) return connected.error();
  return link;
}

}  // namespace posthorn
