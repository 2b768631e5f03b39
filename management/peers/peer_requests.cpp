#include "management/peers/peer_requests.hpp"

#include "base/readable_text.hpp"

#include <random>
#include <vector>

namespace posthorn::peers {
namespace {

// A node that is behind the sender's schema waits so long for it, and looks so often. Then it goes on with what it has.
constexpr std::chrono::milliseconds schema_wait_max{700}, schema_interval{2};
// A larger frame would hold up the messages of clients on the same connection for too long.
constexpr std::size_t management_size_max = std::size_t{200} << 20;

}  // namespace

// The ids begin by chance, so that an answer to this node's previous run fits no question.
peer_requests::peer_requests(cluster::cluster_node& part, std::shared_ptr<peer_executor> at, answerer answer)
    : part_{part},
      desk_{std::move(at)},
      answer_{std::move(answer)},
      last_id_{std::uint64_t{std::random_device{}()} << 31U} {}

void peer_requests::ask(question what) {
  const auto id = ++last_id_;
  const auto to = what.to;
  const auto fill = std::exchange(what.fill, nullptr);
  const auto until = clock::now() + what.within;
  if (what.is_actor_call) ++actor_call_count_;
  open_.emplace(id, open_question{std::move(what), until});
  if (open_.size() - actor_call_count_ > open_max)
    return fail(id, "was not contacted because too many requests are pending: try again");
  send(to, id, false, fill);
}

void peer_requests::send(node_number to, std::uint64_t id, bool is_answer, const filler& fill) {
  auto made = std::make_shared<cluster::frame>(cluster::make_frame<wire::Management>([&](auto root) {
    root.setId(id);
    root.setIsAnswer(is_answer);
    root.setSchemaIndex(part_.schema_index());
    fill(root);
  }));
  if (made->head.asBytes().size() > management_size_max) {
    const std::string why = "must be contacted directly: the data is too large for the link between nodes";
    if (!is_answer) return fail(id, why);
    return send(to, id, true, [&](auto root) { root.setFailure(cluster::as_data(why)); });
  }
  auto& network = part_.network();
  network.post([this, &network, at = desk_, to, id, is_answer, made = std::move(made)] {
    const bool is_up = network.is_up(to);
    if (is_answer || (is_up && network.has_room(to, cluster::topic::management)))
      return network.send(to, cluster::topic::management, std::move(*made));
    at->post([this, id, is_up] { fail(id, is_up ? "has a congested link: try again" : "is down"); });
  });
}

void peer_requests::on_frame(node_number from, const std::shared_ptr<cluster::frame>& what) {
  take(from, what, clock::now() + schema_wait_max);
}

void peer_requests::take(node_number from, const std::shared_ptr<cluster::frame>& what,
                         clock::time_point at_latest) {
  const auto read = cluster::read_frame<wire::Management>(*what, [&](wire::Management::Reader told) {
    if (part_.schema_index() < told.getSchemaIndex() && clock::now() < at_latest)
      return desk_->after(schema_interval, [this, from, what, at_latest] { take(from, what, at_latest); });
    if (told.getIsAnswer()) return take_answer(from, told);
    answer_(told, [this, at = desk_, from, id = told.getId()](filler fill) {
      at->post([this, from, id, fill = std::move(fill)] { send(from, id, true, fill); });
    });
  });
  if (read) return;
  auto& network = part_.network();
  network.post([&network, from, why = read.error().text] { network.drop(from, why); });
}

void peer_requests::take_answer(node_number from, wire::Management::Reader told) {
  const auto found = open_.find(told.getId());
  if (found == open_.end() || found->second.what.to != from) return;
  if (told.which() != found->second.what.expected)
    return fail(told.getId(),
                told.isFailure() ? cluster::text_of(told.getFailure()) : "could not parse the request",
                static_cast<error_detail>(told.getFailureDetail()));
  found->second.what.on_answer(told);
  if (found->second.what.is_actor_call) --actor_call_count_;
  open_.erase(found);
}

void peer_requests::fail(std::uint64_t id, const std::string& why, error_detail detail) {
  const auto found = open_.extract(id);
  if (!found) return;
  const auto& what = found.mapped().what;
  if (what.is_actor_call) --actor_call_count_;
  const auto members = part_.group().members();
  const auto* const who = members->find(what.to);
  what.on_failure(error{errc::overloaded,
                        who == nullptr ? "the node is no longer a member of the cluster"
                                       : "the node " + in_quotes(who->name) + ' ' + why,
                        detail});
}

void peer_requests::end_all(std::optional<node_number> to, const std::string& why) {
  std::vector<std::uint64_t> ended;
  for (const auto& [id, one] : open_) {
    if (!to || one.what.to == *to) ended.push_back(id);
  }
  for (const auto id : ended) fail(id, why);
}

void peer_requests::end_overdue() {
  const auto now = clock::now();
  std::vector<std::uint64_t> ended;
  for (const auto& [id, one] : open_) {
    if (one.until <= now) ended.push_back(id);
  }
  for (const auto id : ended) fail(id, "did not reply in time; the request may still take effect");
}

}  // namespace posthorn::peers
