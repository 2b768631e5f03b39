#include "client/call_link.hpp"

#include "base/base64.hpp"
#include "base/exception_text.hpp"
#include "client/node_loop.hpp"

#include <openssl/rand.h>

#include <array>
#include <csignal>

namespace posthorn::workers {

namespace {

std::string random_key_prefix() {
  std::array<unsigned char, 18> bytes{};
  expects(RAND_bytes(bytes.data(), bytes.size()) == 1, "the system has random bytes");
  return base64_of(std::string{bytes.begin(), bytes.end()});
}

}  // namespace

template <class Step>
void call_link::change(const Step& step) {
  std::unique_lock held{mutex_};
  const auto state = [this] {
    return std::tuple{calls_.next_sweep(), calls_.why_closed().has_value(), was_welcomed_};
  };
  const auto before = state();
  step(client_calls::clock::now());
  if (state() != before) changed_.notify_all();
  auto ended = calls_.take_ended();
  held.unlock();
  for (auto& [done, outcome] : ended) done(std::move(outcome));
}

class call_link::loop final : public node_loop {
public:
  explicit loop(call_link& link) : node_loop{link.login_, &link.ending_}, link_{link} {}

private:
  [[nodiscard]] bool must_stop() const override { return link_.ending_.is_wished(); }

  result<void> use(node_connection& node, boost::json::object hello) override {
    hello["features"] = boost::json::array{"workflow-controls", "wait-reasons"};
    const auto* const token = hello.if_contains("token");
    has_call_token_ = token != nullptr && token->as_string().starts_with("pht_");
    node.greet({std::move(hello)});
    while (!must_stop()) {
      const auto received = node.send_and_receive(/*is_busy=*/false);
      if (!received) return received.error();
      renew_token(node);
      if (!*received) continue;
      auto items = node.socket.take_items();
      if (!items) return items.error();
      for (auto& one : *items) take(node, std::move(one));
    }
    (void)node.socket.close();
    return {};
  }

  void take(node_connection& node, item received) {
    const fields given{received};
    if (!node.is_welcomed()) return on_welcome(node, given);
    if (given.text("t") == "token") return accept_token(node, given);
    link_.change([&](auto now) { link_.calls_.on_item(std::move(received), now); });
  }

  void on_welcome(node_connection& node, const fields& welcome) {
    if (accept_welcome(node, welcome)) log("connected to " + node.origin);
    const auto output = [outbox = node.outbox](const item& call) { outbox->add(call); };
    link_.change([&](auto now) {
      link_.was_welcomed_ = true;
      link_.calls_.set_call_token(has_call_token_);
      link_.calls_.on_welcome(welcome, output, now);
    });
  }

  void on_ended(const node_url& url, const result<void>& how) override {
    if (how) return;
    link_.change(
        [&](auto) { link_.calls_.on_lost("no connection to " + url.origin() + ": " + how.error().text); });
  }

  call_link& link_;
  bool has_call_token_ = false;
};

result<std::shared_ptr<call_link>> call_link::connect(const client_settings& settings) {
  const auto timeout = settings.connect_timeout.value();
  if (timeout.count() < 0) return refused("the connect_timeout of a client must not be negative");
  if (settings.within.value().count() <= 0 || settings.open_calls_max == 0 || settings.open_bytes_max == 0)
    return refused("the settings within, open_calls_max and open_bytes_max of a client must be positive");
  auto link = std::make_shared<call_link>(settings);
  const auto urls = node_urls_of(link->login_);
  if (!urls) return urls.error();
  link->timer_thread_ = std::thread{&call_link::keep_time, link.get()};
  link->connection_thread_ = std::thread{&call_link::keep_connection, link.get(), *urls};
  if (timeout.count() == 0) return link;
  std::unique_lock held{link->mutex_};
  const auto& calls = link->calls_;
  link->changed_.wait_for(held, timeout, [&] { return link->was_welcomed_ || calls.why_closed(); });
  if (calls.why_closed()) return *calls.why_closed();
  if (link->was_welcomed_) return link;
  return error{errc::unreachable,
               "cannot connect within " + std::to_string(timeout.count()) + " ms: " + calls.outage()};
}

call_link::call_link(const client_settings& settings)
    : hooks{settings.hooks},
      login_{.url = settings.url,
             .user = settings.user,
             .password = settings.password,
             .token = settings.token,
             .tls = settings.tls,
             .name = settings.name,
             .log = settings.log,
             .spread = settings.spread},
      calls_{settings, random_key_prefix()} {}

std::int64_t call_link::add(client_call next) {
  std::int64_t id = 0;
  change([&](auto now) { id = calls_.add(std::move(next), now); });
  return id;
}

void call_link::cancel(std::int64_t id) {
  change([&](auto) { calls_.cancel(id); });
}

std::string call_link::why_waiting(std::int64_t id) {
  const std::lock_guard guard{mutex_};
  return calls_.why_waiting(id);
}

std::string call_link::new_key() {
  const std::lock_guard guard{mutex_};
  return calls_.new_key();
}

void call_link::close() {
  change([this](auto) { calls_.close({errc::refused, "the client is closed", error_detail::closed}); });
  ending_.wish();
  std::call_once(joined_, [this] {
    if (timer_thread_.joinable()) timer_thread_.join();
    if (connection_thread_.joinable()) connection_thread_.join();
  });
}

void call_link::keep_connection(const std::vector<node_url>& urls) {
  // OpenSSL may raise SIGPIPE.
  sigset_t blocked{};
  ::sigaddset(&blocked, SIGPIPE);
  ::pthread_sigmask(SIG_BLOCK, &blocked, nullptr);
  result<void> ended;
  try {
    ended = loop{*this}.stay_connected(urls, "cannot connect to");
  } catch (...) {
    ended = refused("the client has failed: " + current_exception_text());
  }
  if (!ended) change([&](auto) { calls_.close(ended.error()); });
}

void call_link::keep_time() {
  constexpr std::chrono::hours wait_max{1};
  for (std::unique_lock held{mutex_}; !calls_.why_closed();) {
    if (const auto now = client_calls::clock::now(); now < calls_.next_sweep()) {
      changed_.wait_until(held, std::min(calls_.next_sweep(), now + wait_max));
      continue;
    }
    held.unlock();
    change([this](auto now) { calls_.sweep(now); });
    held.lock();
  }
}

}  // namespace posthorn::workers
