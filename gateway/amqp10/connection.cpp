// Frames, the table of sessions, admission, and the end of the connection.
#include "gateway/amqp10/connection.hpp"

#include "base/readable_text.hpp"
#include "broker/queues/topology/broker_events.hpp"

#include <algorithm>

namespace posthorn::amqp10 {

namespace {

constexpr std::uint32_t supported_frame_size_max = std::uint32_t{1} << 20;
constexpr std::size_t error_description_size_max = 1024;
// A blocked connection is read until it has published this much with credit that it had before. This is half of what
// may be unconfirmed (queue_traffic.hpp), so that the acknowledgements behind those messages are still read.
constexpr std::size_t blocked_size_max = std::size_t{8} << 20;
// Incomplete messages need no share of the node's budget up to this size.
constexpr std::size_t unreserved_size_max = std::size_t{1} << 20;
constexpr std::size_t upload_count_max = 4;

std::optional<std::string_view> txn_id_in(const performative& body) noexcept {
  if (const auto* transfer = std::get_if<transfer_frame>(&body)) return transfer->state.txn_id;
  if (const auto* disposition = std::get_if<disposition_frame>(&body)) return disposition->state.txn_id;
  return std::nullopt;
}

}  // namespace

connection::connection(gateway::connection& transport, const settings& config)
    : transport_{transport},
      broker_{transport.session()},
      config_{config},
      receive_size_max_{config.frame_max == 0
                            ? supported_frame_size_max
                            : std::clamp(config.frame_max, min_max_frame_size, supported_frame_size_max)},
      channel_max_{static_cast<std::uint16_t>(config.session_max_per_connection - 1)},
      termini_{transport},
      transactions_{broker_} {}

// --- input --------------------------------------------------------------------------------------------------------

std::size_t connection::on_input(gateway::bytes input) {
  auto rest = chars_of(input);
  date_ = transport_.server().node.context().clock.date();
  follow_blocking();
  if (!parked_.empty() && !replay_parked()) return 0;
  while (awaited_count_ == 0) {
    const auto size = take_frame(rest);
    rest.remove_prefix(size);
    if (size == 0 || transport_.should_pause()) break;
  }
  if (awaited_count_ != 0) transport_.stall();
  return input.size() - rest.size();
}

std::size_t connection::missing_size(gateway::bytes partial) const noexcept {
  if (phase_ != phase::open || partial.size() < sizeof(std::uint32_t)) return 0;
  std::size_t size = 0;
  for (const auto part : partial.first(sizeof(std::uint32_t)))
    size = size << 8U | std::to_integer<std::size_t>(part);
  return size - std::min(size, partial.size());
}

std::size_t connection::take_frame(std::string_view input) {
  if (phase_ == phase::first_header || phase_ == phase::second_header) {
    if (input.size() < amqp_header.size()) return 0;
    on_header(input.substr(0, amqp_header.size()));
    return amqp_header.size();
  }
  const auto given = read_frame(input, receive_size_max_);
  if (!given) fail({condition::framing_error, given.error().text});
  if (!given || given->size == 0) return 0;
  const bool has_to_wait =
      is_committing(given->channel) ||
      (!parked_.empty() && (parked_.contains(given->channel) || overtakes_parked_work(*given)));
  const bool is_taken =
      has_to_wait ? on_frame_during_commit(*given, input.substr(0, given->size)) : on_frame(*given);
  return is_taken ? given->size : 0;
}

bool connection::is_committing(std::uint16_t channel) {
  if (!broker_.has_commits()) [[likely]]
    return false;
  const auto found = sessions_.find(channel);
  return found != sessions_.end() && found->second.channel().commit_count != 0;
}

bool connection::on_frame_during_commit(const frame& given, std::string_view encoded) {
  if (given.body.empty()) return true;
  const auto decoded = decode_performative(given.body);
  if (!decoded || std::holds_alternative<close_frame>(*decoded)) return on_frame(given);
  // The session joins the transaction now, so that a discharge on another session waits for this work.
  if (const auto id = txn_id_in(*decoded)) {
    const auto found = sessions_.find(given.channel);
    if (found == sessions_.end() || found->second.has_ended() ||
        transactions_.enlist(coordinator::number_of(*id), found->second) == nullptr) {
      transport_.stall();
      return false;
    }
  }
  return parked_.park(given.channel, encoded);
}

// A discharge waits only for frames that arrived before it, so two sessions never wait for each other.
bool connection::overtakes_parked_work(const frame& given) {
  const auto found = sessions_.find(given.channel);
  if (found == sessions_.end() || given.body.empty()) return false;
  const auto decoded = decode_performative(given.body);
  const auto* const transfer = decoded ? std::get_if<transfer_frame>(&*decoded) : nullptr;
  if (transfer == nullptr) return false;
  return std::ranges::any_of(
      transactions_.sessions_of(found->second.discharged_by(*transfer)),
      [&](const session* member) { return parked_.is_ahead(member->wire_channel(), given.channel); });
}

bool connection::replay_parked() {
  return parked_.replay([this](std::uint16_t channel, std::string_view encoded) {
    if (awaited_count_ != 0 || is_committing(channel)) return false;
    const auto given = read_frame(encoded, receive_size_max_).value();
    return !overtakes_parked_work(given) && on_frame(given);
  });
}

bool connection::on_frame(const frame& given) {
  if (given.body.empty()) return true;
  const auto reject = [this](std::string_view why, std::string text) {
    fail({why, std::move(text)});
    return true;
  };
  if (phase_ < phase::opening) {
    on_sasl(given);
    return true;
  }
  if (given.type != frame_type::amqp)
    return reject(condition::framing_error, "a SASL frame follows the login");
  const auto decoded = decode_performative(given.body);
  if (!decoded) return reject(condition::decode_error, decoded.error().text);
  const auto& body = *decoded;
  if (std::holds_alternative<open_frame>(body) != (phase_ == phase::opening))
    return reject(condition::illegal_state, "the first frame, and no other, must be open");

  if (const auto* opening = std::get_if<open_frame>(&body)) {
    on_open(*opening);
  } else if (const auto* closing = std::get_if<close_frame>(&body)) {
    if (broker_.has_commits()) {
      transport_.stall();
      return false;
    }
    on_close(*closing);
  } else if (const auto* begin = std::get_if<begin_frame>(&body)) {
    on_begin(given.channel, *begin);
  } else if (const auto found = sessions_.find(given.channel); found == sessions_.end()) {
    fail({condition::illegal_state, "channel " + std::to_string(given.channel) + " has no session"});
  } else if (const auto* ending = std::get_if<end_frame>(&body)) {
    on_session_end(given.channel, *ending);
  } else {
    return found->second.on_frame(body, given.body);
  }
  return true;
}

// --- sessions -----------------------------------------------------------------------------------------------------

void connection::on_begin(std::uint16_t channel, const begin_frame& begin) {
  if (channel > channel_max_)
    return fail({condition::framing_error, "channel " + std::to_string(channel) + " exceeds channel-max " +
                                               std::to_string(channel_max_) +
                                               ": see amqp.session_max_per_connection"});
  if (sessions_.contains(channel))
    return fail({condition::illegal_state, "channel " + std::to_string(channel) + " already has a session"});
  if (begin.remote_channel)
    return fail({condition::illegal_state, "begin has a remote-channel, but the node has begun no session"});
  auto& server = transport_.server();
  const auto* who = broker_.permissions().who();
  if (who == nullptr) return fail({condition::unauthorized_access, "the user was deleted"});
  if (const auto full = server.counts.open_channel(*who, broker_.account()))
    return fail({condition::resource_limit_exceeded, full->text});
  server.channels.fetch_add(1, std::memory_order_relaxed);
  server.node.context().figures.add(node_event::channel_opened);
  sessions_.try_emplace(channel, *this, channel, begin, config_.link_max_per_session).first->second.begin();
  announce_session("channel.created", channel);
}

void connection::on_session_end(std::uint16_t channel, const end_frame& given) {
  const auto finish = [this, channel] {
    sessions_.at(channel).end(std::nullopt);
    sessions_.erase(channel);
    count_ended(channel);
  };
  if (given.error) return finish();
  release_prefetched({&sessions_.at(channel)}, finish);
}

// Closing a channel counts its deliveries as failed, including those that are still on their way from the queue. They
// precede the reply to a cancellation. The wait is limited, because a queue may be unavailable.
void connection::release_prefetched(const std::vector<session*>& closing, const std::function<void()>& then) {
  constexpr std::chrono::seconds wait_max{2};
  struct progress {
    std::size_t open_count = 0;
    std::function<void()> resume;
  };
  const auto state = std::make_shared<progress>();
  const auto finish = [this, state] {
    if (state->resume && !transport_.is_closing()) std::exchange(state->resume, nullptr)();
  };
  const auto on_cancelled = [state, finish] {
    if (--state->open_count == 0) finish();
  };
  for (auto* const one : closing) state->open_count += one->release_prefetched(on_cancelled);
  if (state->open_count == 0) return then();
  state->resume = awaited(then);
  transport_.call_after(wait_max, finish);
}

void connection::count_ended(std::uint16_t channel) {
  auto& server = transport_.server();
  server.channels.fetch_sub(1, std::memory_order_relaxed);
  server.counts.close_channels(broker_.account(), 1);
  server.node.context().figures.add(node_event::channel_closed);
  announce_session("channel.closed", channel);
}

void connection::announce_session(std::string_view event, std::uint16_t channel) const {
  announce(transport_.server().node.context(), event, [&] {
    field_table about;
    about.add("name", field_value::of_string(transport_.peer() + " (" + std::to_string(channel + 1) + ')'));
    about.add("connection", field_value::of_string(transport_.peer()));
    about.add("number", field_value::of_int(channel + 1));
    about.add("user", field_value::of_string(broker_.user()));
    about.add("vhost", field_value::of_string(broker_.vhost()->name()));
    return about;
  });
}

void connection::on_delivery(gateway::session_channel& channel, const gateway::channel_holder& consumer,
                             const delivery& what, std::uint64_t tag) {
  session::of(channel).on_delivery(consumer, what, tag);
}

void connection::on_settled(gateway::session_channel& channel, std::uint64_t last,
                            std::span<const std::uint64_t> rejected) {
  session::of(channel).on_settled(last, rejected);
}

void connection::on_consumer_ended(gateway::session_channel& channel, const gateway::channel_holder& consumer,
                                   gateway::consumer_end why) {
  session::of(channel).on_consumer_ended(consumer.id, why);
}

void connection::on_credit_report(gateway::session_channel& channel, const gateway::channel_holder& consumer,
                                  std::uint64_t available, bool) {
  session::of(channel).on_credit_report(consumer.id, available);
}

void connection::on_consumer_active(gateway::session_channel& channel,
                                    const gateway::channel_holder& consumer, bool is_active) {
  session::of(channel).on_consumer_active(consumer.id, is_active);
}

void connection::describe(client_report& report) const {
  report.heartbeat =
      static_cast<std::uint16_t>(std::min<std::int64_t>(config_.heartbeat.count(), UINT16_MAX));
  report.frame_max = receive_size_max_;
  report.channel_max = channel_max_;
  for (const auto& numbered : sessions_) report.sessions.push_back(numbered.second.report());
  for (auto& channel : report.channels) transactions_.describe(channel);
}

// --- admission [amqp10 7] [amqp10 8] ------------------------------------------------------------------------------

void connection::after_callbacks() { follow_blocking(); }

void connection::follow_blocking() {
  if (phase_ != phase::open || broker_.is_blocked() == is_blocked_) return;
  is_blocked_ = !is_blocked_;
  blocked_size_ = 0;
  if (!is_blocked_) return;
  for (auto& numbered : sessions_) numbered.second.revoke_credit();
}

void connection::on_grantable() {
  for (auto& numbered : sessions_) numbered.second.renew_credit();
}

bool connection::admit(std::size_t size) {
  if (!(blocked_size_ < blocked_size_max ? broker_.admit_granted() : broker_.admit())) return false;
  if (is_blocked_) blocked_size_ += size + publish_budget::message_cost + publish_budget::place_cost;
  return true;
}

// A transfer does not announce its size, so the largest is reserved. Only a connection without a share waits for one,
// which rules out a deadlock.
bool connection::admit_partial(std::size_t size) {
  if (!uploads_.empty() || partial_size_ + size <= unreserved_size_max) return true;
  auto share = broker_.admit_upload(transport_.server().settings.message_size_max);
  if (!share) return false;
  uploads_.push_back(std::move(*share));
  return true;
}

bool connection::add_partial(std::size_t size) {
  const auto& server = transport_.server();
  const auto share_size = server.settings.message_size_max;
  if (partial_size_ + size > unreserved_size_max + uploads_.size() * share_size) {
    if (uploads_.size() == upload_count_max) return false;
    uploads_.emplace_back(server.node.context().uploads, share_size);
  }
  partial_size_ += size;
  return true;
}

void connection::remove_partial(std::size_t size) {
  expects(size <= partial_size_, "only counted bytes are removed");
  partial_size_ -= size;
  if (partial_size_ <= unreserved_size_max) uploads_.clear();
}

// --- the end ------------------------------------------------------------------------------------------------------

void connection::on_timer() {
  const auto due =
      idle_.on_tick(transport_.bytes_sent(), transport_.bytes_received(), transport_.is_reading_suspended());
  if (due == idle_monitor::action::close)
    return fail({condition::resource_limit_exceeded,
                 "idle timeout: no frame arrived for " + std::to_string(config_.heartbeat.count()) + " s"});
  if (due == idle_monitor::action::send_empty_frame && !transport_.is_write_blocked()) {
    transport_.out() += heartbeat_frame;
    end_frame_message();
  }
  transport_.set_timer(idle_.tick());
}

void connection::on_close(const close_frame& given) {
  if (const auto& why = given.error)
    transport_.log(node_context::severity::info,
                   "connection " + transport_.peer() + " was closed by its client with " +
                       one_line(quoted_excerpt(why->condition) + ": " + quoted_excerpt(why->description)));
  if (given.error) return answer_close();
  std::vector<session*> all;
  all.reserve(sessions_.size());
  for (auto& numbered : sessions_) all.push_back(&numbered.second);
  release_prefetched(all, [this] { answer_close(); });
}

void connection::answer_close() {
  const auto finish = [this] {
    send(0, close_frame{});
    transport_.close("the client closed it");
  };
  if (!broker_.has_exclusive_queues()) return finish();
  // The exclusive queues are gone before the reply [amqp 6]. Their links end first, and so report no error.
  for (auto& numbered : sessions_) numbered.second.release("it closed its connection");
  broker_.delete_exclusive_queues(broker_.expect_reply(awaited([finish](reply&) { finish(); })));
}

error_info connection::fitted(terminus_error& why) const {
  const auto text = utf8_text(why.description);
  why.description =
      cut_between_characters(text, std::min<std::size_t>(error_description_size_max, send_size_max_ / 4));
  return {why.condition, why.description};
}

void connection::drop_oversized(std::size_t start) {
  const auto size = transport_.out().size() - start;
  transport_.out().resize(start);
  fail({condition::frame_size_too_small, "a frame of " + std::to_string(size) +
                                             " bytes exceeds max-frame-size " +
                                             std::to_string(send_size_max_)});
}

void connection::send_close(terminus_error why) {
  if (phase_ == phase::sasl_init || phase_ == phase::sasl_response) send(0, sasl_outcome{sasl_code::sys});
  if (phase_ == phase::opening) send_open(/*is_refusal=*/true);
  if (phase_ >= phase::opening) send(0, close_frame{fitted(why)});
}

void connection::fail(terminus_error why) {
  const auto reason = std::string{why.condition} + ": " + one_line(why.description);
  send_close(std::move(why));
  transport_.close_for_error(reason);
}

void connection::on_close_request(gateway::end_cause cause, const std::string& reason) {
  std::string_view why = condition::connection_forced;
  if (cause == gateway::end_cause::failure) why = condition::internal_error;
  if (cause == gateway::end_cause::expired) why = condition::unauthorized_access;
  send_close({why, reason});
  transport_.close(reason);
}

void connection::on_end(gateway::end_cause, const std::string&) {
  uploads_.clear();
  for (const auto& numbered : sessions_) count_ended(numbered.first);
}

}  // namespace posthorn::amqp10
