#include "durable/controls/states/led_changes.hpp"

#include "access/shard_rule.hpp"
#include "base/exception_text.hpp"
#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/node_context.hpp"
#include "broker/telemetry/node_events.hpp"
#include "durable/controls/states/led_states.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/kinds/stored_actors.hpp"
#include "durable/state/state_change.hpp"
#include "durable/turns/json_bodies.hpp"
#include "persist/lmdb/keys.hpp"

#include <caf/telemetry/metric_registry.hpp>

#include <array>
#include <mutex>

namespace posthorn::states {

namespace {

namespace json = boost::json;

// Each of these may keep an actor awake.
constexpr std::int64_t open_changes_max = 8000;

result<actor_state> candidate_of(const actor_line& line, const actor_kind& kind) {
  const auto bytes = as_key(line.state);
  actor_state out{.path = {},
                  .schema_version = line.version.value_or(kind.schema_version),
                  .state = {bytes.begin(), bytes.end()},
                  .type = line.state_type.value_or(kind.state_type)};
  if (out.schema_version > kind.schema_version)
    return refused("its version is " + std::to_string(out.schema_version) + ", and the kind's is only " +
                   std::to_string(kind.schema_version));
  if (kind.state_format == body_format::json)
    return line.state_type ? refused("the kind's states are JSON, so the line needs 'state'")
                           : result<actor_state>{std::move(out)};
  if (line.state_type) {
    const auto checked = bytes.empty() ? result<void>{} : check_tree(out.state);
    return checked ? result<actor_state>{std::move(out)} : with_context("'stateBytes' ", checked.error());
  }
  // A migration may begin with another struct.
  const auto step = kind.migrations.lower_bound(static_cast<std::uint32_t>(out.schema_version));
  const bool is_migrated = step != kind.migrations.end() && step->first < kind.schema_version;
  const auto former = is_migrated ? find_type(step->second.from) : std::nullopt;
  if (former) out.type = step->second.from;
  try {
    out.state = former ? flat_body(*former, bytes, body_format::json) : kind.parse_state(bytes);
  } catch (...) {
    return refused("'state' does not fit the kind: " + current_exception_text());
  }
  return out;
}

result<void> check_maps_of_line(const actor_line& line, const actor_kind& kind) {
  if (!line.maps || line.maps->empty()) return {};
  if (line.map_format != kind.state_format)
    return refused(kind.state_format == body_format::json
                       ? "the kind's maps are JSON, so the line needs 'maps'"
                       : "the kind's maps are Cap'n Proto, so the line needs 'mapBytes'");
  for (const auto& one : *line.maps) {
    if (kind.reads_only_json() && !kind.served->manifest.maps.contains(one.map))
      return refused("the kind has no map " + in_quotes(cut_between_characters(one.map, 64)));
  }
  return {};
}

// A periodic reminder that is dropped goes on at its next date.
result<void> settle_overdue(std::vector<actor_line::reminder>& all, const json::value& policy,
                            std::int64_t now) {
  const auto is_overdue = [now](const actor_line::reminder& one) { return one.cron.empty() && one.at < now; };
  if (policy == "fire") return {};
  for (auto& one : all) {
    if (!is_overdue(one)) continue;
    if (policy != "drop")
      return refused("its reminder " + in_quotes(one.name) +
                     " is overdue: say whether such reminders fire or are dropped");
    if (one.every != 0) one.at = now + (one.every - (now - one.at) % one.every) % one.every;
  }
  std::erase_if(all, is_overdue);
  return {};
}

result<std::shared_ptr<state_change>> change_of(node_context& node, const json::object& request,
                                                std::string_view text) {
  auto line = actor_line::read(text);
  if (!line) return line.error();
  const auto kind = kind_with_states(node, std::string{kind_in_name(line->actor)}, /*allows_events=*/false);
  if (!kind) return kind.error();
  auto candidate = candidate_of(*line, **kind);
  if (!candidate) return candidate.error();
  if (const auto checked = check_maps_of_line(*line, **kind); !checked) return checked.error();
  if (const auto settled = line->reminders
                               ? settle_overdue(*line->reminders, part(request, "overdue"), node.clock.date())
                               : result<void>{};
      !settled)
    return settled.error();
  if (!line->messages.empty() && part(request, "withMessages") != true)
    return refused("it has messages: import it with its messages, or remove them");
  for (const auto& one : line->messages) {
    if ((*kind)->find_handler(one.type) == nullptr || one.type.starts_with("posthorn."))
      return refused("the kind does not handle its message " +
                     in_quotes(cut_between_characters(one.type, 64)));
  }
  line->state = {};
  return std::make_shared<state_change>(
      state_change{std::move(*line), std::make_shared<const actor_state>(std::move(*candidate)),
                   part(request, "replace") == true, part(request, "dryRun") == true,
                   part(request, "allowUnknownFields") == true});
}

json::object result_of_put(const state_change& change, const result<void>& how) {
  using outcome = state_change::outcome;
  constexpr std::array names{"invalid", "created", "replaced", "skipped", "conflict"};
  const bool is_decided =
      !how && how.error().code == errc::refused &&
      (change.how == outcome::conflict || (change.is_dry_run && change.how != outcome::none));
  if (!how && !is_decided) return failed_item(how.error());
  json::object out{{"outcome", names.at(static_cast<std::size_t>(change.how))}};
  if (change.how == outcome::conflict) out["reason"] = how.error().text;
  if (const auto& tag = change.tag.empty() ? change.former_tag : change.tag; !tag.empty()) out["tag"] = tag;
  return out;
}

class open_changes {
public:
  open_changes(node_context& node, const json::object& request, caf::telemetry::int_gauge& open,
               answer_handler done)
      : node_{node},
        open_{open},
        purpose_{request.at("for").as_string()},
        user_{text_at(request, "user")},
        reason_{text_at(request, "reason")},
        results_(request.at("items").as_array().size()),
        missing_count_{results_.size()},
        done_{std::move(done)} {
    open_.inc(static_cast<std::int64_t>(missing_count_));
  }

