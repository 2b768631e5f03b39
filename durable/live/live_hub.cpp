#include "durable/live/live_hub.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "durable/actor_registry.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/live/change_notices.hpp"
#include "durable/outputs/output_log.hpp"
#include "durable/requests/call_envelope.hpp"
#include "durable/requests/call_table.hpp"
#include "durable/requests/request_port.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/turn.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <unordered_map>

namespace posthorn::live {

namespace {

using control::call_failure, control::failure_kind;
using answer_ptr = std::shared_ptr<const poll_answer>;

// Times are milliseconds of the node's clock.
constexpr std::int64_t no_time = INT64_MAX;
// A group sends at most one query in this time.
constexpr std::int64_t query_interval = 50;
constexpr std::int64_t stale_after = 2000, first_resend_after = 1000, resend_after_max = 8000;
// A client may ask for a run before its start has arrived.
constexpr std::int64_t missing_grace = 5000;
// A group without polls stays for the next ones of its clients.
constexpr std::int64_t linger_time = 5000;
// After a failover, all groups have to ask again. At most so many queries start in one `query_interval`.
constexpr std::size_t queries_per_interval = 1000;
constexpr std::size_t polls_max = 1'000'000;
// The digests of two answers that have no result.
constexpr std::string_view stale_digest = "stale", error_digest = "error";

answer_ptr failed_poll(failure_kind kind, const std::string& why) {
  return std::make_shared<const poll_answer>(poll_answer{call_failure{kind, why}});
}

field_table headers_in(const envelope& message) {
  const auto bytes = headers_of(message.properties());
  auto headers = bytes.empty() ? result<field_table>{field_table{}} : decode_table(bytes);
  return headers ? std::move(*headers) : field_table{};
}

// The digest of a run's progress begins with the time of its start and a dash. Any other has no dash.
std::string run_prefix_of(const field_table& headers) {
  const auto* const started = headers.find(requests::started_header);
  return started == nullptr ? std::string{} : std::to_string(as_integer(*started).value_or(0)) + '-';
}

bool is_other_run(std::string_view digest, std::string_view cursor) {
  const auto run = digest.substr(0, digest.find('-') + 1);
  return !cursor.substr(cursor.find('.') + 1).starts_with(run);
}

const answer_ptr& replaced_run() {
  static const auto answer =
      failed_poll(failure_kind::not_found, "the run has ended, and a new run has taken its id");
  return answer;
}

struct watched_actor;

struct waiter {
  poll_listener then;
  std::string user, digest{};  // The digest is that of the answer which the client has.
  // It may have seen a newer result elsewhere, so it takes only the queries with a higher number.
  std::uint64_t joined_after = 0;
};

struct poll_group {
  watched_actor& of;
  poll asked;  // Its user is empty unless the query reads it.
  std::string key{}, id{};
  std::map<std::uint64_t, waiter> waiters{};
  answer_ptr last{};        // the last result of a watch, or the failure that waits for `missing_grace`
  std::uint64_t query = 0;  // the number of the open one, or 0
  envelope_ptr query_message{};
  bool is_outdated = true;  // A query has to start.
  std::int64_t next_query_at = 0, resend_at = no_time, resend_after = 0, stale_at = no_time,
               missing_at = no_time, ends_at = no_time, due_at = no_time;
  bool is_stale = false;
};

struct watched_actor {
  std::string name;
  journal_key journal{};
  const actor_kind* kind = nullptr;  // It is only compared.
  bool is_followed = false;
  std::map<std::string, poll_group, std::less<>> groups{};
  name_set personal_queries{};
};

class node_live_hub final : public live_hub {
public:
  explicit node_live_hub(node_context& node) : node_{node} {}

  open_poll start(poll asked, poll_listener then) override {
    const auto id = post_poll(std::move(asked), std::move(then));
    return {this, [this, id, jobs = jobs_](const void*) { jobs->post([this, id] { leave(id); }); }};
  }
  void peek(poll asked, poll_listener then) override {
    expects(asked.what == poll::verb::peek, "only a peek ends by itself");
    post_poll(std::move(asked), std::move(then));
  }

