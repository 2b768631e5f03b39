#include "client/light_link.hpp"

#include "base/readable_text.hpp"
#include "client/callback_guard.hpp"
#include "client/node_rotation.hpp"
#include "gateway/amqp091/wait_probe.hpp"
#include "mailbox/message/properties.hpp"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <condition_variable>
#include <csignal>
#include <mutex>
#include <random>
#include <set>
#include <thread>
#include <utility>

namespace posthorn {

namespace {

namespace method = amqp091::method;
using link_clock = std::chrono::steady_clock;

// Messages are encoded only this far ahead of the socket.
constexpr std::size_t unwritten_enough = std::size_t{256} << 10U;
// The thread looks at pauses, heartbeats and the silence this often.
constexpr std::chrono::milliseconds link_tick{100};
// A node that refuses everything for so long may be cut off from the others.
constexpr std::chrono::seconds refusing_max{2};
// A longer one is as good as none, and a sum with it stays a time.
constexpr std::chrono::milliseconds deadline_max = std::chrono::hours{24 * 365};
constexpr std::size_t unlogged_max = 100;
// A declaration then fits into the smallest frame that a broker may ask for.
constexpr std::size_t arguments_size_max = 3800;

result<void> check_names(std::initializer_list<std::string_view> names) {
  for (const auto name : names) {
    if (name.size() > envelope::name_size_max || !is_utf8(name))
      return refused("a name must be UTF-8 of at most 255 bytes");
  }
  return {};
}

std::string name_of_run() {
  std::random_device entropy;
  std::string out;
  while (out.size() < 16) out += "0123456789abcdefghijklmnopqrstuv"[entropy() % 32];
  return out;
}

error link_closed() {
  return {errc::unreachable, "the client was closed; messages in flight may or may not have arrived"};
}

// A message whose frames come in.
struct arriving_content {
  std::string exchange, key;
  light_delivery delivery;
  bool is_returned = false;
  std::optional<envelope_builder> builder{};
};

}  // namespace

class light_link::state {
public:
  state(light_settings given, std::vector<amqp_address> addresses)
      : settings{std::move(given)},
        messages{name_of_run(), settings.waiting_max, settings.waiting_size_max},
        heartbeat_{addresses.front().heartbeat},
        nodes_{std::in_place, std::move(addresses), [this] { wake(); }} {}
  ~state() {
    close();
    if (wake_ >= 0) ::close(wake_);
  }
  state(const state&) = delete;
  state& operator=(const state&) = delete;

  result<void> start() {
    if (wake_ < 0) return overloaded("the process has too many open files: raise its limit");
    auto connected = first_connection_.emplace().get_future();
    thread_ = std::thread{[this] { run(); }};
    return connected.get();
  }

  void close() {
    {
      const std::lock_guard guard{mutex};
      is_closed = true;
    }
    wake();
    delivered.notify_all();
    if (thread_.joinable()) thread_.join();
  }

  void wake() const { (void)::eventfd_write(wake_, 1); }

  void add(light_publish message, unconfirmed_messages::teller tell) {
    if (auto named = check_names({message.exchange, message.key, message.type, message.content_type}); !named)
      return tell(named.error());
    if (message.body.size() > envelope::body_size_max)
      return tell(refused("a message has at most " + std::to_string(envelope::body_size_max) + " bytes"));
    const std::lock_guard guard{mutex};
    if (is_closed) return tell(link_closed());
    messages.add(std::move(message), std::move(tell), link_clock::now());
    wake();
  }

  // The text that the methods point to has to live in `write`, which is called again for each connection.
  result<client_subscriptions::order_id> order(std::string described, bool consumes,
                                               std::function<void(std::uint16_t, amqp091::buffer&)> write) {
    const auto agreed = std::make_shared<std::promise<result<void>>>();
    auto outcome = agreed->get_future();
    std::unique_lock lock{mutex};
    if (is_closed) return link_closed();
    const auto id =
        orders.add({std::move(described), std::move(write), consumes, link_clock::now() + settings.deadline,
                    [agreed](result<void> how) { agreed->set_value(std::move(how)); }});
    lock.unlock();
    wake();
    if (auto how = outcome.get(); !how) return how.error();
    return id;
  }

