#include "durable/controls/states/led_erasures.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/repair/repair_command.hpp"
#include "broker/queues/topology/scheduled_delivery.hpp"
#include "broker/queues/topology/stateful_exchange.hpp"
#include "broker/queues/working_port.hpp"
#include "durable/controls/core/control_call.hpp"
#include "durable/controls/search/run_query.hpp"
#include "durable/kinds/actor_kind.hpp"
#include "durable/kinds/kept_names.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/led_shards.hpp"
#include "durable/kinds/stored_actors.hpp"
#include "durable/state/actor_erasure.hpp"
#include "durable/state/actor_line.hpp"
#include "mailbox/message/properties.hpp"

#include <map>
#include <mutex>

namespace posthorn::states {

namespace {

namespace json = boost::json;
using control::call_failure, control::failure_kind;

constexpr std::size_t traces_at_once_max = 1000;

void require_lead(const node_context& node, group_id group) {
  if (group != group_id{} && !shards_of(node).lead_of(group))
    throw call_failure{failure_kind::unavailable, "a shard is changing its leader: try again"};
}

// --- names ---

// Visits the stored actors of the request's shards until `visit` returns false.
void each_stored_name(const node_context& node, const json::object& request, const std::string& prefix,
                      const std::string& after, const std::function<bool(std::string_view)>& visit) {
  std::vector<group_id> shards;
  for (const auto& id : request.at("shards").as_array())
    require_lead(node, shards.emplace_back(group_id{id.to_number<decltype(group_id::value)>()}));
  const auto is_led = shards_of(node).is_in(shards);
  for (auto last = after.empty() ? after : actor_directory::path_of(after);;) {
    const auto paths = node.store.actor_paths(actor_directory::path_of(prefix), last, traces_at_once_max);
    if (!paths) throw call_failure{paths.error()};
    for (const auto& path : *paths) {
      if ((!is_led || is_led(path)) && !visit(actor_directory::name_of(path))) return;
    }
    if (paths->size() < traces_at_once_max) return;
    last = paths->back();
  }
}

json::object names_with_prefix(const node_context& node, const json::object& request) {
  json::array names;
  each_stored_name(node, request, name_from_json(text_at(request, "prefix")),
                   name_from_json(text_at(request, "after")), [&](std::string_view name) {
                     names.emplace_back(name_for_json(name));
                     return names.size() < number_at(request, "count");
                   });
  return {{"names", std::move(names)}};
}

// A run has no link to the children from before it was forgotten or continued as new. See `run_steps::name_child`.
json::object names_like_children(const node_context& node, const json::object& request) {
  constexpr std::size_t shared_size_max = 100;
  json::array names;
  for (const auto& one : request.at("names").as_array()) {
    const auto run = name_from_json(one.as_string());
    const auto id = run.substr(run.find('/') + 1);
    const auto prefix =
        text_at(request, "kind") + '/' + std::string{cut_between_characters(id, shared_size_max)} + '.';
    each_stored_name(node, request, prefix, "", [&](std::string_view name) {
      if (id.size() > shared_size_max || name.find('.', prefix.size()) == std::string_view::npos)
        names.emplace_back(name_for_json(name));
      return true;
    });
  }
  return {{"names", std::move(names)}};
}

// --- actors ---

class open_erasures : public std::enable_shared_from_this<open_erasures> {
public:
  open_erasures(node_context& node, order_text::verb what, answer_handler done)
      : node_{node}, what_{what}, done_{std::move(done)} {}

  void start(const json::array& items) {
    for (const auto& one : items) add(one.as_object());
    missing_count_ = actors_.size() + 1;
    for (const auto& one : actors_) {
      if (!one.needs_command) {
        end({});
        continue;
      }
      const auto command = std::make_shared<actor_command>(
          what_, [self = shared_from_this()](const result<void>& how) { self->end(how); });
      if (what_ != order_text::verb::forget) command->erasure = one.erasure;
      stored_actors_of(node_).give(one.name, command);
    }
    end({});
  }

private:
  struct target {
    std::string name;
    std::shared_ptr<actor_erasure> erasure;
    bool is_run = false, needs_command = false;
  };

