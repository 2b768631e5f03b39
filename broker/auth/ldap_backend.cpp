#include "broker/auth/ldap_backend.hpp"

#include "broker/auth/identity_cache.hpp"
#include "broker/auth/ldap_login.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <list>
#include <set>
#include <system_error>

namespace posthorn {
namespace {

class ldap_backend final : public auth_backend {
public:
  ldap_backend(ldap_settings given, auth_log log)
      : settings_{std::move(given)}, log_{std::move(log)}, cache_{settings_.cache_ttl} {
    for (const auto& url : settings_.servers) servers_.push_back({parse_ldap_server(url).value()});
  }
  ~ldap_backend() override { stop(); }

  void start() {
    spawn(&ldap_backend::probe_servers);
    for (std::size_t i = 0; i < settings_.threads; ++i) spawn(&ldap_backend::work);
  }

  void authenticate(std::string name, secret password, login_origin from, auth_reply reply) override {
    if (!is_ldap_password(password.reveal()))
      return reply(
          {auth_verdict::refused, {}, "the password is empty, longer than 1024 bytes, or contains NUL"});
    submit({std::move(name), std::move(password), std::move(from), std::move(reply)});
  }

  void authorize(std::string name, login_origin from, auth_reply reply) override {
    submit({std::move(name), std::nullopt, std::move(from), std::move(reply)});
  }

  [[nodiscard]] std::optional<std::string> outage() const override {
    const std::lock_guard lock{mutex_};
    std::string all;
    for (const auto& one : servers_) {
      if (one.failure.empty()) return std::nullopt;
      all += (all.empty() ? "" : "; ") + one.address.url + ": " + one.failure;
    }
    return all;
  }

  void stop() override {
    decltype(waiting_) dropped;
    {
      const std::lock_guard lock{mutex_};
      is_stopping_ = true;
      dropped.swap(waiting_);
    }
    watchdog_.cancel();
    has_work_.notify_all();
    stopped_.notify_all();
    for (auto& one : threads_) one.join();
    threads_.clear();
  }

private:
  using steady = std::chrono::steady_clock;
  static constexpr std::size_t waiting_max = 1000;
  static constexpr std::chrono::seconds retry_interval{1}, check_interval{30};

  struct login_task {
    std::string name;
    std::optional<secret> password;
    login_origin from;
    auth_reply reply;
    steady::time_point since = steady::now();
  };

  struct server_health {
    ldap_server address;    // fixed
    std::string failure{};  // empty unless the server is known to be down
    steady::time_point probe_at{};
  };

  static auth_result unavailable(std::string why) { return {auth_verdict::unavailable, {}, std::move(why)}; }

  // libldap writes without MSG_NOSIGNAL, and the other signals would interrupt connect().
  void spawn(void (ldap_backend::*loop)()) {
    threads_.emplace_back([this, loop] {
      sigset_t blocked;
      sigemptyset(&blocked);
      for (const int number : {SIGPIPE, SIGHUP, SIGINT, SIGTERM, SIGCHLD}) sigaddset(&blocked, number);
      pthread_sigmask(SIG_BLOCK, &blocked, nullptr);
      (this->*loop)();
    });
  }

  void submit(login_task job) {
    if (!is_ldap_user_name(job.name))
      return job.reply({auth_verdict::refused, {}, "the user name is not valid"});
    if (auto known = known_result(job)) return job.reply(std::move(*known));
    std::unique_lock lock{mutex_};
    // A flood from some addresses leaves space for the first login of any other.
    if (is_stopping_ ||
        waiting_count_ >= (waiting_.contains(job.from.address) ? waiting_max : 2 * waiting_max)) {
      lock.unlock();
      return job.reply(unavailable("too many logins are waiting"));
    }
    auto& line = waiting_[job.from.address];
    line.push_back(std::move(job));
    ++waiting_count_;
    has_work_.notify_one();
  }

  // During an outage, not even a cached user logs in.
  std::optional<auth_result> known_result(const login_task& job) {
    if (auto why = outage()) return unavailable(std::move(*why));
    const std::lock_guard lock{mutex_};
    if (auto who = cache_.find(job.name, job.password, steady::now()))
      return auth_result{auth_verdict::accepted, std::move(who)};
    return std::nullopt;
  }

  // Serves the client addresses round-robin. One user gets at most half of the threads, because its binds may
  // be slow. The caller holds the lock.
  std::optional<login_task> take_task() {
    const auto may_run = [this](const login_task& job) {
      return running_.count(job.name) < std::max<std::size_t>(1, settings_.threads / 2);
    };
    auto line = waiting_.upper_bound(served_last_);
    for (std::size_t left = waiting_.size(); left > 0; --left, ++line) {
      if (line == waiting_.end()) line = waiting_.begin();
      auto& jobs = line->second;
      const auto found = std::find_if(jobs.begin(), jobs.end(), may_run);
      if (found == jobs.end()) continue;
      served_last_ = line->first;
      std::optional<login_task> job{std::move(*found)};
      jobs.erase(found);
      if (jobs.empty()) waiting_.erase(line);
      --waiting_count_;
      running_.insert(job->name);
      return job;
    }
    return std::nullopt;
  }