  change_filter& changes() noexcept override { return source_; }
  void serve() override {
    if (node_.calls == nullptr) return;
    node_.calls->serve(call_service::watches, jobs_->wrap([this](journal_key to, const call_payload& request,
                                                                 const leader_calls::responder& respond) {
      source_.on_call(to, request, respond);
    }));
  }
  void stop() override {
    jobs_->stop();
    if (port_) port_->stop();
  }
  void on_lead_ended(group_id group) override {
    jobs_->post([this, group] { source_.on_lead_ended(group); });
  }
  void on_catalog_changed() override {
    // The caller may hold locks of the catalog.
    if (actor_count_ != 0) jobs_->post([this] { review_actors(); }, /*is_slow=*/true);
  }
  void add_metrics(metrics_text& out) const override {
    out.gauge("posthorn_watches", "Watches and reads of outputs that wait for news.", poll_count_);
    out.gauge("posthorn_watched_actors", "Actors that clients of this node watch or read.", actor_count_);
    out.begin("posthorn_watch_queries_total", "counter",
              "Queries that this node has sent for watches and reads.");
    out.add(query_count_);
  }

private:
  std::uint64_t post_poll(poll asked, poll_listener then) {
    const auto id = ++last_poll_;
    if (const auto no = check(asked)) {
      then(no);
    } else {
      jobs_->post([this, id, asked = std::move(asked), then = std::move(then)] { join(id, asked, then); });
    }
    return id;
  }

  // Returns null if the poll may start.
  [[nodiscard]] answer_ptr check(const poll& asked) const {
    if (node_.calls == nullptr)
      return failed_poll(failure_kind::unavailable, "this node is not ready for watches");
    if (asked.input.size() > poll::input_size_max)
      return failed_poll(failure_kind::invalid,
                         "the input of a watch may have " + std::to_string(poll::input_size_max) + " bytes");
    if (asked.after.size() > outputs::cursor_size_max)
      return failed_poll(failure_kind::invalid, "the cursor is too long");
    if (asked.name.empty() || asked.name.size() > envelope::name_size_max ||
        asked.name.starts_with("posthorn."))
      return failed_poll(failure_kind::invalid,
                         in_quotes(shortened(asked.name)) + " cannot be the name of a query or an output");
    if (poll_count_ >= polls_max)
      return failed_poll(failure_kind::unavailable, "this node has too many watches");
    const auto& actor = asked.actor;
    if (actor.size() > envelope::name_size_max || is_internal_actor(actor) || is_name_of_client(actor) ||
        is_name_of_router(actor) || !node_.actors->knows(actor))
      return failed_poll(failure_kind::not_found,
                         "there is no actor " + in_quotes(shortened(actor)) + ": its kind is unknown");
    // The program of another node may have the kind.
    const auto kind = node_.actors->find_kind(kind_in_name(actor));
    const bool is_watch = asked.what == poll::verb::watch;
    if (!kind || (is_watch ? kind->is_query(asked.name) : kind->outputs.contains(asked.name))) return nullptr;
    return failed_poll(failure_kind::not_found, "the kind " + in_quotes(kind->name) +
                                                    (is_watch ? " has no query " : " has no output ") +
                                                    in_quotes(asked.name));
  }

  // --- polls ---

  watched_actor& actor_for(const std::string& name) {
    const auto [found, is_new] = actors_.try_emplace(name, watched_actor{name});
    auto& out = found->second;
    if (!is_new) return out;
    actor_count_ = actors_.size();
    out.kind = node_.actors->find_kind(kind_in_name(name)).get();
    out.journal = sink_.journal_of(name);
    sink_.follow(out.journal, name);
    return out;
  }

  poll_group& group_for(std::uint64_t id, poll asked) {
    auto& actor = actor_for(asked.actor);
    const bool is_watch = asked.what == poll::verb::watch;
    if (!actor.personal_queries.contains(asked.name) || !is_watch) asked.user.clear();
    if (is_watch) asked.after.clear();
    auto key = asked.what == poll::verb::peek ? std::to_string(id)
                                              : (is_watch ? "w" : "r") + asked.name + '\0' + asked.user +
                                                    '\0' + (is_watch ? asked.input : asked.after);
    auto& out = actor.groups.try_emplace(key, poll_group{actor, std::move(asked), key}).first->second;
    if (out.id.empty() && is_watch) out.id = type_text(random_id(node_)).substr(2);
    return out;
  }

  void join(std::uint64_t id, const poll& asked, const poll_listener& then) {
    auto& group = group_for(id, asked);
    waiter next{then, asked.user};
    if (asked.what == poll::verb::watch) {
      const auto dot = asked.after.find('.');
      if (dot != std::string::npos) next.digest = asked.after.substr(dot + 1);
      const bool is_known = asked.after.substr(0, dot) == group.id && next.digest != stale_digest;
      if (!is_known) next.joined_after = last_query_;
      if (!is_known) group.is_outdated = true;
      const bool is_current = !group.is_outdated && group.query == 0 && group.last && !group.last->failure;
      if (is_current && group.last->cursor != asked.after)
        return then(is_other_run(next.digest, group.last->cursor) ? replaced_run() : group.last);
    }
    add_waiter(group, id, std::move(next));
    if (group.is_stale) send_stale(group);
    review(group);
  }

