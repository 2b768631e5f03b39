#include "durable/controls/states/erasure_job.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/topology/scheduled_delivery.hpp"
#include "durable/controls/search/run_query.hpp"
#include "durable/controls/search/run_search.hpp"
#include "durable/controls/states/state_requests.hpp"
#include "durable/state/actor_line.hpp"
#include "mailbox/queue/dead_letter.hpp"
#include "mailbox/queue/kept_letter.hpp"

#include <deque>
#include <set>

namespace posthorn::states {

namespace {

namespace json = boost::json;
using control::call_failure, control::failure_kind;

// It has one request open at a time, so it needs no lock.
class erasure_job : public std::enable_shared_from_this<erasure_job> {
public:
  erasure_job(node_context& node, erasure_request request, control::completion done)
      : node_{node}, asked_{std::move(request)}, done_{std::move(done)} {}

  void resume() {
    const auto self = shared_from_this();
    on_reader(
        node_, [self] { self->run(); }, [self](const result<json::object>& how) { self->fail(how.error()); });
  }

private:
  using phase = void (erasure_job::*)();
  using names = std::vector<std::string>;
  struct task {
    node_number leader;
    json::object request;
  };
  // Only a run's own record can confirm that it is a child. A link also counts if that record is gone.
  enum class evidence : std::uint8_t { similar_name, link, request };

  static constexpr std::size_t page_size = 1000, woken_at_once_max = 256, members_max = 250'000;

  // --- requests ---

  void fail(const error& why) const { done_({.failure = call_failure{why}}); }

  void run() {
    try {
      if (answer_) take_answer(*std::exchange(answer_, std::nullopt));
      while (tasks_.empty() && next_ != nullptr) (this->*std::exchange(next_, nullptr))();
    } catch (const call_failure& why) {
      return done_({.failure = why});
    }
    if (tasks_.empty()) return finish();
    ask_leader(node_, tasks_.front().leader, tasks_.front().request,
               [self = shared_from_this()](result<json::object> answer) {
                 if (!answer) return self->fail(answer.error());
                 self->answer_ = std::move(*answer);
                 self->resume();
               });
  }

  void take_answer(const json::object& answer) {
    auto& request = tasks_.front().request;
    const auto step = text_at(request, "step");
    for (auto& [name, count] : counts_) count += number_at(answer, name);
    if (const auto* const found = part(answer, "names").if_array()) {
      for (const auto& one : *found) {
        const auto name = name_from_json(one.as_string());
        step == "children" ? add_candidate(name, evidence::similar_name) : add_to_page(name);
      }
    }
    if (step == "family") take_families(answer);
    // A run may have started a child since it was inspected.
    if (step == "erase") {
      for (const auto& one : answer.at("items").as_array()) add_children(one.as_object());
    }
    const auto* const next = part(answer, "next").if_object();
    if (next == nullptr) return tasks_.pop_front();
    for (const auto& field : *next) request[field.key()] = field.value();
  }

  void add_task(node_number leader, const char* step, const json::object& fields) {
    json::object request{{"states", "erase"}, {"step", step}};
    request.insert(fields.begin(), fields.end());
    tasks_.push_back({leader, std::move(request)});
  }

  [[nodiscard]] static node_number required(std::optional<node_number> leader, const std::string& name) {
    if (!leader) throw call_failure{failure_kind::unavailable, in_quotes(name) + " has no leader: try again"};
    return *leader;
  }

  void ask_actors(const char* step, const names& actors) {
    const auto access = node_.access->snapshot();
    std::map<node_number, json::array> by_leader;
    const auto send = [&](node_number leader) {
      add_task(leader, step, {{"items", std::exchange(by_leader[leader], {})}});
    };
    for (const auto& name : actors) {
      const auto leader = node_.others == nullptr
                              ? node_.number
                              : required(node_.groups->leader_of(access->group_of_actor(name)), name);
      json::object item{{"name", name_for_json(name)}};
      if (const auto own = parents_.find(name); own != parents_.end() && parents_.contains(own->second))
        item["parent"] = name_for_json(own->second);
      by_leader[leader].push_back(std::move(item));
      if (by_leader[leader].size() == woken_at_once_max) send(leader);
    }
    for (const auto& [leader, items] : by_leader) {
      if (!items.empty()) send(leader);
    }
  }

