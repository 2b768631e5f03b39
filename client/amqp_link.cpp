#include "client/amqp_link.hpp"

#include "broker/event_exchange.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <boost/json/parse.hpp>

#include <algorithm>
#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

namespace amqp = amqp091;
namespace method = amqp091::method;
using clock = std::chrono::steady_clock;
using namespace std::chrono_literals;

constexpr std::string_view answers_queue = "amq.rabbitmq.reply-to";
constexpr auto reconnect_min = 250ms, reconnect_max = 5000ms;

struct message_on_its_way {
  std::string to, type;
  std::vector<std::byte> body;
  bool is_question = false;
  std::string correlation{};
  std::chrono::milliseconds timeout{};
  clock::time_point deadline = clock::time_point::max();
  std::promise<result<void>> sent{};
  std::promise<result<envelope_ptr>> answered{};
  bool is_over = false;

  void end(const error& why) {
    if (std::exchange(is_over, true)) return;
    if (is_question) {
      answered.set_value(why);
    } else {
      sent.set_value(why);
    }
  }
};
using message_ptr = std::shared_ptr<message_on_its_way>;

struct watcher {
  std::string path;
  std::function<void(const remote_event&)> tell;
};

class amqp_link final : public actor_link {
public:
  amqp_link(amqp_address to, std::unique_ptr<amqp_client> first)
      : address_{std::move(to)}, client_{std::move(first)}, wake_{::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)} {}
  ~amqp_link() override {
    is_ending_ = true;
    wake();
    if (thread_.joinable()) thread_.join();
    ::close(wake_);
  }

  std::future<result<void>> send_raw(std::string_view to, const typed_message& m) override {
    const auto one = make(to, m);
    auto out = one->sent.get_future();
    add(one);
    return out;
  }
  std::future<result<envelope_ptr>> ask_raw(std::string_view to, const typed_message& m,
                                            std::chrono::milliseconds deadline) override {
    const auto one = make(to, m);
    one->is_question = true;
    one->timeout = deadline;
    one->deadline = clock::now() + deadline;
    auto out = one->answered.get_future();
    add(one);
    return out;
  }
  void watch(std::string_view path, std::function<void(const remote_event&)> tell) override {
    {
      const std::lock_guard guard{mutex_};
      new_watchers_.push_back({std::string{path}, std::move(tell)});
    }
    wake();
  }

  result<void> prepare() {
    if (auto ok = client_->call<method::confirm_select_ok>(method::confirm_select{}); !ok) return ok;
    method::basic_consume answers;
    answers.queue = answers_queue;
    answers.no_ack = true;
    if (auto ok = client_->call<method::basic_consume_ok>(answers); !ok) return ok;
    last_tag_ = 0;
    watch_queue_.clear();
    for (const auto& w : watchers_) {
      if (auto ok = bind(w); !ok) return ok;
    }
    return {};
  }

  void start() {
    thread_ = std::thread{[this] { run(); }};
  }