  // `change` is null unless it is an import.
  void end(std::size_t at, const std::string& actor, json::object outcome,
           const state_change* change = nullptr) {
    open_.dec();
    const auto& how = outcome.at("outcome");
    const bool is_stored = how == "done" || (change != nullptr && !change->is_dry_run &&
                                             (how == "created" || how == "replaced"));
    if (is_stored) count_states(node_, kind_in_name(actor), purpose_, 1);
    {
      const std::lock_guard guard{mutex_};
      if (is_stored && change != nullptr && how == "replaced") {
        if (replaced_count_++ == 0) first_replaced_ = actor;
        replaced_ += ' ' + actor + " (" + change->former_tag + " to " + change->tag + ')';
      }
      results_[at] = std::move(outcome);
      if (--missing_count_ != 0) return;
    }
    if (replaced_count_ != 0) audit();
    done_(json::object{{"results", std::move(results_)}});
  }

private:
  void audit() const {
    const auto what = (user_.empty() ? "the node's program" : "user " + in_quotes(user_)) + " has replaced " +
                      (replaced_count_ == 1 ? "1 state" : std::to_string(replaced_count_) + " states") +
                      (reason_.empty() ? "" : " because of " + in_quotes(reason_)) + ':' + replaced_;
    node_.log(node_context::severity::warning, one_line(what));
    keep_event(node_, "state_replaced", first_replaced_, what, user_);
  }

  node_context& node_;
  caf::telemetry::int_gauge& open_;
  const std::string purpose_, user_, reason_;
  std::mutex mutex_;  // guards what follows, until the last item has ended
  json::array results_;
  std::size_t missing_count_, replaced_count_ = 0;
  std::string first_replaced_, replaced_;
  const answer_handler done_;
};

void start_put(node_context& node, const json::object& request, std::size_t at,
               const std::shared_ptr<open_changes>& all) {
  const auto change = change_of(node, request, request.at("items").at(at).get_string());
  if (!change) return all->end(at, "", failed_item(change.error()));
  const auto kind = kinds_of(node).find_kind(kind_in_name((*change)->line.actor));
  const bool is_old = kind && (*change)->candidate->schema_version < kind->schema_version;
  const auto command = std::make_shared<actor_command>(
      order_text::verb::put, [all, at, is_old, own = *change](const result<void>& how) {
        auto outcome = result_of_put(*own, how);
        if (is_old && !own->tag.empty()) outcome["migrated"] = true;
        all->end(at, own->line.actor, std::move(outcome), own.get());
      });
  command->change = *change;
  stored_actors_of(node).give((*change)->line.actor, command);
}

}  // namespace

json::object failed_item(const error& why) {
  constexpr std::size_t reason_size_max = 2000;
  return {{"outcome", why.code == errc::refused ? "invalid" : "unavailable"},
          {"reason", cut_between_characters(without_stack(why.text), reason_size_max)}};
}

void change_led_states(node_context& node, const json::object& request, const answer_handler& done) {
  const auto& items = request.at("items").as_array();
  if (items.empty() || !std::ranges::all_of(items, &json::value::is_string))
    return done(refused("the request has no valid items"));
  if (node.disk_low)
    return done(overloaded("the disk of a node is nearly full: free some space, and try again"));
  auto* const open = node.system.metrics().gauge_singleton(
      "posthorn", "state-changes-open", "Imports, migrations and republications that wait for their actors.");
  if (open->value() >= open_changes_max)
    return done(overloaded("too many states are being changed on this node: try again later"));
  const auto all = std::make_shared<open_changes>(node, request, *open, done);
  const auto& purpose = request.at("for");
  for (std::size_t at = 0; at < items.size(); ++at) {
    if (purpose == "import") {
      start_put(node, request, at, all);
      continue;
    }
    const auto name = name_from_json(items[at].get_string());
    stored_actors_of(node).order(
        name, purpose == "migrate" ? order_text::verb::migrate : order_text::verb::republish,
        [all, at, name](const result<void>& how) {
          all->end(at, name, how ? json::object{{"outcome", "done"}} : failed_item(how.error()));
        });
  }
}

}  // namespace posthorn::states