  template <class Method>
  result<void> declare(std::string described, const Method& what) {
    // The caller waits until the order has ended, so the method's texts outlive it.
    const auto done = order(std::move(described), false, [what](std::uint16_t channel, amqp091::buffer& to) {
      amqp091::encode(channel, what, to);
    });
    return done ? result<void>{} : done.error();
  }

  void note(std::string sentence) {
    if (!sentence.empty() && settings.log && unlogged_.size() < unlogged_max)
      unlogged_.push_back(std::move(sentence));
  }

  const light_settings settings;
  std::mutex mutex;  // guards all that follows; the thread lets go of it only to wait and to log
  std::condition_variable delivered;
  unconfirmed_messages messages;
  client_subscriptions orders;
  amqp091::buffer out;  // for the connection of now
  std::set<consumer_handle> stopped;
  std::map<consumer_handle, std::string> consumed_queues;
  std::string address;
  bool is_closed = false;

private:
  void run() {
    // The program's own threads get its signals. TLS needs this, too: see client/client_tls.hpp.
    sigset_t all;
    ::sigfillset(&all);
    ::pthread_sigmask(SIG_BLOCK, &all, nullptr);
    std::unique_lock lock{mutex};
    while (!is_closed) {
      const auto now = link_clock::now();
      if (connection_) {
        if (const auto served = serve(now); !served) leave(served.error(), now);
      }
      if (!connection_) look_for_node(now);
      end_overdue(now);
      wait(lock);
    }
    messages.end_all(link_closed());
    orders.end_all(link_closed());
    address.clear();
    const auto last_words = std::exchange(out, {});
    lock.unlock();
    nodes_->give_up();
    if (connection_ && connection_->send(std::string_view{last_words}.substr(written_)))
      (void)connection_->close();
    connection_.reset();
    nodes_.reset();
  }

  void wait(std::unique_lock<std::mutex>& lock) {
    const auto now = link_clock::now();
    const auto time = std::chrono::ceil<std::chrono::milliseconds>(
        std::clamp(messages.next_deadline(), now, now + link_tick) - now);
    const auto wanted = static_cast<short>(has_more_to_write_ ? POLLIN | POLLOUT : POLLIN);
    pollfd ready[] = {{wake_, POLLIN, 0}, {connection_ ? connection_->socket() : -1, wanted, 0}};
    const auto sentences = std::exchange(unlogged_, {});
    lock.unlock();
    for (const auto& one : sentences) call_guarded("log", settings.log, one);
    (void)::poll(ready, 2, static_cast<int>(time.count()));
    eventfd_t count = 0;
    (void)::eventfd_read(wake_, &count);
    lock.lock();
  }

  void look_for_node(link_clock::time_point now) {
    connection_ = nodes_->next_connection(now);
    if (!connection_) {
      if (!nodes_->has_tried_all() || std::exchange(has_told_of_none_, true)) return;
      if (!first_connection_) return note(nodes_->why_none().text);
      is_closed = true;
      return std::exchange(first_connection_, std::nullopt)->set_value(nodes_->why_none());
    }
    address = nodes_->current();
    connected_at_ = queues_probed_at_ = heard_at_ = spoke_at_ = now;
    has_told_of_none_ = false;
    has_more_to_write_ = true;
    messages.on_connected();
    note("connected to " + address);
    if (first_connection_) std::exchange(first_connection_, std::nullopt)->set_value({});
  }

  void leave(const error& why, link_clock::time_point now) {
    note("lost " + std::exchange(address, {}) + ": " + why.text);
    connection_.reset();
    nodes_->on_lost(why, now);
    messages.on_connection_lost();
    orders.on_connection_lost();
    arriving_.clear();
    out.clear();
    written_ = 0;
  }

  void end_overdue(link_clock::time_point now) {
    std::optional<error> trouble;
    if (!connection_) {
      trouble = error{errc::unreachable, nodes_->why_none().text};
    } else if (connection_->is_blocked()) {
      trouble = overloaded("the node is blocking publishers (" + connection_->blocked_reason() +
                           "); see `posthorn status`");
    }
    messages.end_overdue(now, trouble);
    orders.end_overdue(now, trouble, out);
  }