  // Returns nullopt when the back end stops.
  std::optional<login_task> next_task() {
    for (std::unique_lock lock{mutex_}; !is_stopping_; has_work_.wait(lock)) {
      if (auto job = take_task()) return job;
    }
    return std::nullopt;
  }

  void work() {
    while (const auto job = next_task()) {
      job->reply(result_of(*job));
      const std::lock_guard lock{mutex_};
      running_.erase(running_.find(job->name));
    }
  }

  auth_result result_of(const login_task& job) {
    if (auto known = known_result(job)) return std::move(*known);
    std::string last_failure = "no server has responded";
    for (auto& server : servers_) {
      if (!is_usable(server)) continue;
      // The next back end of the chain needs its turn before the client gives up.
      if (steady::now() - job.since > settings_.timeout * 5 / 4)
        return unavailable("the login has waited longer than auth.ldap.timeout");
      bool affects_all_users = true;
      const auto who = with_connection<identity_ptr>(server, [&](ldap_connection& opened) {
        auto out = ldap_log_in(opened, settings_, job.name, job.password);
        affects_all_users = !out && out.error().detail == error_detail::service_account;
        return out;
      });
      if (who) {
        const std::lock_guard lock{mutex_};
        cache_.insert(*who, job.password, steady::now());
        return {auth_verdict::accepted, *who};
      }
      const auto failure = who.error();
      if (failure.code == errc::refused) return {auth_verdict::refused, {}, failure.text};
      if (failure.code != errc::unreachable) return unavailable(failure.text);
      last_failure = server.address.url + ": " + failure.text;
      if (affects_all_users)
        set_health(server, failure.text, {});
      else
        request_probe(server);
    }
    return unavailable(outage().value_or(last_failure));
  }

  template <class Value, class Use>
  result<Value> with_connection(const server_health& server, Use use) {
    const auto until = steady::now() + settings_.timeout;
    auto opened = ldap_connection::open(settings_, server.address, watchdog_, until, &tls_);
    auto out = opened ? use(*opened) : result<Value>{opened.error()};
    if (out || out.error().code != errc::unreachable || steady::now() < until) return out;
    return error{errc::unreachable, "no response within auth.ldap.timeout (" + out.error().text + ')'};
  }

  bool is_usable(const server_health& server) const {
    const std::lock_guard lock{mutex_};
    return server.failure.empty() && !is_stopping_;
  }

  void set_health(server_health& server, const std::string& failure, std::chrono::seconds probe_after) {
    {
      const std::lock_guard lock{mutex_};
      server.probe_at = steady::now() + probe_after;
      if (is_stopping_ || std::exchange(server.failure, failure).empty() == failure.empty() || !log_) return;
    }
    const auto subject = "LDAP server " + server.address.url;
    if (failure.empty())
      log_(log_severity::info, subject + " is available again");
    else
      log_(log_severity::warning, subject + " is unavailable: " + failure);
  }

  // A bind or search may fail for one user alone, so a probe decides whether the server is down.
  void request_probe(server_health& server) {
    const std::lock_guard lock{mutex_};
    if (server.failure.empty()) server.probe_at = steady::now();
  }

  void probe(server_health& server) {
    const auto probed = with_connection<void>(
        server, [this](ldap_connection& opened) { return ldap_probe(opened, settings_); });
    if (probed) return set_health(server, {}, check_interval);
    // Directories lock an account after many failed binds.
    set_health(server, probed.error().text,
               probed.error().code == errc::refused ? check_interval : std::chrono::seconds{});
  }

  void probe_servers() {
    std::unique_lock lock{mutex_};
    do {
      cache_.expire(steady::now());
      for (auto& server : servers_) {
        if (is_stopping_ || steady::now() < server.probe_at) continue;
        lock.unlock();
        probe(server);
        lock.lock();
      }
    } while (!stopped_.wait_for(lock, retry_interval, [this] { return is_stopping_; }));
  }

  const ldap_settings settings_;
  const auth_log log_;
  socket_watchdog watchdog_;
  ldap_tls_cache tls_;
  std::vector<std::thread> threads_;

  mutable std::mutex mutex_;  // guards what follows
  std::condition_variable has_work_, stopped_;
  std::vector<server_health> servers_;
  identity_cache cache_;
  std::map<std::string, std::list<login_task>> waiting_;  // By client address. No queue is empty.
  std::size_t waiting_count_ = 0;
  std::multiset<std::string> running_;  // the user name of each login in progress
  std::string served_last_;
  bool is_stopping_ = false;
};

}  // namespace

result<void> check_ldap_backend(const ldap_settings& settings) {
  if (const auto checked = check_ldap_settings(settings); !checked) return checked.error();
  for (const auto* file : {&settings.ca_file, &settings.certificate, &settings.key}) {
    if (file->empty() || ::access(file->c_str(), R_OK) == 0) continue;
    const auto why = std::generic_category().message(errno);
    return refused("auth.ldap: cannot read " + *file + ": " + why);
  }
  return {};
}

result<std::unique_ptr<auth_backend>> make_ldap_backend(const ldap_settings& settings, auth_log log) {
  if (const auto checked = check_ldap_backend(settings); !checked) return checked.error();
  auto made = std::make_unique<ldap_backend>(settings, std::move(log));
  made->start();
  return std::unique_ptr<auth_backend>{std::move(made)};
}

}  // namespace posthorn