  void add_waiter(poll_group& group, std::uint64_t id, waiter next) {
    group.waiters.emplace(id, std::move(next));
    groups_of_polls_[id] = &group;
    poll_count_ = groups_of_polls_.size();
  }

  void leave(std::uint64_t id) {
    const auto found = groups_of_polls_.extract(id);
    if (!found) return;
    poll_count_ = groups_of_polls_.size();
    found.mapped()->waiters.erase(id);
    review(*found.mapped());
  }

  void answer_waiters(poll_group& group, const answer_ptr& with, const std::function<bool(waiter&)>& takes) {
    for (auto one = group.waiters.begin(); one != group.waiters.end();) {
      const auto here = one++;
      if (!takes(here->second)) continue;
      groups_of_polls_.erase(here->first);
      group.waiters.extract(here).mapped().then(with);
    }
    poll_count_ = groups_of_polls_.size();
  }

  void send_stale(poll_group& group) {
    group.is_stale = true;
    if (group.asked.what == poll::verb::read) return;
    const auto answer =
        group.asked.what == poll::verb::peek
            ? failed_poll(failure_kind::unavailable, in_quotes(group.of.name) + " cannot be reached now")
            : std::make_shared<const poll_answer>(
                  poll_answer{.cursor = group.id + '.' + std::string{stale_digest}, .is_stale = true});
    answer_waiters(group, answer, [](const waiter& one) { return one.digest != stale_digest; });
  }

  // --- queries ---

  // Does what is due, and plans the rest. It never removes the group.
  void review(poll_group& group) {
    const auto now = node_.now();
    const bool has_polls = !group.waiters.empty();
    // The next poll gets its own grace.
    if (!has_polls && std::exchange(group.missing_at, no_time) != no_time) group.is_outdated = true;
    const bool needs_query = has_polls && group.is_outdated && group.query == 0 && group.of.is_followed;
    if (needs_query && group.next_query_at <= now) start_query(group, now);
    const bool is_unsure = has_polls && (group.query != 0 || group.is_outdated);
    if (!is_unsure || group.is_stale) {
      group.stale_at = no_time;
    } else if (group.stale_at == no_time) {
      group.stale_at = now + stale_after;
    }
    group.ends_at = has_polls ? no_time : std::min(group.ends_at, now + linger_time);
    const auto due = std::min({needs_query && group.query == 0 ? group.next_query_at : no_time,
                               has_polls && group.query != 0 ? group.resend_at : no_time, group.stale_at,
                               has_polls ? group.missing_at : no_time, group.ends_at});
    if (due == group.due_at) return;
    due_.erase({std::exchange(group.due_at, due), &group});
    if (due != no_time) due_.emplace(due, &group);
    arm_timer(now);
  }

  void start_query(poll_group& group, std::int64_t now) {
    if (now >= interval_ends_at_) {
      interval_ends_at_ = now + query_interval;
      interval_count_ = 0;
    }
    if (++interval_count_ > queries_per_interval) {
      group.next_query_at =
          interval_ends_at_ +
          static_cast<std::int64_t>(interval_count_ / queries_per_interval - 1) * query_interval;
      return;
    }
    if (!port_)
      port_ = std::make_unique<request_port>(
          node_, random_id(node_), reply_thread::mailbox,
          request_port::listener{jobs_->wrap([this](const envelope_ptr& reply) { on_reply(reply); })});
    group.is_outdated = false;
    group.query = ++last_query_;
    group.next_query_at = now + query_interval;
    group.resend_after = first_resend_after / 2;
    group.query_message = query_of(group);
    groups_of_queries_[group.query] = &group;
    send_query(group, now);
  }

  [[nodiscard]] envelope_ptr query_of(const poll_group& group) const {
    const auto& asked = group.asked;
    const bool is_watch = asked.what == poll::verb::watch;
    const auto correlation = std::string{requests::watch_prefix} + std::to_string(group.query);
    const auto body = is_watch ? asked.input
                               : json_text(boost::json::object{{"output", json_of_text(asked.name)},
                                                               {"after", json_of_text(asked.after)}});
    // A result that does not depend on the user is the same for any of them.
    return make_call_envelope({.to = asked.actor,
                               .type = is_watch ? std::string_view{asked.name} : requests::output_type,
                               .reply_to = port_->address(),
                               .correlation = correlation,
                               .user_text = group.waiters.begin()->second.user,
                               .is_persistent = false},
                              std::as_bytes(std::span{body}));
  }