  void ask_shards(const char* step, const std::string& kind, json::object fields) {
    const auto leaders = search::shards_by_leader(node_, kind);
    if (!leaders) throw call_failure{leaders.error()};
    for (const auto& [leader, shards] : *leaders) {
      auto& ids = fields["shards"].emplace_array();
      for (const auto shard : shards) ids.emplace_back(shard.value);
      add_task(leader, step, fields);
    }
  }

  void ask_queue(const char* step, const queue_definition& queue, json::object fields) {
    fields["queue"] = queue.name;
    add_task(required(leader_of_queue(node_, queue), queue.name), step, fields);
  }

  [[nodiscard]] std::shared_ptr<vhost_port> vhost() const {
    auto out = node_.actors_vhost.lock();
    if (!out) throw call_failure{failure_kind::unavailable, "the node is stopping"};
    return out;
  }

  void ask_scheduler(const json::object& fields) {
    if (const auto scheduler = find_scheduler(*vhost())) ask_queue("delayed", *scheduler, fields);
  }

  void ask_dead_letter_queues(const std::string& kind, const json::object& fields) {
    const auto where = vhost()->snapshot();
    for (const auto& name : {kind + ".dead", std::string{parking_queue}, std::string{kept_queue}}) {
      if (const auto* const queue = where->find_queue(name)) ask_queue("letters", **queue, fields);
    }
  }

  static void in_pages(const names& all, const std::function<void(json::object)>& send) {
    for (std::size_t first = 0; first < all.size(); first += page_size) {
      json::array page;
      for (auto at = first; at < std::min(all.size(), first + page_size); ++at)
        page.emplace_back(name_for_json(all[at]));
      send({{"names", std::move(page)}});
    }
  }

  // --- finding the actors ---

  void find_page() {
    next_ = &erasure_job::take_page;
    if (!asked_.is_prefix) return add_to_page(asked_.name);
    const std::string kind{kind_in_name(asked_.name)};
    const json::object selection{{"prefix", name_for_json(asked_.name)},
                                 {"after", name_for_json(asked_.after)},
                                 {"count", page_size + 1}};
    ask_shards("names", kind, selection);
    if (!asked_.has_all_traces) return;
    // The store has no record of an actor that was forgotten long ago, or has only delayed messages.
    ask_dead_letter_queues(kind, selection);
    ask_scheduler(selection);
  }

  void add_to_page(const std::string& name) {
    if (!node_.durable->knows(name)) return;
    page_.insert(name);
    if (page_.size() <= page_size) return;
    page_.erase(std::prev(page_.end()));
    has_more_ = true;
  }

  void take_page() {
    for (const auto& name : page_) asked_.require_permission(name);
    if (!asked_.has_all_traces) return ask_actors("forget", {page_.begin(), page_.end()});
    for (const auto& name : page_) add_candidate(name, evidence::request);
    next_ = &erasure_job::inspect_candidates;
  }

  void add_candidate(const std::string& name, evidence why) {
    if (parents_.contains(name) || !node_.durable->knows(name)) return;
    auto& known = candidates_[name];
    known = std::max(known, why);
    if (parents_.size() + candidates_.size() > members_max)
      control::throw_invalid("these runs have more than " + std::to_string(members_max) +
                             " descendants: erase some of those first");
  }

  void add_children(const json::object& run) {
    for (const auto& one : run.at("children").as_array())
      add_candidate(name_from_json(one.as_string()), evidence::link);
  }

  void inspect_candidates() {
    inspected_ = std::exchange(candidates_, {});
    std::erase_if(inspected_, [this](const auto& one) { return parents_.contains(one.first); });
    names all;
    for (const auto& [name, why] : inspected_) all.push_back(name);
    levels_.emplace_back();
    ask_actors("family", all);
    next_ = &erasure_job::find_unlinked_children;
  }

