#include "client/node_loop.hpp"

#include "base/backoff.hpp"
#include "client/callback_guard.hpp"

#include <unistd.h>

#include <array>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <thread>

namespace posthorn::workers {

namespace {

using namespace std::chrono_literals;

std::string default_process_name() {
  if (const char* const process = std::getenv("POSTHORN_PROCESS"); process != nullptr && *process != 0)
    return process;
  std::array<char, HOST_NAME_MAX + 1> host{};
  ::gethostname(host.data(), HOST_NAME_MAX);
  return std::string{host.data()} + ':' + std::to_string(::getpid());
}

}  // namespace

result<void> node_loop::stay_connected(const std::vector<node_url>& urls, std::string_view action) {
  const auto retry_min = 25ms, retry_max = is_optional_ ? 30'000ms : 1000ms;
  auto delay = 0ms;
  for (auto attempt = first_attempt_of(settings_); !must_stop(); ++attempt) {
    const auto& url = urls[attempt % urls.size()];
    const auto started_at = clock::now();
    const auto ended = connect(url, attempt / urls.size());
    on_ended(url, ended);
    if (ended || must_stop()) break;
    if (ended.error().code == errc::refused)
      return with_context(std::string{action} + ' ' + url.origin() + ": ", ended.error());
    if (std::exchange(failures_[url.origin()], ended.error().text) != ended.error().text)
      warn("no connection to " + url.origin() + ": " + ended.error().text + "; trying again");
    delay = next_backoff(clock::now() - started_at > retry_max ? 0ms : delay, retry_min, retry_max);
    wait_up_to(delay, [this] { return must_stop(); });
    do {
      on_pause();
      wait_up_to(node_connection::idle_interval, [this] { return !token_.is_fetching(); });
    } while (token_.is_fetching() && !must_stop());
  }
  return {};
}

result<void> node_loop::connect(const node_url& url, std::size_t first_address) try {
  auto login = login_for(settings_, url);
  // A file may be missing for a moment while its secret is rotated.
  if (!login) return was_welcomed_ ? overloaded(login.error().text) : login.error();
  login->address.first_address = first_address;
  login->address.ended_by = ended_by_;
  const bool rotates = !login->rotating_token.empty();
  const worker_token::source next = [&settings = settings_, url] { return next_token(settings, url); };
  token_.reset(rotates ? next : nullptr, login->rotating_token);
  node_connection node{url};
  if (auto opened = node.socket.open(url, login->address); !opened) return opened;
  auto& hello = login->credentials;
  hello["t"] = "hello";
  hello["sdk"] = "c++";
  hello["name"] = settings_.name.empty() ? default_process_name() : settings_.name;
  auto ended = use(node, std::move(hello));
  if (ended || !node.socket.is_login_refused()) return ended;
  // The token's source may not have rotated it yet.
  if (rotates && was_welcomed_) return overloaded(ended.error().text);
  return error{ended.error().code, ended.error().text, error_detail::forbidden};
} catch (const std::exception& e) {
  return error{errc::unreachable, e.what()};
}

bool node_loop::accept_welcome(node_connection& node, const fields& welcome) {
  was_welcomed_ = true;
  node.on_welcome(welcome);
  token_.on_welcome(welcome, node.polled_at());
  return !std::exchange(failures_, {}).empty();
}

void node_loop::renew_token(node_connection& node) {
  if (const auto renewal = token_.poll(node.polled_at())) node.outbox->add(*renewal);
}

void node_loop::log(const std::string& text) const {
  if (is_optional_) return;
  if (settings_.log) return call_guarded("log", settings_.log, text);
  (void)std::fputs(("posthorn: " + text + '\n').c_str(), stderr);
}

void node_loop::warn(const std::string& text) const {
  if (is_optional_) return;
  settings_.warn ? call_guarded("warn", settings_.warn, text) : log(text);
}

void node_loop::wait_up_to(std::chrono::milliseconds time, const std::function<bool()>& is_over) {
  for (const auto end = clock::now() + time; !is_over() && clock::now() < end;)
    std::this_thread::sleep_for(10ms);
}

}  // namespace posthorn::workers
