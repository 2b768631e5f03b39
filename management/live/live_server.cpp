#include "management/live/live_server.hpp"

#include "base/fault_injection.hpp"
#include "base/json_text.hpp"
#include "base/version.hpp"
#include "management/api/access/sign_in.hpp"
#include "management/api/cluster/merged.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/live/live_client.hpp"
#include "management/live/live_news.hpp"
#include "management/live/live_nodes.hpp"
#include "management/live/live_snapshots.hpp"
#include "management/live/live_socket.hpp"
#include "management/views/cluster_view.hpp"

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <utility>
#include <vector>

namespace posthorn::http {

namespace asio = boost::asio;

namespace {

constexpr std::chrono::milliseconds live_tick{100}, live_idle_tick{1000}, live_first_tick{15};
constexpr std::int64_t viewer_interval = 1000;
constexpr unsigned policy_violation = 1008;

std::int64_t live_clock() {
  return std::chrono::duration_cast<std::chrono::milliseconds>(
             std::chrono::steady_clock::now().time_since_epoch())
      .count();
}

// The list has "posthorn.live.1" in it.
bool speaks_live(std::string_view protocols) {
  while (!protocols.empty()) {
    const auto comma = std::min(protocols.find(','), protocols.size());
    auto one = protocols.substr(0, comma);
    protocols.remove_prefix(std::min(comma + 1, protocols.size()));
    while (one.starts_with(' ')) one.remove_prefix(1);
    while (one.ends_with(' ')) one.remove_suffix(1);
    if (one == live_server::protocol) return true;
  }
  return false;
}

}  // namespace

// Shared by the door and what it started. All but the counter and the news belong to the strand.
struct live_door_state : std::enable_shared_from_this<live_door_state> {
  struct visitor {
    std::string user;
    std::optional<session_token> pass;  // none: it came in with a password or a certificate
    password_hash password;             // of the user, as it was then
    identity_ptr external{};            // null for a local user
    live_client client{};
    std::shared_ptr<live_socket> socket{};
    std::size_t unsent = 0;         // at the last look
    std::int64_t moved_at = 0;      // when it has last taken something, or had nothing to take
    std::size_t unread_errors = 0;  // These were queued behind more than `unsent_max` bytes.
    bool is_behind = false;         // it has to take what is on its way first

    // Returns null if the user was removed, or its token has expired.
    [[nodiscard]] std::shared_ptr<const posthorn::user> user_in(const access_registry& access) const {
      if (external && external->is_expired(std::chrono::system_clock::now())) return nullptr;
      return user_of(access.users(), user, external.get());
    }
  };

  live_door_state(asio::io_context& io, const node_parts& parts, live_view& view, std::string version)
      : strand{asio::make_strand(io)},
        node{parts},
        live{view},
        assets{std::move(version)},
        timer{strand},
        pictures{node, live, [this] { ask_clients(); }} {}

  void open(net::transport bytes, std::string first, const request& asked, std::shared_ptr<visitor> who);
  void greet(const visitor& who) const;
  void hear(visitor& who, const std::string& text);
  void forget(const std::shared_ptr<visitor>& who);
  void stop();
  void wake(std::chrono::milliseconds within);
  void set_timer(std::chrono::milliseconds after);
  void tick();
  // Closes the sockets that a failed tick was serving. The caller rethrows, and the event loop reports the exception.
  void cut_after_exception();
  void tell(visitor& who, std::int64_t now, std::int64_t date);
  void look_for_gone_users();
  void ask_clients();
  [[nodiscard]] bool is_wanted() const;