  void take_families(const json::object& answer) {
    for (const auto& one : answer.at("workflows").as_array()) workflows_.emplace(one.as_string());
    for (const auto& one : answer.at("items").as_array()) {
      const auto& item = one.as_object();
      const auto name = name_from_json(text_at(item, "name")),
                 parent = name_from_json(text_at(item, "parent"));
      const auto why = inspected_.at(name);
      // A step may have joined a run that another has started.
      if (why != evidence::request && !(parent.empty() ? why == evidence::link : parents_.contains(parent)))
        continue;
      asked_.require_permission(name);
      parents_[name] = parent;
      levels_.back().push_back(name);
      if (part(item, "is_run") == true) new_runs_.push_back(name);
      add_children(item);
    }
  }

  void find_unlinked_children() {
    for (const auto& kind : workflows_) {
      in_pages(new_runs_, [&](json::object fields) {
        fields["kind"] = kind;
        ask_shards("children", kind, std::move(fields));
      });
    }
    new_runs_.clear();
    next_ = &erasure_job::end_level;
  }

  void end_level() {
    if (levels_.back().empty()) levels_.pop_back();
    next_ = candidates_.empty() ? &erasure_job::cancel_delayed : &erasure_job::inspect_candidates;
  }

  // --- erasing them ---

  void cancel_delayed() {
    members_.clear();
    for (const auto& level : levels_) members_.insert(members_.end(), level.begin(), level.end());
    in_pages(members_, [this](const json::object& fields) { ask_scheduler(fields); });
    // After an interruption, nothing would lead to the letters of the children.
    if (levels_.size() > 1) remove_letters();
    next_ = &erasure_job::erase_last_level;
  }

  void erase_last_level() {
    if (levels_.empty()) {
      remove_letters();
      if (!candidates_.empty()) next_ = &erasure_job::inspect_candidates;
      return;
    }
    ask_actors("erase", levels_.back());
    levels_.pop_back();
    next_ = &erasure_job::erase_last_level;
  }

  void remove_letters() {
    std::map<std::string, names> by_kind;
    for (const auto& name : members_) by_kind[std::string{kind_in_name(name)}].push_back(name);
    for (const auto& one : by_kind)
      in_pages(one.second, [&](const json::object& fields) { ask_dead_letter_queues(one.first, fields); });
  }

  void finish() const {
    json::object out{{"next", nullptr}};
    if (has_more_) out["next"] = name_for_json(*page_.rbegin());
    for (const auto& [name, count] : counts_) out[name] = count;
    node_.log(node_context::severity::info,
              one_line((asked_.user.empty() ? "the node's program" : "user " + in_quotes(asked_.user)) +
                       " has forgotten " + (asked_.is_prefix ? "actors with the prefix " : "") +
                       in_quotes(asked_.name) + (asked_.has_all_traces ? " with all traces" : "")));
    done_({std::move(out)});
  }

  node_context& node_;
  const erasure_request asked_;
  const control::completion done_;

  std::deque<task> tasks_;
  std::optional<json::object> answer_;    // to the first task
  phase next_ = &erasure_job::find_page;  // follows the last task

  std::set<std::string> page_, workflows_;
  bool has_more_ = false;
  std::map<std::string, evidence> candidates_, inspected_;
  std::map<std::string, std::string> parents_;  // has all actors that the job erases
  std::vector<names> levels_;                   // those that are not erased yet, the parents first
  names new_runs_, members_;
  std::map<std::string, std::uint64_t> counts_{
      {"forgotten", 0}, {"messages", 0}, {"replies", 0}, {"dead_letters", 0}};
};

}  // namespace

void start_erasure(node_context& node, erasure_request request, const control::completion& done) {
  std::make_shared<erasure_job>(node, std::move(request), done)->resume();
}

}  // namespace posthorn::states