  void add(const json::object& item) {
    target next{name_from_json(text_at(item, "name")),
                std::make_shared<actor_erasure>(actor_erasure{name_from_json(text_at(item, "parent")),
                                                              position_in_text(text_at(item, "position"))})};
    require_lead(node_, shards_of(node_).group_of(next.name));
    const auto stored = node_.store.read_stored_state(actor_directory::path_of(next.name));
    if (!stored) throw call_failure{stored.error()};
    const auto kind = kinds_of(node_).find_kind(kind_in_name(next.name));
    next.is_run = kind && kind->is_workflow;
    const bool is_living = *stored && (*stored)->life != actor_life::forgotten;
    if (what_ == order_text::verb::erase) {
      next.needs_command =
          *stored || node_.durable->find_awake(next.name) != nullptr || is_kept_name(node_, next.name);
    } else if (what_ == order_text::verb::find_family) {
      next.needs_command = is_living && next.is_run;
    } else {
      next.needs_command = next.erasure->existed = is_living || is_kept_name(node_, next.name);
    }
    actors_.push_back(std::move(next));
  }

  void end(const result<void>& how) {
    {
      const std::lock_guard guard{mutex_};
      if (!how) outcome_ = how;
      if (--missing_count_ != 0) return;
    }
    outcome_ ? done_(answer()) : done_(outcome_.error());
  }

  [[nodiscard]] json::object answer() const {
    json::array items, unfinished;
    std::uint64_t forgotten_count = 0, message_count = 0, reply_count = 0;
    for (const auto& one : actors_) {
      const auto& its = *one.erasure;
      json::array children;
      for (const auto& child : its.children) children.emplace_back(name_for_json(child));
      items.push_back(json::object{{"name", name_for_json(one.name)},
                                   {"parent", name_for_json(its.parent)},
                                   {"children", std::move(children)},
                                   {"is_run", one.is_run}});
      if (one.needs_command && !its.position.empty())
        unfinished.push_back(
            json::object{{"name", name_for_json(one.name)}, {"position", position_text(its.position)}});
      forgotten_count += its.existed ? 1 : 0;
      message_count += its.message_count;
      reply_count += its.reply_count;
    }
    json::object out{{"items", std::move(items)},
                     {"workflows", workflows_},
                     {"forgotten", forgotten_count},
                     {"messages", message_count},
                     {"replies", reply_count}};
    if (!unfinished.empty()) out["next"] = json::object{{"items", std::move(unfinished)}};
    return out;
  }

  [[nodiscard]] json::array workflow_names() const {
    json::array out;
    kinds_of(node_).each_kind([&out](const actor_kind& kind, const kind_stats&) {
      if (kind.is_workflow) out.emplace_back(kind.name);
    });
    return out;
  }

  node_context& node_;
  const order_text::verb what_;
  const answer_handler done_;
  const json::array workflows_ = workflow_names();
  std::vector<target> actors_;
  std::mutex mutex_;  // guards what follows, until the last command has reported
  std::size_t missing_count_ = 0;
  result<void> outcome_;
};

// --- messages outside of the actors' mailboxes ---

// With a prefix, it only collects names, because their permissions are not checked yet.
class trace_filter {
public:
  explicit trace_filter(const json::object& request)
      : prefix_{name_from_json(text_at(request, "prefix"))},
        after_{name_from_json(text_at(request, "after"))} {
    if (!prefix_.empty()) return;
    const auto& names = request.at("names").as_array();
    const auto* const spared = part(request, "spared").if_array();
    for (std::size_t index = 0; index < names.size(); ++index) {
      auto& id = names_[name_from_json(names[index].as_string())];
      if (spared != nullptr) id = std::string{spared->at(index).as_string()};
    }
  }

  // Returns true for a dead letter of the fresh actor: see letter_eraser.hpp.
  [[nodiscard]] bool spares(const std::string& actor, const envelope& letter) const {
    if (names_.at(actor).empty()) return false;
    const auto headers = decode_table(headers_of(letter.properties()));
    const auto* const id = headers ? headers->find(actor_erasure::spared_header) : nullptr;
    return id != nullptr && as_string(*id) == names_.at(actor);
  }
  // Lists an actor whose letter a consumer holds. Returns false if the request has to fail instead.
  bool note_held(const std::string& actor) {
    if (names_.at(actor).empty()) return false;
    found_.emplace_back(name_for_json(actor));
    return true;
  }