  // An error means that the node is left.
  result<void> serve(link_clock::time_point now) {
    const auto received = connection_->receive_now();
    if (!received) return received.error();
    if (*received) heard_at_ = now;
    while (true) {
      const auto frame = connection_->next(amqp_client::channel_close::is_a_frame);
      if (!frame) return frame.error();
      if (!*frame) break;
      if (auto handled = on_frame(**frame, now); !handled) return handled;
    }
    if (*received) delivered.notify_all();
    if (now - heard_at_ > settings.silence_max)
      return error{errc::unreachable,
                   "it was silent for " + std::to_string(settings.silence_max.count()) + " ms"};
    if (nodes_->count() > 1 && messages.refusing_for() >= refusing_max)
      return overloaded("it rejects all messages, and may be partitioned from the other nodes");
    return write(now);
  }

  result<void> write(link_clock::time_point now) {
    orders.write(out, connection_->channel_max(), now);
    if (!connection_->is_blocked()) messages.write(out, unwritten_enough, connection_->frame_max(), now);
    write_probes(now);
    if (out.empty() && heartbeat_.count() != 0 && now - spoke_at_ >= heartbeat_ / 2)
      out.append(amqp091::heartbeat_frame.data(), amqp091::heartbeat_frame.size());
    if (!out.empty()) spoke_at_ = now;
    auto rest = std::string_view{out}.substr(written_);
    if (auto sent = connection_->send_some(rest); !sent) return sent;
    has_more_to_write_ = !rest.empty() || out.size() >= unwritten_enough;
    written_ = out.size() - rest.size();
    if (written_ >= rest.size()) out.erase(0, std::exchange(written_, 0));
    return {};
  }

  // A consumer cannot tell an empty queue from a node that is cut off, so it asks, too.
  void write_probes(link_clock::time_point now) {
    if (now - probed_at_ < link_tick / 2 || connection_->is_blocked() || out.size() >= unwritten_enough)
      return;
    probed_at_ = now;
    std::set<std::string> queues;
    if (nodes_->count() > 1 && now - queues_probed_at_ >= refusing_max) {
      queues_probed_at_ = now;
      for (const auto& [consumer, queue] : consumed_queues) queues.insert(queue);
    }
    messages.write_probes(out, std::move(queues), now);
  }

  result<void> on_probe_reply(const method::basic_return& reply, link_clock::time_point now) {
    messages.on_wait_reason(reply.routing_key, reply.reply_text);
    if (reply.reply_code != amqp091::reply_code::connection_forced || nodes_->count() == 1 ||
        now - connected_at_ < refusing_max)
      return {};
    return overloaded("it reaches no majority of its cluster, or its disk hangs");
  }

  result<void> on_frame(const amqp091::frame& frame, link_clock::time_point now) {
    if (frame.channel == 0) return {};
    if (frame.type != amqp091::frame_type::method) return on_content(frame);
    const auto payload = frame.payload;
    const bool is_of_messages = frame.channel == unconfirmed_messages::channel;
    if (method::basic_ack ack; amqp091::decode_as(payload, ack)) {
      messages.on_settled(ack.delivery_tag, ack.multiple, true, now);
    } else if (method::basic_nack nack; amqp091::decode_as(payload, nack)) {
      messages.on_settled(nack.delivery_tag, nack.multiple, false, now);
    } else if (method::basic_deliver one; amqp091::decode_as(payload, one)) {
      arriving_[frame.channel] = {std::string{one.exchange},
                                  std::string{one.routing_key},
                                  {nullptr, one.redelivered, frame.channel, 0, one.delivery_tag}};
    } else if (method::basic_return back; amqp091::decode_as(payload, back)) {
      arriving_[frame.channel] = {std::string{back.exchange}, std::string{back.routing_key}, {}, true};
      if (back.exchange == amqp091::wait_probe_prefix) return on_probe_reply(back, now);
    } else if (method::channel_close closing; amqp091::decode_as(payload, closing)) {
      amqp091::encode(frame.channel, method::channel_close_ok{}, out);
      const auto why = refused(std::string{closing.reply_text});
      is_of_messages ? messages.on_channel_closed(why)
                     : note(orders.on_channel_closed(frame.channel, why, now));
    } else if (!is_of_messages) {
      note(orders.on_method(frame, out, now));
    }
    return {};
  }

