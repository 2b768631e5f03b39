#include "management/local/node_durable.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"
#include "base/type_trailer.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/publishing/hidden_failures.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "durable/actor_registry.hpp"
#include "durable/controls/core/control_hub.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/schema_fields.hpp"
#include "durable/kinds/forgetting.hpp"
#include "durable/kinds/retried_read.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/live/live_hub.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/state/history.hpp"
#include "durable/turns/failed_attempts.hpp"
#include "durable/turns/typed_kind.hpp"
#include "durable/wait_reasons.hpp"
#include "durable/workers/dispatcher/service_commands.hpp"
#include "durable/workflows/run_history.hpp"
#include "mailbox/message/properties.hpp"
#include "management/local/node_status.hpp"
#include "management/views/field_check.hpp"
#include "management/views/json_schema.hpp"

#include <algorithm>
#include <exception>
#include <map>
#include <set>
#include <span>
#include <utility>

namespace posthorn {
namespace {

// One list reads so many bytes of states to tell their sizes; a state or a message beyond the second limit is not printed.
constexpr std::size_t states_read_max = std::size_t{32} << 20, printed_size_max = std::size_t{1} << 20;

std::string_view kind_in(std::string_view actor) { return actor.substr(0, actor.find('/')); }

// Returns null for an internal kind, because no user may send it a message.
std::shared_ptr<const actor_kind> addressable_kind(const node_context& node, std::string_view name) {
  return is_internal_actor(name) ? nullptr : node.actors->find_kind(name);
}

// Returns null for a kind in C++, and for a query that the node answers itself.
const message_manifest* manifest_of_message(const actor_kind& kind, std::string_view type) {
  if (!kind.reads_only_json()) return nullptr;
  const auto& manifest = kind.served->manifest;
  for (const auto* const group :
       {&manifest.messages, &manifest.queries, &manifest.signals, &manifest.updates}) {
    if (const auto found = group->find(type); found != group->end()) return &found->second;
  }
  return nullptr;
}

std::uint64_t waiting_in(const queue_port& port) { return port.ready + port.held + port.delayed; }

std::int64_t last_turn_of(const node_context& node, const queue_port& port) {
  const std::int64_t at = port.turns.last_at;
  return at == 0 ? 0 : node.clock.date_of(at);
}

http::durable_summary durable_summary_of(const node_context& node, std::string name) {
  const auto port = node.actors->find_awake(name);
  if (port)
    return {std::move(name), true, waiting_in(*port), port->turns.failures, last_turn_of(node, *port)};
  const auto asleep = node.actors->find_sleeper(name);
  if (!asleep) return {.name = std::move(name)};
  return {std::move(name), false, asleep->message_count, asleep->failure_count,
          asleep->last_turn_at == 0 ? 0 : node.clock.date_of(asleep->last_turn_at)};
}

std::optional<http::run_summary> run_summary_of(const node_context& node, std::string_view name,
                                                const actor_state& stored) {
  constexpr std::size_t failure_size_max = 300;
  const auto kind = node.actors->find_kind(kind_in(name));
  if (!kind || !kind->is_workflow || stored.type != kind->state_type) return std::nullopt;
  const auto run = workflows::record_in(stored.state);
  if (run.state == workflows::run_state::none) return std::nullopt;
  const bool has_stopped = node.problems.has(problem_kind::workflow_stopped, stored.path);
  return http::run_summary{has_stopped                   ? "stopped"
                           : run.has_failed_compensation ? "compensation_failed"
                                                         : std::string{workflows::to_string(run.state)},
                           std::string{cut_between_characters(without_stack(run.failure), failure_size_max)},
                           run.started_at,
                           run.ended_at,
                           run.step_count,
                           run.retries};
}

// Returns the sleepers that may have the most messages or failures. With a prefix of ids, it looks at a limited number.
std::vector<sleeper> foremost_sleepers(const node_context& node, const http::durable_range& which) {
  using figure = http::durable_range::figure;
  constexpr std::size_t examined_max = 2000;
  std::vector<sleeper> out;
  node.actors->scheduler().change([&](actor_scheduler& core) {
    for (const auto& load : core.loads()) {
      if (load.asleep.actors == 0 ||
          !(load.kind + '/').starts_with(which.prefix.substr(0, load.kind.size() + 1)))
        continue;
      std::size_t examined = 0, found = 0;
      const auto visit = [&](const sleeper& one) {
        if (one.name.starts_with(which.prefix)) {
          out.push_back(one);
          ++found;
        }
        return ++examined < examined_max && found < which.count_max;
      };
      if (which.first == figure::waiting) core.sleepers().each_by_depth(load.kind, visit);
      if (which.first == figure::failures)
        core.sleepers().each_waiting(load.kind, wait_cause::delayed, visit);
    }
  });
  return out;
}

// Only actors that are awake or have messages have these figures.
std::vector<std::string> foremost_actors(const node_context& node, const http::durable_range& which) {
  using figure = http::durable_range::figure;
  if (which.first == figure::none || !which.index.empty()) return {};
  std::multimap<std::uint64_t, std::string> most;
  const auto offer = [&which, &most](const std::string& name, std::uint64_t value) {
    const auto least = most.size() < which.count_max ? 0 : most.begin()->first;
    if (value <= least || !name.starts_with(which.prefix) || !is_listed_actor(name, which.prefix)) return;
    most.emplace(value, name);
    if (most.size() > which.count_max) most.erase(most.begin());
  };
  std::set<std::string> asleep;
  for (auto& one : foremost_sleepers(node, which)) {
    offer(one.name, which.first == figure::waiting ? one.message_count : one.failure_count);
    asleep.insert(std::move(one.name));
  }
  node.actors->each_awake([&](const std::string& name, const queue_port& port) {
    if (!port.durable || asleep.contains(name)) return;
    offer(name, which.first == figure::waiting    ? waiting_in(port)
                : which.first == figure::failures ? port.turns.failures.load()
                                                  : static_cast<std::uint64_t>(port.turns.last_at));
  });
  std::vector<std::string> out;
  for (auto at = most.rbegin(); at != most.rend(); ++at) out.push_back(at->second);
  return out;
}

http::typed_json in_words(const node_context& node, const actor_kind* kind, const std::string& type,
                          std::span<const std::byte> body) {
  const bool is_named = kind != nullptr && kind->type_names.contains(type);
  return {is_named ? kind->type_names.at(type) : readable_type(type),
          body.size() > printed_size_max ? "" : node.actors->print_message(type, body, kind)};
}

http::typed_json in_words(const node_context& node, const actor_kind* kind, const envelope_ptr& message) {
  if (!message) return {};
  const std::string type{text_property(message->properties(), property::type).value_or("")};
  const auto body = message->body();
  if (text_property(message->properties(), property::content_type) != "application/json")
    return in_words(node, kind, type, body);
  const auto text = without_type_trailer({reinterpret_cast<const char*>(body.data()), body.size()});
  http::typed_json out{type, std::string{text}};
  if (has_hidden_failure(*message)) {
    out.json_for_user = [&node, message](const user& who, const vhost_permissions& may) {
      return in_words(node, nullptr, show_failure(node, message, &who, may)).json;
    };
  }
  return out;
}

// Returns true for an object without nesting, escapes, fractions or repeated names. The decoder accepts it if
// `check_fields` does, and a trial would take 3 % of the CPU time of a call.
bool is_flat_object(const boost::json::object& fields, std::string_view text) {
  return text.find('\\') == text.npos && std::ranges::count(text, ':') == std::ssize(fields) &&
         std::all_of(fields.begin(), fields.end(), [](const auto& one) {
           return one.value().is_int64() || one.value().is_string() || one.value().is_bool();
         });
}

// Cap'n Proto puts its source file and its condition before the reason, and its stack into further lines.
std::string plain_complaint(std::string_view text) {
  text = text.substr(0, text.find('\n'));
  constexpr std::string_view failed = "failed: ", between = "; ";
  if (const auto at = text.find(failed); at != text.npos) text.remove_prefix(at + failed.size());
  if (const auto at = text.find(between); at != text.npos && text.starts_with("expected "))
    text.remove_prefix(at + between.size());
  return std::string{text};
}

result<void> add_actor_events(const node_context& node, const actor_kind* kind, std::uint64_t before,
                              http::durable_inside& to) {
  const auto last = last_event_of(node, to.summary.name, to.state_event);
  if (!last) return last.error();
  to.last_event = *last;
  before = std::min(before, *last + 1);
  constexpr auto count = http::durable_inside::events_max;
  const auto events = history_of(node, to.summary.name, before > count ? before - count : 1, count);
  if (!events) return events.error();
  for (auto at = events->rbegin(); at != events->rend(); ++at) {
    if (at->number < before) to.events.push_back({at->number, in_words(node, kind, at->type, at->body)});
  }
  return {};
}

result<void> add_actor_timers(const node_context& node, const actor_kind* kind, http::durable_inside& to) {
  constexpr auto count = http::durable_inside::timers_max;
  const auto reminders = node.store.timers_of(actor_registry::path_of(to.summary.name), count);
  if (!reminders) return reminders.error();
  for (const auto& one : *reminders) {
    const auto due = one.due >= by_date ? one.due - by_date : node.clock.date_of(one.due);
    to.reminders.push_back({one.name, due, one.period, in_words(node, kind, one.message)});
  }
  const auto port = node.actors->find_awake(to.summary.name);
  if (!port) return {};
  for (const auto& one : port->turns.timers()) {
    if (to.timers.size() == count) break;
    to.timers.push_back(
        {one.name, node.clock.date_of(one.due), one.period, in_words(node, kind, one.message)});
  }
  return {};
}

}  // namespace

std::vector<http::kind_summary> node_durable::list_kinds() const {
  std::vector<http::kind_summary> out;
  const node_context* const node = node_;
  if (node == nullptr) return out;
  node->actors->each_kind([&out](const actor_kind& kind, const kind_stats& figures) {
    out.push_back({.name = kind.name,
                   .turns = figures.turn_count(),
                   .failures = figures.failure_count(),
                   .is_workflow = kind.is_workflow});
  });
  node->actors->each_awake([node, &out](const std::string& name, const queue_port& port) {
    const auto kind = kind_in(name);
    const auto found =
        std::find_if(out.begin(), out.end(), [kind](const auto& one) { return one.name == kind; });
    if (found == out.end()) return;
    ++found->awake;
    found->waiting += waiting_in(port);
    found->memory += port.resident;
    found->last_turn_at = std::max(found->last_turn_at, last_turn_of(*node, port));
  });
  for (const auto& load : node->actors->scheduler().loads()) {
    const auto found = std::ranges::find(out, load.kind, &http::kind_summary::name);
    if (found != out.end()) found->waiting += load.asleep.messages;
  }
  return out;
}

std::vector<std::string> node_durable::list_activities() const {
  std::vector<std::string> out;
  if (const node_context* const node = node_) {
    node->actors->each_kind([&out](const actor_kind& kind, const kind_stats&) {
      if (kind.is_activity()) out.push_back(kind.name);
    });
  }
  return out;
}

std::vector<http::typed_json> node_durable::list_forms(std::string_view kind) const {
  std::vector<http::typed_json> out;
  const node_context* const node = node_;
  if (const auto found = node == nullptr ? nullptr : addressable_kind(*node, kind)) {
    for (const auto& [name, form] : found->forms) {
      const auto* const served = manifest_of_message(*found, name);
      out.push_back({name, served != nullptr ? http::fields_of_json_schema(served->schema)
                           : form.schema     ? describe_fields(*form.schema)
                                             : "[]"});
    }
  }
  return out;
}

http::kind_description_ptr node_durable::describe_kind(std::string_view kind) const {
  const node_context* const node = node_;
  const auto found = node == nullptr ? nullptr : addressable_kind(*node, kind);
  if (!found) return nullptr;
  const std::lock_guard guard{mutex_};
  if (const auto known = descriptions_.find(found); known != descriptions_.end()) return known->second;
  std::erase_if(descriptions_, [](const auto& one) { return one.first.expired(); });
  http::kind_description out{found->name, found->is_workflow};
  if (found->reads_only_json()) out.served = found->served;
  out.input = found->workflow_input;
  out.is_activity = found->is_activity();
  out.outputs = found->outputs;
  for (const auto& [name, form] : found->forms) {
    if (!form.schema && !found->served) continue;
    out.messages.push_back({name, form.schema, form.reply_schema, found->is_query(name)});
    if (const auto* const served = manifest_of_message(*found, name)) {
      out.messages.back().json_schema = served->schema;
      out.messages.back().json_reply_schema = served->reply;
    }
    if (found->is_workflow && name != found->workflow_input && !found->is_query(name))
      (found->updates.contains(name) ? out.updates : out.signals).push_back(name);
  }
  for (const auto& [name, indexer] : found->indexes) out.indexes.push_back(name);
  return descriptions_[found] = std::make_shared<const http::kind_description>(std::move(out));
}

std::string node_durable::wait_reason(std::string_view actor) const {
  const node_context* const node = node_;
  return node == nullptr ? std::string{} : wait_reasons{*node}.of(actor);
}

result<void> node_durable::check_name(std::string_view actor) const {
  const node_context* const node = node_;
  if (node == nullptr) return not_yet();
  if (actor.size() > envelope::name_size_max)
    return refused("the name of an actor has at most " + std::to_string(envelope::name_size_max) + " bytes");
  if (!knows(actor)) return node->actors->why_nowhere(actor);
  return {};
}

bool node_durable::knows(std::string_view actor) const {
  const node_context* const node = node_;
  return node != nullptr && node->actors->knows(actor);
}

result<http::durable_list> node_durable::list_actors(const http::durable_range& which) const {
  const node_context* const node = node_;
  if (node == nullptr) return not_yet();
  const actor_selection page{which.prefix, which.after, which.count_max + 1, which.index, which.value};
  auto in_order = which.is_led_only ? led_actor_names(*node, page) : listed_actor_names(*node, page);
  if (!in_order) return in_order.error();
  http::durable_list out;
  if (in_order->size() > which.count_max) {
    in_order->pop_back();
    out.next = in_order->back();
  }
  auto names = foremost_actors(*node, which);
  const std::set<std::string> in_front{names.begin(), names.end()};
  for (auto& name : *in_order) {
    if (!in_front.contains(name)) names.push_back(std::move(name));
  }
  std::size_t read = 0;
  for (auto& name : names) {
    auto& one = out.actors.emplace_back(durable_summary_of(*node, std::move(name)));
    if (read > states_read_max) continue;
    const auto state = node->store.read_state(actor_registry::path_of(one.name));
    if (!state) return state.error();
    one.state_size = *state ? (*state)->state.size() : 0;
    read += *one.state_size;
    if (*state && which.is_led_only) one.run = run_summary_of(*node, one.name, **state);
  }
  return out;
}

result<http::durable_inside> node_durable::look_inside(const std::string& actor,
                                                       std::uint64_t events_before) const {
  const node_context* const node = node_;
  if (node == nullptr) return not_yet();
  auto stored = node->actors->state_of(actor);
  if (!stored) return stored.error();
  if (!*stored)
    return error{errc::unreachable,
                 "there is no actor " + in_quotes(actor) + ": an actor is created by its first message"};
  const auto kind = node->actors->find_kind(kind_in(actor));
  const auto state = kind ? with_later_events(*node, *kind, std::move(**stored)) : std::move(**stored);
  http::durable_inside out;
  out.summary = durable_summary_of(*node, actor);
  out.summary.state_size = state.state.size();
  out.schema_version = state.schema_version;
  if (state.state.size() <= printed_size_max) out.state = node->actors->print_state(state, false);
  out.state_event = state.last_event;
  if (const auto added = add_actor_events(*node, kind.get(), events_before, out); !added)
    return added.error();
  if (const auto added = add_actor_timers(*node, kind.get(), out); !added) return added.error();
  out.has_journal = out.last_event != 0 || (kind && kind->journal.on());
  return out;
}

result<void> node_durable::check_message(std::string_view actor, const http::typed_json& message) const {
  const node_context* const node = node_;
  if (node == nullptr) return not_yet();
  const auto kind = addressable_kind(*node, kind_in(actor));
  if (!kind) {
    return refused(in_quotes(actor) +
                   " is not the name of a durable actor: the format is KIND/ID, and `posthorn actors kinds` "
                   "lists the kinds");
  }
  if (auto valid = check_name(actor); !valid) return valid;
  if (auto clear = check_unambiguous(*kind, message.type); !clear) return clear;
  const auto form = kind->forms.find(message.type);
  if (form == kind->forms.end()) {
    std::string names;
    for (const auto& [name, other] : kind->forms) names += (names.empty() ? "" : ", ") + name;
    return refused("the kind " + in_quotes(kind->name) + " does not handle the message type " +
                   in_quotes(message.type) + ": it handles " + names);
  }
  const auto mismatch = [&message](const std::string& why) {
    return refused("the fields do not match " + in_quotes(message.type) + ": " + why);
  };
  const auto fields = json_value(message.json);
  if (!fields) return mismatch(fields.error().text);
  if (const auto& schema = form->second.schema) {
    if (const auto fits = http::check_fields(*schema, *fields); !fits) return mismatch(fits.error().text);
    if (is_flat_object(fields->get_object(), message.json)) return {};
  }
  // The handler's own decoder has further limits, such as that of nesting.
  try {
    if (form->second.check) form->second.check(std::as_bytes(std::span{message.json}));
  } catch (const std::exception& failure) {
    return mismatch(plain_complaint(failure.what()));
  }
  return {};
}

std::vector<std::uint64_t> node_durable::led_groups() const {
  std::vector<std::uint64_t> out;
  if (const node_context* const node = node_) {
    for (const auto& [group, lead] : node->actors->leads_with_kinds()) out.push_back(group.value);
  }
  return out;
}

std::vector<http::step_attempts> node_durable::list_attempts(std::string_view run) const {
  std::vector<http::step_attempts> out;
  if (const node_context* const node = node_) {
    for (auto& one : node->actors->step_failures().of_run(run))
      out.push_back({std::move(one.execution), one.step, one.count, one.at, std::move(one.reason)});
  }
  return out;
}

std::vector<http::shard_load> node_durable::load_of(const std::vector<std::uint64_t>& groups) {
  const node_context* const node = node_;
  return node == nullptr ? std::vector<http::shard_load>{} : counts_.of_shards(*node, groups);
}

std::vector<http::workflow_summary> node_durable::list_workflows() {
  const node_context* const node = node_;
  return node == nullptr ? std::vector<http::workflow_summary>{} : counts_.of_workflows(*node);
}

result<std::vector<std::string>> node_durable::select_actors(const actor_selection& which) {
  const node_context* const node = node_;
  if (node == nullptr) return not_yet();
  return retry_while_unreachable([&] { return node->actors->names(which); });
}

result<std::vector<std::string>> node_durable::forget_actors(const std::vector<std::string>& names) {
  const node_context* const node = node_;
  if (node == nullptr) return not_yet();
  return posthorn::forget_actors(*node, names);
}

void node_durable::start_call(http::actor_call call, std::function<void(const call_result&)> done) {
  broker* const running = broker_;
  if (running == nullptr) return done(refusal{refusal::kind::resource_error, not_yet().text});
  auto on_outcome = [running, actor = call.message.routing_key,
                     done = std::move(done)](const open_calls::outcome& how) {
    if (const auto* const no = std::get_if<refusal>(&how)) return done(*no);
    // A mailbox in this process gets the whole text of an exception.
    const auto reply = hide_failure(std::get<envelope_ptr>(how), actor);
    done(reply ? std::optional{in_words(running->context(), nullptr, reply)} : std::nullopt);
  };
  calls_->start(*running, std::move(call), std::move(on_outcome));
}

result<std::string> node_durable::await_answer(const std::string& actor, std::chrono::milliseconds within,
                                               std::function<void(std::optional<http::typed_json>)> take) {
  node_context* const node = node_;
  if (node == nullptr) return not_yet();
  return answers_->add(*node, within, [node, actor, take = std::move(take)](const envelope_ptr& message) {
    if (!message) return take(std::nullopt);
    auto reply = in_words(*node, nullptr, hide_failure(message, actor));
    if (requests::options::of(message->properties()).is_not_found) reply.detail = error_detail::not_found;
    take(std::move(reply));
  });
}

std::shared_ptr<const workers::worker_hub> node_durable::hub() const {
  const node_context* const node = node_;
  return node == nullptr ? nullptr : node->actors->workers();
}

void node_durable::use_release(std::string service, std::string release, service_outcome done) {
  node_context* const node = node_;
  if (node == nullptr) return done(not_yet());
  workers::use_release(*node, std::move(service), std::move(release), std::move(done));
}

void node_durable::delete_service(std::string service, service_outcome done) {
  node_context* const node = node_;
  if (node == nullptr) return done(not_yet());
  workers::delete_service(*node, std::move(service), std::move(done));
}

void node_durable::run_control(const control::control_call& call, control::completion done) {
  node_context* const node = node_;
  if (node == nullptr) return done({{}, control::call_failure{not_yet()}});
  std::unique_lock held{controls_->mutex};
  if (controls_->is_closed) return done({{}, control::call_failure{overloaded("the node is stopping")}});
  const auto number = ++controls_->last_number;
  controls_->completions.emplace(number, std::move(done));
  held.unlock();
  node->actors->controls().run(call, [open = controls_, number](control::call_outcome how) {
    const std::lock_guard guard{open->mutex};
    if (const auto waiting = open->completions.extract(number)) waiting.mapped()(std::move(how));
  });
}

live::token_gate* node_durable::tokens() const {
  const node_context* const node = node_;
  return node == nullptr ? nullptr : &node->actors->tokens();
}

std::shared_ptr<const void> node_durable::start_poll(
    live::poll asked, std::function<void(const live::poll_answer&, const http::typed_json&)> then) {
  node_context* const node = node_;
  std::unique_lock held{polls_->mutex};
  if (node == nullptr || polls_->is_closed) return nullptr;
  const auto number = ++polls_->last_number;
  polls_->listeners.emplace(number, std::move(then));
  held.unlock();
  const auto actor = asked.actor;
  auto handle = node->actors->watches().start(
      std::move(asked), [node, polls = polls_, number, actor](const auto& answer) {
        const auto reply = in_words(*node, nullptr, hide_failure(answer->reply, actor));
        const std::lock_guard guard{polls->mutex};
        if (const auto listener = polls->listeners.extract(number)) listener.mapped()(*answer, reply);
      });
  return {this, [polls = polls_, number, handle = std::move(handle)](const void*) {
            const std::lock_guard guard{polls->mutex};
            (void)polls->listeners.extract(number);
          }};
}

void node_durable::detach() {
  answers_->close();
  calls_->close();
  {
    const std::lock_guard guard{polls_->mutex};
    polls_->is_closed = true;
    std::exchange(polls_->listeners, {}).clear();
  }
  const std::lock_guard guard{controls_->mutex};
  controls_->is_closed = true;
  controls_->completions.clear();
}

void node_durable::count_response(unsigned status) {
  const std::lock_guard guard{mutex_};
  ++responses_[status];
}

std::string node_durable::metrics() const {
  metrics_text out;
  const auto& calls = *call_stats_;
  out.gauge("posthorn_http_call_connections", "HTTP connections whose latest request was a call.",
            calls.connections);
  out.gauge("posthorn_http_call_connections_limit", "Maximum HTTP connections for calls.",
            calls.connections_max);
  out.gauge("posthorn_http_calls_waiting", "HTTP calls that wait for their response.", calls.waiting);
  out.gauge("posthorn_http_call_body_bytes", "Size of the bodies above 4 KiB of HTTP calls in progress.",
            calls.body_memory);
  out.begin("posthorn_http_calls_rejected_total", "counter", "HTTP calls that were rejected at a limit.");
  out.add(calls.over_connections, {{"limit", "connections"}});
  out.add(calls.over_body_size, {{"limit", "body_size"}});
  out.add(calls.over_body_memory, {{"limit", "body_memory"}});
  out.begin("posthorn_http_actor_requests_total", "counter",
            "HTTP requests of applications below /actors, by the status of the response.");
  const std::lock_guard guard{mutex_};
  for (const auto& [status, count] : responses_) out.add(count, {{"code", std::to_string(status)}});
  return out.text();
}

}  // namespace posthorn
