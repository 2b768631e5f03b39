#include "management/live/live_source.hpp"

#include "base/json_text.hpp"
#include "management/api/access/sign_in.hpp"
#include "management/api/core/given_values.hpp"
#include "management/live/live_client.hpp"
#include "management/live/live_mirror.hpp"
#include "management/live/live_news.hpp"
#include "management/live/live_server.hpp"
#include "management/live/live_supervision.hpp"

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>

#include <algorithm>
#include <atomic>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn::http {
namespace {

struct relay_request {
  std::string session;
  bool is_new = false;
  std::vector<live_request> requests;
};

result<relay_request> relay_request_of(const request& asked) {
  constexpr std::size_t requests_max = 3 * live_client::wants_max;
  auto given = given_values::in_body(asked);
  const auto session = given.text("session");
  const auto* const is_new = given.find("is_new");
  const auto* const requests = given.find("requests");
  if (auto wrong = given.fault()) return std::move(*wrong);
  if (!session || is_new == nullptr || !is_new->is_bool() || requests == nullptr || !requests->is_array() ||
      requests->get_array().size() > requests_max) {
    return refused("the body needs 'session' (a string), 'is_new' (true or false) and 'requests' (up to " +
                   std::to_string(requests_max) + " requests of /live)");
  }
  relay_request out{*session, is_new->get_bool(), {}};
  for (const auto& each : requests->get_array()) {
    auto one = live_request_of(json_text(each));
    if (const auto* const fault = std::get_if<live_fault>(&one)) return refused(fault->reason);
    const auto* const want = std::get_if<live_subscription>(&one);
    if (want != nullptr && want->what != live_subject::tree && want->what != live_subject::failures &&
        want->what != live_subject::actor)
      return refused("only the views tree, failures and actor are relayed");
    out.requests.push_back(std::move(one));
  }
  return out;
}

}  // namespace

struct live_source::state : std::enable_shared_from_this<state> {
  using clock = std::chrono::steady_clock;
  struct session {
    live_client client{};
    clock::time_point used_at{};
  };

  state(boost::asio::io_context& io, const node_parts& parts, live_view& view)
      : strand{boost::asio::make_strand(io)}, node{parts}, live{view}, timer{strand} {}

  [[nodiscard]] response respond_to(const relay_request& asked);
  void expire_later();
  void end_sessions();

  boost::asio::strand<boost::asio::io_context::executor_type> strand;
  const node_parts node;
  live_view& live;
  boost::asio::steady_timer timer;
  std::map<std::string, session> sessions;
  const std::shared_ptr<live_news> news = std::make_shared<live_news>();
  // These two exist while there are sessions.
  std::optional<live_supervision> views;
  std::shared_ptr<void> following;
  std::atomic<bool> is_stopped = false;
};

response live_source::state::respond_to(const relay_request& asked) {
  if (is_stopped) return error_response(503, "the node is stopping");
  if (!sessions.contains(asked.session)) {
    if (!asked.is_new) return error_response(410, "this session has expired: begin a new one");
    if (sessions.size() >= sessions_max) return error_response(503, "too many nodes follow this one");
  }
  if (!views) {
    views.emplace(node, live);
    expire_later();
  }
  if (!following) following = live.follow([to = news](const std::string& path) { to->add(path); });
  auto& its = sessions[asked.session];
  its.used_at = clock::now();
  response out{200, "application/octet-stream", {}, {}};
  for (const auto& one : asked.requests) {
    if (const auto fault = its.client.on(one)) pack_frame(out.body, {false, live_error_text(*fault)});
  }
  const auto date = date_now();
  const auto [changed, some_missed] = news->take();
  views->begin(date, changed, some_missed);
  its.client.tell(
      std::chrono::duration_cast<std::chrono::milliseconds>(its.used_at.time_since_epoch()).count(), date,
      [this](const live_subscription& want) { return views->own_snapshot_of(want); },
      [&out](const std::vector<live_frame>& frames) {
        for (const auto& frame : frames) pack_frame(out.body, frame);
        return true;
      });
  return out;
}

void live_source::state::expire_later() {
  timer.expires_after(session_kept / 2);
  timer.async_wait([weak = weak_from_this()](boost::system::error_code cancelled) {
    const auto self = weak.lock();
    if (cancelled || !self) return;
    std::erase_if(self->sessions,
                  [](const auto& known) { return clock::now() - known.second.used_at >= session_kept; });
    if (self->sessions.empty()) return self->end_sessions();
    self->expire_later();
  });
}

void live_source::state::end_sessions() {
  timer.cancel();
  sessions.clear();
  following = nullptr;
  views.reset();
}

live_source::live_source(boost::asio::io_context& io, const node_parts& node, live_view& live)
    : state_{std::make_shared<state>(io, node, live)} {}

void live_source::serve(const request& asked, const responder& answer) {
  auto parsed = relay_request_of(asked);
  if (!parsed) return answer(error_response(parsed.error()));
  boost::asio::post(state_->strand,
                    [its = state_, wanted = std::move(*parsed), answer] { answer(its->respond_to(wanted)); });
}

void live_source::stop() {
  if (state_->is_stopped.exchange(true)) return;
  boost::asio::post(state_->strand, [its = state_] { its->end_sessions(); });
}

void send_actor_changes(const call& asked, const responder& answer) {
  if (asked.node.live == nullptr) return answer(error_response(404, "this node does not serve its tree"));
  asked.node.live->source().serve(asked.request, answer);
}

}  // namespace posthorn::http