  result<void> on_content(const amqp091::frame& frame) {
    const auto found = arriving_.find(frame.channel);
    const auto wrong = [] { return corrupted("it sent the parts of a message in a wrong order or size"); };
    const bool is_body = frame.type == amqp091::frame_type::body;
    if (found == arriving_.end() || found->second.builder.has_value() != is_body) return wrong();
    auto& content = found->second;
    if (is_body) {
      if (frame.payload.size() > content.builder->body_missing()) return wrong();
      content.builder->append_body(frame.payload);
    } else {
      amqp091::content_header header;
      if (!decode_content_header(frame.payload, header) || header.body_size > envelope::body_size_max)
        return wrong();
      content.builder.emplace(content.exchange, content.key, header.properties,
                              delivery_mode_of(header.properties) == 2, header.body_size);
    }
    if (content.builder->body_missing() != 0) return {};
    content.delivery.message = content.builder->finish();
    if (content.is_returned) {
      messages.on_returned(*content.delivery.message);
    } else if (frame.channel == unconfirmed_messages::channel) {
      messages.on_answer(content.delivery.message);
    } else {
      orders.on_delivery(std::move(content.delivery));
    }
    arriving_.erase(found);
    return {};
  }

  const int wake_ = ::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
  const std::chrono::milliseconds heartbeat_;  // 0: none are sent
  std::optional<node_rotation> nodes_;
  std::optional<std::promise<result<void>>> first_connection_;  // while `start` waits for it
  std::vector<std::string> unlogged_;
  bool has_told_of_none_ = false;

  std::unique_ptr<amqp_client> connection_;  // null: there is none
  std::map<std::uint16_t, arriving_content> arriving_;
  std::size_t written_ = 0;  // of `out`
  bool has_more_to_write_ = false;
  link_clock::time_point heard_at_, spoke_at_, connected_at_, probed_at_, queues_probed_at_;