  void send_query(poll_group& group, std::int64_t now) {
    group.resend_after = std::min(2 * group.resend_after, resend_after_max);
    group.resend_at = now + group.resend_after;
    ++query_count_;
    port_->send(group.query_message);
  }

  void end_query(poll_group& group) {
    groups_of_queries_.erase(std::exchange(group.query, 0));
    group.query_message = nullptr;
  }

  void on_reply(const envelope_ptr& reply) {
    const auto answer = requests::call::of(reply->properties());
    const auto type = answer.type;
    const auto number = call_id_in(
        answer.correlation.substr(std::min(answer.correlation.size(), requests::watch_prefix.size())));
    const auto found = groups_of_queries_.find(number);
    // No worker has answered. The query is sent again.
    if (found == groups_of_queries_.end() || type == requests::unknown_type) return;
    auto& group = *found->second;
    end_query(group);
    group.is_stale = false;
    group.stale_at = no_time;
    if (answer.is_not_found) {
      on_missing(group, *reply);
    } else {
      group.missing_at = no_time;
      group.asked.what == poll::verb::watch ? on_result(group, number, reply, type)
                                            : on_events(group, reply, type);
    }
    review(group);
  }

  void on_missing(poll_group& group, const envelope& reply) {
    const bool was_there = group.last && !group.last->failure;
    group.last = failed_poll(failure_kind::not_found, error_in(reply));
    const bool waits = !was_there && group.asked.what != poll::verb::peek;
    group.missing_at = std::min(group.missing_at, node_.now() + (waits ? missing_grace : 0));
  }

  void on_events(poll_group& group, const envelope_ptr& reply, std::string_view type) {
    const bool has_events = type == requests::result_type;
    if (type == requests::pending_type && group.asked.what == poll::verb::read) return;
    answer_waiters(group,
                   type == error_reply_type ? failed_poll(failure_kind::invalid, error_in(*reply))
                                            : std::make_shared<const poll_answer>(
                                                  poll_answer{.reply = has_events ? reply : nullptr}),
                   [](const waiter&) { return true; });
    // The next poll has another cursor. Only the actor is worth keeping.
    group.is_outdated = true;
    for (auto one = group.of.groups.begin(); one != group.of.groups.end();) {
      auto& other = (one++)->second;
      if (&other != &group && other.waiters.empty() && other.asked.what != poll::verb::watch) remove(other);
    }
  }

  void on_result(poll_group& group, std::uint64_t number, const envelope_ptr& reply, std::string_view type) {
    const auto headers = headers_in(*reply);
    if (!group.of.personal_queries.contains(group.asked.name) &&
        headers.find(requests::personal_header) != nullptr)
      return split_by_users(group.of, group.asked.name);
    const auto body = reply->body();
    const bool has_ended = headers.find(requests::ended_header) != nullptr,
               is_error = type == error_reply_type;
    const auto digest =
        is_error ? std::string{error_digest}
                 : run_prefix_of(headers) +
                       type_text(lasting_hash({reinterpret_cast<const char*>(body.data()), body.size()}) ^
                                 lasting_hash(type))
                           .substr(2) +
                       (has_ended ? "e" : "");
    group.last = std::make_shared<const poll_answer>(
        poll_answer{.reply = reply, .cursor = group.id + '.' + digest, .has_ended = has_ended});
    answer_waiters(group, replaced_run(), [&](const waiter& one) {
      return one.joined_after < number && !is_error && is_other_run(one.digest, group.last->cursor);
    });
    answer_waiters(group, group.last, [&](const waiter& one) {
      return one.joined_after < number && (is_error || one.digest != digest);
    });
  }

  // The query has read its user. From now on, only the watches of one user share a group.
  void split_by_users(watched_actor& actor, const std::string& query) {
    actor.personal_queries.insert(query);
    std::vector<poll_group*> shared;
    for (auto& [key, group] : actor.groups) {
      if (group.asked.what == poll::verb::watch && group.asked.name == query) shared.push_back(&group);
    }
    for (auto* const group : shared) {
      end_query(*group);
      group->last = nullptr;
      group->is_outdated = true;
      for (auto& [id, one] : std::exchange(group->waiters, {})) {
        auto asked = group->asked;
        asked.user = one.user;
        one.joined_after = last_query_;
        auto& own = group_for(id, std::move(asked));
        add_waiter(own, id, std::move(one));
        review(own);
      }
      review(*group);
    }
  }

