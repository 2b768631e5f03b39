#include "gateway/worker/session.hpp"

#include "access/account_name.hpp"
#include "access/token_shape.hpp"
#include "actors/woken_together.hpp"
#include "base/json_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "durable/actor_registry.hpp"
#include "durable/wait_reasons.hpp"

#include <algorithm>
#include <charconv>
#include <random>

namespace posthorn::worker_gateway {

namespace {

gateway::login_request login_of_hello(const workers::fields& hello, const gateway::connection& client) {
  using gateway::login_by;
  if (!hello.has("user") && !hello.has("password") && !hello.has("token"))
    return {client.certificate_user().empty() ? login_by::anonymous : login_by::certificate};
  const auto user = hello.text_or("user");
  if (user.size() > envelope::name_size_max) return {login_by::malformed};
  return {login_by::password, std::string{user},
          std::string{hello.text_or("token", hello.text_or("password"))}};
}

std::string properties_of_hello(const workers::fields& hello) {
  field_table table;
  if (hello.has("name")) table.add("connection_name", field_value::of_string(hello.text("name")));
  if (hello.has("sdk")) table.add("product", field_value::of_string(hello.text("sdk")));
  std::string encoded;
  encode_table(table, encoded);
  return encoded.substr(sizeof(std::uint32_t));
}

bool names_feature(const workers::item& hello, const char* feature) {
  const auto* const all = hello.head.if_contains("features");
  const auto is_it = [feature](const boost::json::value& one) {
    return one.is_string() && one.get_string() == feature;
  };
  return all != nullptr && all->is_array() && std::ranges::any_of(all->get_array(), is_it);
}

std::string new_join_key() {
  std::random_device source;
  std::uniform_int_distribution<std::uint64_t> any;
  return workers::grant_text(any(source)) + workers::grant_text(any(source));
}

// Leaves the manifest null if the node does not know the worker.
void read_joined_worker(const workers::fields& joins, const node_context& node, workers::worker_info& info) {
  const auto id = joins.text("worker");
  if (std::from_chars(id.data(), id.data() + id.size(), info.joins).ec != std::errc{})
    throw workers::invalid_item{"the field 'worker' must be the id from a 'welcome'"};
  info.join_key = joins.text("key");
  info.manifest = node.actors->workers()->manifest_to_join(info.joins, info.join_key);
}

}  // namespace

std::size_t session::on_input(gateway::bytes input) {
  const std::string_view all{reinterpret_cast<const char*>(input.data()), input.size()};
  std::size_t used = 0;
  // The items of one read are for many actors, which then share one wake-up of their threads.
  const woken_together at_the_end;
  try {
    while (!is_waiting_ && (frame_size_ != 0 || read_frame(all.substr(used))) && handle_items()) {
      used += std::exchange(frame_size_, 0);
      if (client_.should_pause()) break;
    }
  } catch (const workers::invalid_item& wrong) {
    out_.fail(wrong.what(), is_greeted());
  }
  if (is_waiting_) client_.stall();
  return used;
}

bool session::read_frame(std::string_view input) {
  const auto size = reader_.read(input);
  if (!size) throw workers::invalid_item{size.error().text};
  if (*size == 0 && !input.empty() && client_.socket().is_between_messages())
    throw workers::invalid_item{
        "the frame is malformed: its lengths do not add up to the size of its message"};
  if (!client_.session().is_open()) {
    if (!reader_.items().empty()) {
      log_in(reader_.items().front());
      return false;
    }
    if (*size == 0 && input.size() >= gateway::size_before_login_max)
      throw workers::invalid_item{"the first frame is too large: send the manifest as a body"};
  }
  if (guard_ && (*size == 0 ? input.size() : *size) > live::holder_limits::message_size_max)
    throw workers::invalid_item{"a frame of this connection may have " +
                                std::to_string(live::holder_limits::message_size_max) + " bytes"};
  if (*size == 0) return false;
  frame_size_ = *size;
  items_ = reader_.take();
  handled_count_ = 0;
  return true;
}

bool session::handle_items() {
  if (!is_greeted() && !items_.empty()) {
    greet(items_.front());
    items_.erase(items_.begin());
    if (is_waiting_) return false;
  }
  if (handled_count_ == 0) take_tokens();
  if (serving_) serving_->receive(std::exchange(items_, {}));
  while (handled_count_ < items_.size()) {
    if (client_.is_congested()) client_.stall();
    if (client_.is_stalled() || !handle_call(items_[handled_count_])) return false;
    if (++handled_count_ < items_.size() && client_.should_pause()) return false;
  }
  std::vector<workers::item>{}.swap(items_);
  return true;
}

bool session::handle_call(const workers::item& call) {
  const workers::fields given{call};
  const auto what = given.text("t");
  if (what == "cancel") {
    if (polling_->cancel(given.number("id")) && guard_) guard_->release(given.number("id"));
    return true;
  }
  if (what != "call")
    throw workers::invalid_item{
        "a connection without a manifest can send only 'call' items, cancellations and tokens"};
  if (guard_ && !std::exchange(is_call_admitted_, false) && !guard_->admit(given.number("id"), call))
    return true;
  if (live::is_poll_call(call)) {
    const auto id = given.number("id");
    try {
      polling_->start(id, call, caller_.user_text);
    } catch (const workers::invalid_item& wrong) {
      out_.send(workers::reply_item(id, workers::call_error::invalid, wrong.what()));
    }
    return true;
  }
  if (!calling_) {
    calling_ = std::make_unique<calling>(client_, out_, searches_, caller_);
    if (client_.server().node.context().others != nullptr) watch_outage();
  }
  is_call_admitted_ = !calling_->receive(call);
  return !is_call_admitted_;
}

// --- the start ----------------------------------------------------------------------------------------------------

void session::log_in(const workers::item& hello) {
  const workers::fields given{hello};
  if (given.text("t") != "hello") throw workers::invalid_item{"the first item must be 'hello'"};
  if (given.has("uptime"))
    process_started_at_ =
        std::max<std::int64_t>(0, client_.server().node.context().now() - given.number("uptime"));
  const gateway::open_request wanted{
      .vhost = "/", .protocol = "SDK 1", .properties = properties_of_hello(given)};
  is_waiting_ = true;
  const auto login = takes_only_tokens_ || is_call_token(given.text_or("token"))
                         ? take_call_token(hello)
                         : login_of_hello(given, client_);
  if (login)
    client_.session().log_in(*login, [this, wanted](broker::login verdict) { open(verdict, wanted); });
}

std::optional<gateway::login_request> session::take_call_token(const workers::item& hello) {
  const workers::fields given{hello};
  auto& gate = client_.server().node.context().actors->tokens();
  auto holder = gate.check(given.text_or("token"), client_.is_from_loopback());
  if (!holder || given.has("manifest")) {
    out_.close("the login was refused: " + (holder ? "a call token does not allow a worker to serve"
                                            : is_call_token(given.text_or("token"))
                                                ? std::string{live::bad_token_reason}
                                                : "this port takes only call tokens"),
               /*may_retry=*/false);
    return std::nullopt;
  }
  auto slot = gate.admit(*holder, live::token_holder::use::connection);
  if (!slot) {
    out_.close(std::string{live::holder_limits::reason}, /*may_retry=*/true);
    return std::nullopt;
  }
  gateway::login_request out{
      .by = gateway::login_by::verified, .user = holder->token.issuer, .mechanism = "CALL-TOKEN"};
  guard_ = std::make_unique<holder_guard>(client_, out_, std::move(holder), std::move(slot));
  return out;
}

void session::open(broker::login verdict, const gateway::open_request& wanted) {
  is_waiting_ = false;
  // The broker session has logged and counted a refused login.
  if (verdict == broker::login::overloaded)
    return out_.close("the login cannot be checked now: try again later", /*may_retry=*/true);
  if (verdict != broker::login::accepted)
    return out_.close(
        "the login was refused: " +
            client_.login_refusal("the credentials are missing, wrong, or not valid from this address"),
        /*may_retry=*/false);
  if (const auto no = client_.session().open(wanted))
    return out_.fail(guard_ ? "the login was refused: this node cannot take it" : no->text,
                     no->why != gateway::open_refusal::kind::access_refused);
  arm_timer();
}

void session::greet(const workers::item& hello) {
  auto info = workers::read_hello(hello);
  const auto& node = client_.server().node.context();
  if (const workers::fields given{hello}; given.has("joins") && !guard_) {
    read_joined_worker(given.object("joins"), node, info);
    is_waiting_ = true;
    if (!info.manifest) return out_.close(serving::no_direct_reason, /*may_retry=*/true);
  } else if (info.manifest && node.others != nullptr && is_upgraded_everywhere(node.schema)) {
    info.join_key = new_join_key();
  }
  if (!info.manifest) {
    const auto& own = client_.session();
    caller_ = guard_ ? calling::caller{guard_->holder().account, guard_->holder().user_text, false, true}
                     : calling::caller{own.account(), user_text_of(own.user(), own.external().get()),
                                       names_feature(hello, "wait-reasons")};
    caller_.opened_at = node.now();
    polling_.emplace(client_, out_);
    return welcome(0);
  }
  info.user = client_.session().user();
  info.address = client_.peer();
  info.started_at = process_started_at_;
  is_waiting_ = true;
  serving_ = std::make_unique<serving>(client_, out_, tree_, std::move(info), silence_max_);
  serving_->start([this](workers::worker_id id) { welcome(id); });
}

void session::welcome(workers::worker_id id) {
  is_waiting_ = false;
  auto greeting = workers::welcome_item(client_.server().node.node_name(), id, silence_max_);
  greeting.head["features"].as_array().emplace_back(deadlines_feature);
  if (guard_) greeting.head["frameMax"] = greeting.head["bodyMax"] = live::holder_limits::message_size_max;
  // A request that is repeated under another account would be handled twice.
  if (!serving_) greeting.head["account"] = requests::scoped_digest(caller_.account, "welcome");
  if (serving_ && !serving_->is_direct() && !serving_->join_key().empty()) {
    greeting.head["features"].as_array().emplace_back("direct");
    greeting.head["joinKey"] = serving_->join_key();
  }
  if (is_debugging_) greeting.head["debug"] = true;
  add_expiry(greeting, "tokenExpiresIn");
  out_.add(greeting);
  out_.end_frame();
  if (client_.server().node.context().others == nullptr) return;
  serving_ ? watch_outage() : leave_in_outage();
}

// A watch would stay stale here. The check comes with the heartbeats, so that an idle watcher needs no other timer.
void session::leave_in_outage() {
  using outage_kind = node_context::outage_kind;
  const auto& node = client_.server().node.context();
  const auto outage = node.outage.load();
  if (outage == outage_kind::none) has_seen_healthy_node_ = true;
  if (outage != outage_kind::none && has_seen_healthy_node_ &&
      (!polling_->empty() || (outage == outage_kind::disk_hangs && !calling_)))
    out_.close(guard_ ? "this node is not available now" : outage_reason(node), /*may_retry=*/true);
}

// Every SDK tries its next URL when a connection ends. One that comes back has no better node, and stays for as long
// as this one is of any use to it.
void session::watch_outage() {
  using outage_kind = node_context::outage_kind;
  const auto outage = client_.server().node.context().outage.load();
  if (outage == outage_kind::none) {
    has_seen_healthy_node_ = true;
  } else if (serving_) {
    serving_->on_outage(has_seen_healthy_node_);
  } else {
    calling_->on_outage(has_seen_healthy_node_ && outage == outage_kind::disk_hangs);
  }
  client_.call_after(std::chrono::seconds{1}, [this] { watch_outage(); });
}

// --- tokens -------------------------------------------------------------------------------------------------------

void session::add_expiry(workers::item& to, std::string_view field) const {
  if (!client_.session().has_token()) return;
  if (const auto left = client_.session().time_left()) to.head[field] = left->count();
}

void session::take_tokens() {
  const auto is_token = [](const workers::item& one) { return workers::fields{one}.text_or("t") == "token"; };
  const auto first = std::ranges::find_if(items_, is_token);
  if (first == items_.end()) return;
  for (auto one = first; one != items_.end(); ++one) {
    if (is_token(*one)) renew_token(workers::fields{*one}.text("token"));
  }
  std::erase_if(items_, is_token);
}

void session::renew_token(std::string_view token) {
  if (!client_.session().has_token()) return refuse_token("this connection has not logged in with a token");
  if (is_checking_token_)
    return refuse_token("the previous token is still being checked: wait for its answer");
  if (token.size() > token_size_max)
    return refuse_token("the new token has " + std::to_string(token.size()) + " bytes, and the limit is " +
                        std::to_string(token_size_max));
  is_checking_token_ = true;
  client_.session().renew_token(std::string{token}, [this](const std::optional<gateway::open_refusal>& no) {
    is_checking_token_ = false;
    // The new permissions may have closed the connection.
    if (client_.is_closing()) return;
    if (no) return refuse_token(no->text);
    workers::item accepted{boost::json::object{{"t", "token"}}};
    add_expiry(accepted, "expiresIn");
    out_.send(accepted);
  });
}

void session::refuse_token(std::string_view why) {
  out_.send({boost::json::object{{"t", "token"}, {"error", json_of_text(why)}}});
}

// --- heartbeats ---------------------------------------------------------------------------------------------------

void session::arm_timer() {
  if (silence_max_.count() != 0)
    client_.set_timer(silence_max_ / ticks_per_silence + std::chrono::milliseconds{1});
}

// Ticks are counted instead of time, so a node that was frozen does not blame its workers.
void session::on_timer() {
  const bool has_received =
      std::exchange(received_at_tick_, client_.bytes_received()) != client_.bytes_received();
  const bool has_sent = std::exchange(sent_at_tick_, client_.bytes_sent()) != client_.bytes_sent();
  // While the node does not read, the client counts as alive if it takes its output.
  const bool is_excused = client_.is_reading_suspended() && (has_sent || !client_.is_write_blocked());
  silent_ticks_ = has_received || is_excused ? 0 : silent_ticks_ + 1;
  if (silent_ticks_ == ticks_per_silence)
    return out_.fail("the client was silent for " + std::to_string(silence_max_.count()) +
                         " ms (workers.silence_timeout): a handler may have blocked its process",
                     /*may_retry=*/true);
  if (polling_ && client_.server().node.context().others != nullptr) leave_in_outage();
  if (client_.is_closing()) return;
  if (++ticks_ % ticks_per_heartbeat == 0 && !client_.is_write_blocked()) out_.end_frame();
  arm_timer();
}

// --- other events -------------------------------------------------------------------------------------------------

void session::on_drained() {
  if (serving_) serving_->write_waiting();
  if (polling_) polling_->write_waiting();
}

void session::on_permissions_changed() {
  if (serving_) serving_->enforce_rights();
  if (guard_) guard_->check_token();
  if (polling_ && !client_.is_closing()) client_.handle().post([this] { polling_->enforce_rights(); });
}

void session::on_close_request(gateway::end_cause, const std::string& reason) {
  out_.close(guard_ ? "the node has closed the connection" : reason, /*may_retry=*/true);
}

void session::on_end(gateway::end_cause cause, const std::string& reason) {
  if (serving_) serving_->end(cause, reason);
}

void session::describe(client_report& report) const {
  report.frame_max = workers::frame_size_max;
  report.heartbeat =
      static_cast<std::uint16_t>(std::chrono::ceil<std::chrono::seconds>(silence_max_).count());
}

}  // namespace posthorn::worker_gateway