  // Returns true if this actor's message has to be removed.
  bool removes(const std::string& actor) {
    if (prefix_.empty()) return names_.contains(actor);
    if (actor.starts_with(prefix_) && actor > after_) found_.emplace_back(name_for_json(actor));
    return false;
  }
  [[nodiscard]] json::object answer() const { return {{"names", found_}}; }

private:
  std::string prefix_, after_;
  std::map<std::string, std::string> names_;  // with the id of the erasure, or an empty text for all traces
  json::array found_;
};

std::shared_ptr<queue_port> port_on_this_node(const queue_definition& queue) {
  const working_port port{queue};
  if (port->is_proxy())
    throw call_failure{failure_kind::unavailable, port->described + " is changing its leader: try again"};
  return port->shared_from_this();
}

void remove_dead_letters(const vhost_port& vhost, const json::object& request, const answer_handler& done) {
  const auto where = vhost.snapshot();
  const auto name = text_at(request, "queue");
  const auto* const queue = where->find_queue(name);
  if (queue == nullptr) return done(json::object{});
  const auto port = port_on_this_node(**queue);
  const auto held = overloaded("a consumer of queue " + in_quotes(name) +
                               " holds a dead letter of the actor: stop the consumer, and try again");
  auto take = [port, held, filter = trace_filter{request}, done](const result<repair_outcome>& seen) mutable {
    if (!seen) return done(seen.error());
    take_messages leaving;
    for (const auto& one : seen->page.messages) {
      const auto actor = last_queue_of(*one.message).value_or("");
      if (!filter.removes(actor) || filter.spares(actor, *one.message)) continue;
      if (one.waits()) {
        leaving.picks.push_back({one.at});
      } else if (!filter.note_held(actor)) {
        return done(held);
      }
    }
    auto out = filter.answer();
    if (const auto next = seen->page.next) out["next"] = json::object{{"from", next->value}};
    const auto count = leaving.picks.size();
    if (count == 0) return done(std::move(out));
    out["dead_letters"] = count;
    post_repair(*port, std::move(leaving), [held, count, out, done](const result<repair_outcome>& taken) {
      if (!taken) return done(taken.error());
      taken->count == count ? done(out) : done(held);
    });
  };
  post_repair(*port, look_into{{number_at(request, "from")}, traces_at_once_max}, std::move(take));
}

void cancel_delayed_messages(const vhost_port& vhost, const json::object& request,
                             const answer_handler& done) {
  const auto scheduler = find_scheduler(vhost);
  if (!scheduler) return done(json::object{});
  const auto port = port_on_this_node(*scheduler);
  const auto list = std::make_shared<exchange_order>();
  list->from = delayed_id_of(text_at(request, "from")).value_or(delayed_id{});
  list->count_max = traces_at_once_max;
  list->on_list = [port, filter = trace_filter{request},
                   done](const result<std::vector<waiting_message>>& waiting) mutable {
    if (!waiting) return done(waiting.error());
    std::vector<delayed_id> leaving;
    for (const auto& one : *waiting) {
      if (one.is_for_default_exchange && filter.removes(one.routing_key)) leaving.push_back(one.id);
    }
    auto out = filter.answer();
    if (waiting->size() == traces_at_once_max) {
      const auto last = waiting->back().id;
      out["next"] = json::object{{"from", to_string(delayed_id{last.due, {last.at.value + 1}})}};
    }
    if (leaving.empty()) return done(std::move(out));
    const auto cancel = std::make_shared<exchange_order>();
    cancel->what = exchange_order::kind::cancel;
    cancel->which = std::move(leaving);
    cancel->on_cancelled = [out, done](const result<std::uint64_t>& count) mutable {
      if (!count) return done(count.error());
      out["messages"] = *count;
      done(std::move(out));
    };
    port->post(ask_exchange{cancel});
  };
  port->post(ask_exchange{list});
}

}  // namespace

void erase_here(node_context& node, const json::object& request, const answer_handler& done) {
  using verb = order_text::verb;
  const auto step = text_at(request, "step");
  if (step == "names") return done(names_with_prefix(node, request));
  if (step == "children") return done(names_like_children(node, request));
  if (step == "family" || step == "forget" || step == "erase") {
    const auto what = step == "family" ? verb::find_family : step == "forget" ? verb::forget : verb::erase;
    return std::make_shared<open_erasures>(node, what, done)->start(request.at("items").as_array());
  }
  const auto vhost = node.actors_vhost.lock();
  if (!vhost) return done(overloaded("the node is stopping"));
  if (step == "letters") return remove_dead_letters(*vhost, request, done);
  if (step == "delayed") return cancel_delayed_messages(*vhost, request, done);
  done(refused("this version has no step " + in_quotes(step) + " of an erasure"));
}

}  // namespace posthorn::states
