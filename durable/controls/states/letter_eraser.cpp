#include "durable/controls/states/letter_eraser.hpp"

#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/controls/states/state_requests.hpp"
#include "durable/kinds/stored_actors.hpp"
#include "durable/state/actor_erasure.hpp"
#include "durable/state/actor_line.hpp"

#include <atomic>

namespace posthorn::states {

namespace {

constexpr std::size_t actors_per_pass_max = 1000, actors_waiting_max = 10'000;

}  // namespace

struct letter_eraser::pass {
  std::string queue{};
  ids_by_actor actors{};
  boost::json::object request{};
  std::atomic<std::size_t> unreported_count{1};
};

void letter_eraser::add(const std::string& queue, const std::string& actor, const std::string& id) {
  {
    const std::lock_guard guard{mutex_};
    const auto [own, is_new] = waiting_.try_emplace(queue);
    if (own->second.size() < actors_waiting_max) own->second[actor] = id;
    if (!is_new) return;
  }
  start_pass(queue);
}

void letter_eraser::start_pass(const std::string& queue) {
  const auto next = std::make_shared<pass>();
  next->queue = queue;
  {
    const std::lock_guard guard{mutex_};
    auto& waiting = waiting_.at(queue);
    if (waiting.empty() || node_.stopping) return void(waiting_.erase(queue));
    while (!waiting.empty() && next->actors.size() < actors_per_pass_max)
      next->actors.insert(waiting.extract(waiting.begin()));
  }
  boost::json::array names, ids;
  for (const auto& [actor, id] : next->actors) {
    names.emplace_back(name_for_json(actor));
    ids.emplace_back(id);
  }
  next->request = {{"states", "erase"}, {"step", "letters"}, {"queue", queue}};
  next->request["names"] = std::move(names);
  next->request["spared"] = std::move(ids);
  ask(next);
}

void letter_eraser::ask(const std::shared_ptr<pass>& open) {
  const auto vhost = node_.actors_vhost.lock();
  const auto where = vhost ? vhost->snapshot() : nullptr;
  const auto* const queue = where ? where->find_queue(open->queue) : nullptr;
  const auto leader = queue != nullptr ? leader_of_queue(node_, **queue) : std::nullopt;
  if (!leader) return end_pass(*open);
  ask_leader(node_, *leader, open->request,
             [self = shared_from_this(), open](const result<boost::json::object>& answer) {
               if (!answer) return self->end_pass(*open);
               // A consumer holds a letter of these actors.
               if (const auto* const held = part(*answer, "names").if_array()) {
                 for (const auto& one : *held) open->actors.erase(name_from_json(one.as_string()));
               }
               const auto* const next = part(*answer, "next").if_object();
               if (next == nullptr) return self->notify_actors(open);
               open->request["from"] = number_at(*next, "from");
               self->ask(open);
             });
}

void letter_eraser::notify_actors(const std::shared_ptr<pass>& open) {
  const auto one_less = [self = shared_from_this(), open](const result<void>&) {
    if (--open->unreported_count == 0) self->end_pass(*open);
  };
  open->unreported_count += open->actors.size();
  for (const auto& [actor, id] : open->actors) {
    const auto command = std::make_shared<actor_command>(order_text::verb::letters_erased, one_less);
    command->erasure = std::make_shared<actor_erasure>(actor_erasure{.position = id});
    stored_actors_of(node_).give(actor, command);
  }
  one_less({});
}

void letter_eraser::end_pass(const pass& ended) {
  {
    // An actor may have repeated its request during the pass. By now, it may no longer mark its new letters.
    const std::lock_guard guard{mutex_};
    std::erase_if(waiting_.at(ended.queue), [&ended](const auto& one) {
      const auto served = ended.actors.find(one.first);
      return served != ended.actors.end() && served->second == one.second;
    });
  }
  start_pass(ended.queue);
}

}  // namespace posthorn::states