private:
  static message_ptr make(std::string_view to, const typed_message& m) {
    auto out = std::make_shared<message_on_its_way>();
    out->to = to;
    out->type = m.type;
    out->body.assign(m.body.begin(), m.body.end());
    return out;
  }

  void add(const message_ptr& one) {
    {
      const std::lock_guard guard{mutex_};
      if (one->to.size() > envelope::name_size_max) return one->end(refused("a name has at most 255 octets"));
      if (waiting_.size() >= link_waiting_max) {
        return one->end(overloaded(std::to_string(link_waiting_max) +
                                   " messages are on their way already: wait until some have come"));
      }
      waiting_.push_back(one);
    }
    wake();
  }
  void wake() const {
    const std::uint64_t one = 1;
    (void)!::write(wake_, &one, sizeof one);
  }

  // --- in the thread ---

  void run() {
    auto pause = reconnect_min;
    while (!is_ending_) {
      if (client_) {
        const auto why = serve();
        client_.reset();
        if (is_ending_) break;
        fail_all(why);
        pause = reconnect_min;
        continue;
      }
      wait(pause);
      fail_all({errc::unreachable, "there is no connection to the node just now"});
      pause = std::min(pause * 2, reconnect_max);
      if (is_ending_) break;
      if (auto again = amqp_client::open(address_)) {
        client_ = std::move(*again);
        if (!prepare()) client_.reset();
      }
    }
    if (client_) (void)client_->close();
    fail_all({errc::unreachable, "the link was closed"});
  }

  // Until the connection is lost; why it was.
  error serve() {
    while (!is_ending_) {
      if (auto ok = take_orders(); !ok) return ok.error();
      while (true) {
        auto frame = client_->next();
        if (!frame) return frame.error();
        if (!*frame) break;
        on_frame(**frame);
      }
      const auto next = end_late_questions();
      wait(next, client_->socket());
      if (auto received = client_->receive_now(); !received) return received.error();
    }
    return {errc::unreachable, "the link was closed"};
  }

  void wait(std::chrono::milliseconds most, int socket = -1) const {
    pollfd ready[] = {{wake_, POLLIN, 0}, {socket, POLLIN, 0}};
    (void)::poll(ready, socket < 0 ? 1 : 2, static_cast<int>(most.count()));
    std::uint64_t count = 0;
    (void)!::read(wake_, &count, sizeof count);
  }

  result<void> take_orders() {
    std::vector<message_ptr> orders;
    std::vector<watcher> watchers;
    {
      const std::lock_guard guard{mutex_};
      orders.swap(waiting_);
      watchers.swap(new_watchers_);
    }
    std::string bytes;
    for (const auto& one : orders) publish(one, bytes);
    if (auto ok = client_->send(bytes); !ok) return ok;
    for (auto& w : watchers) {
      watchers_.push_back(std::move(w));
      if (auto ok = bind(watchers_.back()); !ok) return ok;
    }
    return {};
  }

  void publish(const message_ptr& one, std::string& out) {
    const auto tag = ++last_tag_;
    basic_properties properties;
    properties.content_type = "application/x-capnp";
    properties.delivery_mode = std::uint8_t{2};
    properties.type = one->type;
    properties.message_id = std::to_string(tag);
    if (one->is_question) {
      one->correlation = std::to_string(++last_question_);
      properties.correlation_id = one->correlation;
      properties.reply_to = std::string{answers_queue};
      questions_[one->correlation] = one;
    }
    std::string encoded;
    encode_properties(properties, encoded);
    method::basic_publish head;
    head.routing_key = one->to;
    head.mandatory = true;
    amqp::buffer frames;
    amqp::encode(amqp_client::channel, head, frames);
    amqp::encode_content_header(amqp_client::channel, one->body.size(), as_bytes(encoded), frames);
    out.append(frames.data(), frames.size());
    frames.clear();
    amqp::encode_body(amqp_client::channel, one->body, client_->frame_max(), frames);
    out.append(frames.data(), frames.size());
    unconfirmed_[tag] = one;
  }

  // Nobody waits for the answers, which would come among others.
  result<void> bind(const watcher& w) {
    amqp::buffer bytes;
    const auto add = [&](auto& method) {
      method.no_wait = true;
      amqp::encode(amqp_client::channel, method, bytes);
    };
    method::exchange_declare exchange;
    exchange.exchange = event_exchange;
    exchange.type = "topic";
    exchange.durable = true;
    add(exchange);
    if (watch_queue_.empty()) {
      watch_queue_ = "watch-" + std::to_string(::getpid()) + "-" +
                     std::to_string(clock::now().time_since_epoch().count());
      method::queue_declare queue;
      queue.queue = watch_queue_;
      queue.exclusive = queue.auto_delete = true;
      add(queue);
      method::basic_consume all;
      all.queue = watch_queue_;
      all.consumer_tag = "watch";
      all.no_ack = true;
      add(all);
    }
    const bool has_all_below = w.path.ends_with("/…");
    const auto key =
        event_key(std::string_view{w.path}.substr(0, has_all_below ? w.path.rfind('/') : w.path.size())) +
        (has_all_below ? ".#" : "");
    method::queue_bind binding;
    binding.queue = watch_queue_;
    binding.exchange = event_exchange;
    binding.routing_key = key;
    add(binding);
    return client_->send({bytes.data(), bytes.size()});
  }

  void on_frame(const amqp::frame& frame) {
    if (frame.type == amqp::frame_type::header) return on_header(frame.payload);
    if (frame.type == amqp::frame_type::body) {
      body_.insert(body_.end(), frame.payload.begin(), frame.payload.end());
      if (body_.size() >= body_size_) on_content();
      return;
    }
    if (method::basic_ack ack; amqp::decode_as(frame.payload, ack))
      return settle(ack.delivery_tag, ack.multiple, {});
    if (method::basic_nack nack; amqp::decode_as(frame.payload, nack))
      return settle(nack.delivery_tag, nack.multiple,
                    overloaded("the mailbox refused the message: it is full"));
    const auto id = amqp::method_id_of(frame.payload);
    is_return_ = id == amqp::id_of<method::basic_return>;
  }
  void on_header(std::span<const std::byte> payload) {
    amqp::content_header header;
    body_.clear();
    properties_.clear();
    body_size_ = 0;
    if (!amqp::decode_content_header(payload, header)) return;
    properties_.assign(header.properties.begin(), header.properties.end());
    body_size_ = header.body_size;
    if (body_size_ == 0) on_content();
  }

  // A message came whole: an answer, an event, or one of ours that nobody has taken.
  void on_content() {
    const auto text = [&](property which) {
      return std::string{text_property(properties_, which).value_or("")};
    };
    if (is_return_) {
      const auto found = unconfirmed_.find(std::strtoull(text(property::message_id).c_str(), nullptr, 10));
      if (found == unconfirmed_.end()) return;
      const auto one = found->second;
      questions_.erase(one->correlation);
      return one->end(refused("nothing has the name '" + one->to +
                              "' on that node: it is no actor of a known kind, no router and no queue"));
    }
    if (text(property::type) == event_type) return tell_event();
    const auto found = questions_.find(text(property::correlation_id));
    if (found == questions_.end()) return;  // its deadline has passed
    const auto one = found->second;
    questions_.erase(found);
    if (std::exchange(one->is_over, true)) return;
    one->answered.set_value(make_envelope("", "", properties_, false, body_));
  }

  void tell_event() {
    boost::system::error_code failed;
    const auto read = boost::json::parse({reinterpret_cast<const char*>(body_.data()), body_.size()}, failed);
    if (failed || !read.is_object()) return;
    const auto text = [&](const char* key) {
      const auto* value = read.get_object().if_contains(key);
      return value != nullptr && value->is_string() ? std::string{value->get_string()} : std::string{};
    };
    remote_event event{text("path"), text("kind"), text("reason")};
    if (const auto* count = read.get_object().if_contains("restarts"); count != nullptr && count->is_int64())
      event.restarts = static_cast<std::uint64_t>(count->get_int64());
    for (const auto& w : watchers_) {
      const bool has_all_below = w.path.ends_with("/…");
      const auto above = w.path.substr(0, w.path.rfind('/') + 1);
      if (event.path == w.path || (has_all_below && event.path.starts_with(above))) w.tell(event);
    }
  }

  void settle(std::uint64_t tag, bool is_multiple, std::optional<error> refusal) {
    const auto first = is_multiple ? unconfirmed_.begin() : unconfirmed_.find(tag);
    auto at = first;
    for (; at != unconfirmed_.end() && at->first <= tag; ++at) {
      auto& one = *at->second;
      if (refusal) {
        questions_.erase(one.correlation);
        one.end(*refusal);
      } else if (!one.is_question && !std::exchange(one.is_over, true)) {
        one.sent.set_value({});
      }
    }
    if (first != unconfirmed_.end()) unconfirmed_.erase(first, at);
  }

  // How long until the next deadline.
  std::chrono::milliseconds end_late_questions() {
    const auto now = clock::now();
    auto next = clock::time_point::max();
    for (auto at = questions_.begin(); at != questions_.end();) {
      const auto one = at->second;
      if (one->deadline > now) {
        next = std::min(next, one->deadline);
        ++at;
        continue;
      }
      at = questions_.erase(at);
      one->end(overloaded("no answer of '" + one->to + "' came within " +
                          std::to_string(one->timeout.count()) +
                          " ms; it may still come, and is then dropped"));
    }
    if (next == clock::time_point::max()) return 1000ms;
    return std::min<std::chrono::milliseconds>(1000ms,
                                               std::chrono::ceil<std::chrono::milliseconds>(next - now));
  }

  void fail_all(const error& why) {
    std::vector<message_ptr> orders;
    {
      const std::lock_guard guard{mutex_};
      orders.swap(waiting_);
    }
    for (const auto& one : orders) one->end(why);
    for (const auto& [tag, one] : unconfirmed_) one->end(why);
    for (const auto& [id, one] : questions_) one->end(why);
    unconfirmed_.clear();
    questions_.clear();
  }

  const amqp_address address_;
  std::unique_ptr<amqp_client> client_;  // null: there is no connection
  const int wake_;
  std::atomic<bool> is_ending_{false};

  std::mutex mutex_;  // guards the two that follow
  std::vector<message_ptr> waiting_;
  std::vector<watcher> new_watchers_;

  // the thread's
  std::map<std::uint64_t, message_ptr> unconfirmed_;  // by tag
  std::map<std::string, message_ptr> questions_;      // by correlation id
  std::vector<watcher> watchers_;
  std::string watch_queue_;
  std::uint64_t last_tag_ = 0, last_question_ = 0;
  bool is_return_ = false;
  std::vector<std::byte> properties_, body_;
  std::uint64_t body_size_ = 0;

  std::thread thread_;
};

}  // namespace

result<std::unique_ptr<actor_link>> connect_by_amqp(const amqp_address& to) {
  auto client = amqp_client::open(to);
  if (!client) return client.error();
  auto link = std::make_unique<amqp_link>(to, std::move(*client));
  if (auto ready = link->prepare(); !ready) return ready.error();
  link->start();
  return link;
}

}  // namespace posthorn