  std::thread thread_;
};

light_link::light_link(std::unique_ptr<state> made) : state_{std::move(made)} {}
light_link::~light_link() = default;

result<std::shared_ptr<light_link>> light_link::connect(light_settings settings) {
  if (settings.silence_max < std::chrono::seconds{2} || settings.silence_max > std::chrono::hours{1})
    return refused("silence_max must be between 2 s and an hour: heartbeats are negotiated in whole seconds");
  if (settings.deadline.count() <= 0 || settings.waiting_max == 0)
    return refused("deadline and waiting_max must be greater than 0");
  settings.deadline = std::min(settings.deadline, deadline_max);
  auto addresses = addresses_in(settings);
  if (!addresses) return addresses.error();
  auto made = std::make_unique<state>(std::move(settings), std::move(*addresses));
  if (auto started = made->start(); !started) return started.error();
  return std::shared_ptr<light_link>{new light_link{std::move(made)}};
}

void light_link::close() { state_->close(); }

std::string light_link::address() const {
  const std::lock_guard guard{state_->mutex};
  return state_->address;
}

std::future<result<void>> light_link::publish(light_publish message) {
  const auto confirmed = std::make_shared<std::promise<result<void>>>();
  auto out = confirmed->get_future();
  message.within = state_->settings.deadline;
  state_->add(std::move(message), [confirmed](const result<envelope_ptr>& how) {
    confirmed->set_value(how ? result<void>{} : how.error());
  });
  return out;
}

std::future<result<envelope_ptr>> light_link::ask(light_publish question,
                                                  std::chrono::milliseconds deadline) {
  const auto answered = std::make_shared<std::promise<result<envelope_ptr>>>();
  auto out = answered->get_future();
  question.is_question = true;
  question.within = std::clamp(deadline, {}, deadline_max);
  state_->add(std::move(question),
              [answered](result<envelope_ptr> how) { answered->set_value(std::move(how)); });
  return out;
}

result<void> light_link::declare_queue(std::string_view name, const field_table& arguments) {
  if (auto named = check_names({name}); !named) return named;
  if (name.empty()) return refused("a queue needs a name");
  const auto encoded = table_body(arguments);
  if (encoded.size() > arguments_size_max)
    return refused("the arguments of a queue have at most " + std::to_string(arguments_size_max) + " bytes");
  method::queue_declare what;
  what.queue = name;
  what.durable = true;
  what.arguments = as_bytes(encoded);
  return state_->declare("the declaration of the queue '" + std::string{name} + "'", what);
}

result<void> light_link::declare_exchange(std::string_view name, exchange_type type,
                                          const field_table& arguments) {
  if (auto named = check_names({name}); !named) return named;
  const auto encoded = table_body(arguments);
  if (encoded.size() > arguments_size_max)
    return refused("the arguments have at most " + std::to_string(arguments_size_max) + " bytes");
  method::exchange_declare what;
  what.arguments = as_bytes(encoded);
  what.exchange = name;
  what.type = to_string(type);
  what.durable = true;
  return state_->declare("the declaration of the exchange '" + std::string{name} + "'", what);
}

result<void> light_link::bind(std::string_view to, std::string_view exchange, std::string_view key,
                              const field_table& arguments) {
  if (auto named = check_names({to, exchange, key}); !named) return named;
  const auto encoded = table_body(arguments);
  if (encoded.size() > arguments_size_max)
    return refused("the arguments have at most " + std::to_string(arguments_size_max) + " bytes");
  method::queue_bind what;
  what.arguments = as_bytes(encoded);
  what.queue = to;
  what.exchange = exchange;
  what.routing_key = key;
  return state_->declare("the binding of '" + std::string{to} + "'", what);
}

result<light_link::consumer_handle> light_link::consume(std::string_view queue, std::uint32_t credit) {
  if (auto named = check_names({queue}); !named) return named.error();
  if (credit == 0 || credit > UINT16_MAX)
    return refused("the credit of a consumer must be between 1 and 65535");
  auto handle =
      state_->order("the consumer of '" + std::string{queue} + "'", true,
                    [name = std::string{queue}, credit](std::uint16_t channel, amqp091::buffer& out) {
                      method::basic_qos limit;
                      limit.prefetch_count = static_cast<std::uint16_t>(credit);
                      amqp091::encode(channel, limit, out);
                      method::basic_consume what;
                      what.queue = name;
                      amqp091::encode(channel, what, out);
                    });
  const std::lock_guard guard{state_->mutex};
  if (handle) state_->consumed_queues.emplace(*handle, queue);
  return handle;
}

std::optional<light_delivery> light_link::next_delivery(consumer_handle of) {
  auto& s = *state_;
  std::unique_lock lock{s.mutex};
  while (!s.is_closed && !s.stopped.contains(of)) {
    if (auto one = s.orders.take(of)) return one;
    s.delivered.wait(lock);
  }
  return std::nullopt;
}

void light_link::stop_waiting(consumer_handle of) {
  const std::lock_guard guard{state_->mutex};
  state_->stopped.insert(of);
  state_->delivered.notify_all();
}

void light_link::end_consumer(consumer_handle which) {
  const std::lock_guard guard{state_->mutex};
  state_->stopped.erase(which);
  state_->consumed_queues.erase(which);
  state_->orders.remove(which, state_->out);
  state_->wake();
}

void light_link::answer(const light_delivery& what, verdict how) {
  const std::lock_guard guard{state_->mutex};
  if (!state_->orders.is_held(what)) return;
  if (how == verdict::acknowledged) {
    amqp091::encode(what.channel, method::basic_ack{what.tag, false}, state_->out);
  } else {
    amqp091::encode(what.channel, method::basic_reject{what.tag, how == verdict::given_back}, state_->out);
  }
  state_->wake();
}

void light_link::note(std::string sentence) {
  const std::lock_guard guard{state_->mutex};
  state_->note(std::move(sentence));
  state_->wake();
}

}  // namespace posthorn