  // --- changes ---

  void outdate(const std::string& name, std::optional<bool> is_followed) {
    const auto found = actors_.find(name);
    if (found == actors_.end()) return;
    auto& actor = found->second;
    actor.is_followed = is_followed.value_or(actor.is_followed);
    for (auto& [key, group] : actor.groups) {
      // The open query may be with a leader that is gone.
      if (is_followed) end_query(group);
      group.is_outdated = true;
      review(group);
    }
  }

  void review_actors() {
    for (auto& [name, actor] : actors_) {
      const auto* const kind = node_.actors->find_kind(kind_in_name(name)).get();
      if (const auto journal = sink_.journal_of(name); journal != actor.journal) {
        sink_.unfollow(std::exchange(actor.journal, journal), name);
        sink_.follow(journal, name);
        outdate(name, false);
      }
      if (std::exchange(actor.kind, kind) != kind) outdate(name, actor.is_followed);
      if (node_.actors->knows(name)) continue;
      for (auto& [key, group] : actor.groups) {
        answer_waiters(
            group, failed_poll(failure_kind::not_found, "the kind of " + in_quotes(name) + " was deleted"),
            [](const waiter&) { return true; });
        review(group);
      }
    }
  }

  // --- timers ---

  void arm_timer(std::int64_t now) {
    if (due_.empty() || armed_for_ <= due_.begin()->first) return;
    armed_for_ = due_.begin()->first;
    jobs_->post_after(std::chrono::milliseconds{std::max<std::int64_t>(armed_for_ - now, 0)},
                      [this, due = armed_for_] {
                        if (due == armed_for_) on_timer();
                      });
  }

  void on_timer() {
    constexpr std::size_t at_once_max = 2000;
    const auto now = node_.now();
    // No `review` sets a timer meanwhile.
    armed_for_ = INT64_MIN;
    for (std::size_t count = 0; count < at_once_max && !due_.empty() && due_.begin()->first <= now; ++count) {
      auto& group = *due_.extract(due_.begin()).value().second;
      group.due_at = no_time;
      on_due(group, now);
    }
    armed_for_ = no_time;
    arm_timer(now - 1);
  }

  void on_due(poll_group& group, std::int64_t now) {
    if (group.ends_at <= now) return remove(group);
    if (group.missing_at <= now) {
      answer_waiters(group, std::exchange(group.last, nullptr), [](const waiter&) { return true; });
      group.missing_at = no_time;
      group.is_outdated = true;
    }
    if (group.stale_at <= now) send_stale(group);
    if (group.query != 0 && group.resend_at <= now) send_query(group, now);
    review(group);
  }

  void remove(poll_group& group) {
    auto& actor = group.of;
    end_query(group);
    due_.erase({group.due_at, &group});
    actor.groups.erase(actor.groups.find(group.key));
    if (!actor.groups.empty()) return;
    sink_.unfollow(actor.journal, actor.name);
    actors_.erase(actors_.find(actor.name));
    actor_count_ = actors_.size();
  }

  node_context& node_;
  const std::shared_ptr<executor> jobs_ = std::make_shared<executor>(node_);
  std::atomic<std::uint64_t> last_poll_{0}, poll_count_{0}, actor_count_{0}, query_count_{0};

  // Only jobs use the rest.
  notice_source source_{node_, jobs_};
  notice_sink sink_{node_,
                    jobs_,
                    {[this](const std::string& actor) { outdate(actor, true); },
                     [this](const std::string& actor) { outdate(actor, std::nullopt); },
                     [this](const std::string& actor) { outdate(actor, false); }}};
  std::unique_ptr<request_port> port_;
  std::map<std::string, watched_actor, std::less<>> actors_;
  std::unordered_map<std::uint64_t, poll_group*> groups_of_polls_, groups_of_queries_;
  std::set<std::pair<std::int64_t, poll_group*>> due_;
  std::uint64_t last_query_ = 0;
  std::int64_t armed_for_ = no_time, interval_ends_at_ = 0;
  std::size_t interval_count_ = 0;
};

}  // namespace

std::shared_ptr<live_hub> make_live_hub(node_context& node) { return std::make_shared<node_live_hub>(node); }

}  // namespace posthorn::live