  asio::strand<asio::io_context::executor_type> strand;
  const node_parts node;
  live_view& live;
  const std::string assets;
  asio::steady_timer timer;
  live_snapshots pictures;
  std::vector<std::shared_ptr<visitor>> visitors;
  std::shared_ptr<live_news> news = std::make_shared<live_news>();
  std::shared_ptr<void> following;  // null: nobody looks at actors
  std::shared_ptr<visitor> served;  // null while a tick works for all visitors
  std::int64_t looked_for_users_at = 0;
  bool is_ticking = false;
  std::atomic<std::size_t> count = 0;  // of sockets, and of those that are about to be one
  std::atomic<bool> is_stopped = false;
};

void live_door_state::open(net::transport bytes, std::string first, const request& asked,
                           std::shared_ptr<visitor> who) {
  if (is_stopped) return;
  const std::weak_ptr<visitor> weak = who;
  const auto with = [self = weak_from_this(), weak](auto what) {
    return [self, weak, what](const std::string& text) {
      const auto alive = self.lock();
      const auto its = weak.lock();
      if (alive && its) what(*alive, its, text);
    };
  };
  try {
    who->socket = live_socket::open(
        std::move(bytes), std::move(first), asked, live_server::protocol,
        {.on_open = with([](auto& all, const auto& its, const std::string&) { all.greet(*its); }),
         .on_text = with([](auto& all, const auto& its, const std::string& text) { all.hear(*its, text); }),
         .on_end = with([](auto& all, const auto& its, const std::string&) { all.forget(its); })});
    visitors.push_back(std::move(who));
  } catch (...) {
    --count;
    throw;
  }
  wake(live_idle_tick);  // A socket that never subscribes has to end with its session, too.
}

void live_door_state::greet(const visitor& who) const {
  const auto started_at = live.started_at();
  boost::json::object hello;
  hello["op"] = "hello";
  hello["node"] = json_of_text(node.broker.node_name());
  hello["clustered"] = if_member(node.cluster) != nullptr;
  auto& nodes = hello["nodes"].emplace_array();
  for (const auto& one : members_or_self(node)) nodes.push_back(json_of_text(one.name));
  hello["incarnation"] = started_at / 1000;
  hello["started_at"] = started_at;
  hello["version"] = json_of_text(product_version);
  hello["assets"] = json_of_text(assets);
  hello["ping_s"] = live_socket::ping_interval.count();
  who.socket->send({false, json_text(hello)});
}

void live_door_state::hear(visitor& who, const std::string& text) {
  const auto said = live_request_of(text);
  const auto fault = who.client.on(said);
  fault_site("websocket.text", who.user);
  // A new want is often a click, which does not wait for the next tick.
  if (!fault) return wake(std::holds_alternative<live_subscription>(said) ? live_first_tick : live_tick);
  if (!fault->id)
    return who.socket->close(policy_violation, "this is not " + std::string{live_server::protocol});
  // Only pictures wait for a slow client, so one that keeps sending bad requests and reads nothing would fill the memory.
  if (who.socket->unsent() > live_server::unsent_max) {
    constexpr std::size_t unread_errors_max = 100;
    if (++who.unread_errors > unread_errors_max) return who.socket->cut();
  } else {
    who.unread_errors = 0;
  }
  who.socket->send({false, live_error_text(*fault)});
}

void live_door_state::forget(const std::shared_ptr<visitor>& who) {
  if (std::erase(visitors, who) == 0) return;
  --count;
  if (!visitors.empty()) return;
  is_ticking = false;
  timer.cancel();
  following = nullptr;
}

void live_door_state::stop() {
  for (const auto& each : visitors) each->socket->cut();
  visitors.clear();
  timer.cancel();
  following = nullptr;
}

// Somebody wants something that may be due before the timer fires.
void live_door_state::wake(std::chrono::milliseconds within) {
  if (!is_ticking || timer.expiry() > std::chrono::steady_clock::now() + within) set_timer(within);
}

void live_door_state::set_timer(std::chrono::milliseconds after) {
  is_ticking = true;
  timer.expires_after(after);
  timer.async_wait([weak = weak_from_this()](boost::system::error_code cancelled) {
    const auto self = weak.lock();
    if (cancelled || !self || self->is_stopped) return;
    try {
      self->tick();
    } catch (...) {
      self->cut_after_exception();
      throw;
    }
  });
}

void live_door_state::cut_after_exception() {
  const auto one = std::exchange(served, nullptr);
  for (const auto& each : one ? std::vector{one} : visitors) each->socket->cut();
  set_timer(live_tick);
}

bool live_door_state::is_wanted() const {
  return std::any_of(visitors.begin(), visitors.end(), [](const auto& each) {
    return !each->client.wants_nothing() && !each->client.is_paused();
  });
}

void live_door_state::tick() {
  if (visitors.empty()) {
    is_ticking = false;
    return;
  }
  const auto now = live_clock(), date = date_now();
  const auto [changed, some_missed] = news->take();
  pictures.begin(date, changed, some_missed);
  if (now - looked_for_users_at >= viewer_interval) {
    looked_for_users_at = now;
    look_for_gone_users();
  }
  const auto all = visitors;  // one that ends meanwhile leaves the list
  for (const auto& each : all) {
    served = each;
    tell(*each, now, date);
  }
  served = nullptr;
  if (pictures.follows_actors() != (following != nullptr)) {
    following = following ? nullptr : live.follow([to = news](const std::string& path) { to->add(path); });
  }
  set_timer(is_wanted() ? live_tick : live_idle_tick);
}

void live_door_state::tell(visitor& who, std::int64_t now, std::int64_t date) {
  if (who.client.wants_nothing()) return;
  fault_site("websocket.tick", who.user);
  const auto unsent = who.socket->unsent();
  if (who.is_behind && unsent > 0) return;
  who.is_behind = false;
  if (unsent == 0 || std::exchange(who.unsent, unsent) != unsent) {
    who.moved_at = now;
  } else if (now - who.moved_at >= live_server::stuck_time.count()) {
    who.socket->drop_waiting();
    who.client.begin_anew();
    who.is_behind = true;
    return;
  }
  if (unsent > live_server::unsent_max) return;
  const auto access = node.administration.access();
  const auto user = access ? who.user_in(*access) : nullptr;
  if (!user) return;
  const live_viewer viewer{user, access, who.external};
  who.client.tell(
      now, date, [&](const live_subscription& want) { return pictures.picture_of(want, viewer); },
      [&](std::vector<live_frame> frames) {
        for (auto& frame : frames) who.socket->send(std::move(frame));
        return who.socket->unsent() <= live_server::unsent_max;
      });
}

void live_door_state::look_for_gone_users() {
  const auto access = node.administration.access();
  if (!access) return;
  const auto date = date_now();
  const auto all = visitors;
  for (const auto& each : all) {
    const auto user = each->user_in(*access);
    const auto& pass = each->pass;
    const bool has_ended = pass && (date > pass->ends_at() || !access->passes().is_good(*pass));
    if (!user || !user->may_manage() || has_ended || user->password != each->password)
      each->socket->close(policy_violation, "signed out");
  }
}

void live_door_state::ask_clients() {
  if (node.clients == nullptr) return pictures.on_clients({});
  node.clients->list_clients([weak = weak_from_this()](std::vector<client_report> all) {
    const auto self = weak.lock();
    if (!self) return;
    asio::post(self->strand, [weak, all = std::move(all)]() mutable {
      if (const auto to = weak.lock()) to->pictures.on_clients(std::move(all));
    });
  });
}

live_server::live_server(asio::io_context& io, const node_parts& node, live_view& live, std::string assets)
    : state_{std::make_shared<live_door_state>(io, node, live, std::move(assets))}, source_{io, node, live} {}

live_server::~live_server() { stop(); }

void live_server::stop() {
  source_.stop();
  if (state_->is_stopped.exchange(true)) return;
  asio::post(state_->strand, [state = state_] { state->stop(); });
}

response live_server::admit(const call& asked) {
  const auto& request = asked.request;
  if (request.web_socket_key.empty()) {
    auto out =
        error_response(426, "this endpoint requires a WebSocket: see docs/internals/dashboard-socket.md");
    out.headers.emplace_back("Upgrade", "websocket");
    return out;
  }
  if (auto refused = refusal_of_other_site(request)) return std::move(*refused);
  auto pass = request.authorization.empty() ? pass_of(asked.access.get(), request, &asked.node.administration)
                                            : std::nullopt;
  // A browser says where its page is from; without that, its cookie proves nothing.
  if (pass && request.origin.empty()) return error_response(403, "the Origin header is required");
  if (!speaks_live(request.web_socket_protocols))
    return error_response(400, "the subprotocol " + std::string{protocol} + " is required");
  if (state_->count.fetch_add(1) >= sockets_max) {
    --state_->count;
    return error_response(
        503, std::to_string(sockets_max) + " dashboard pages are already connected to this node: close one");
  }
  auto who = std::make_shared<live_door_state::visitor>();
  who->user = asked.who->name;
  who->external = asked.external;
  who->pass = std::move(pass);
  who->password = asked.who->password;
  response out;
  out.status = 101;
  out.takes_over = [state = state_, who, head = request](net::transport&& bytes, std::string first) {
    if (bytes.move_to(state->strand)) {
      --state->count;
      return;
    }
    asio::post(state->strand,
               [state, who, head, first = std::move(first), bytes = std::move(bytes)]() mutable {
                 state->open(std::move(bytes), std::move(first), head, who);
               });
  };
  return out;
}

live_health live_server::health() const { return state_->live.health(); }

response show_health_now(const call& asked) {
  if (asked.node.live == nullptr) return error_response(404, "nothing is here");
  return json_response(own_health_as_json(asked.node.broker, asked.node.live->health()));
}

response open_live(const call& asked) {
  if (asked.node.live == nullptr) return error_response(404, "nothing is here");
  return asked.node.live->admit(asked);
}

}  // namespace posthorn::http
