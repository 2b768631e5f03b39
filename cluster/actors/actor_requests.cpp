#include "cluster/actors/actor_requests.hpp"

#include "durable/actor_registry.hpp"
#include "durable/controls/search/run_search.hpp"
#include "durable/controls/states/state_requests.hpp"
#include "durable/kinds/forgetting.hpp"
#include "durable/state/history.hpp"

#include <boost/asio/post.hpp>

#include <algorithm>
#include <iterator>
#include <utility>

namespace posthorn::cluster {

namespace {

error node_is_down(const std::string& node) {
  return {errc::unreachable, "node '" + node + "' is down: try again when it is back"};
}

result<void> check_leads_group(const node_context& node, group_id group, std::string_view name) {
  if (group == group_id{} || node.actors->lead_of(group)) return {};
  return error{errc::unreachable,
               "the group of '" + std::string{name} + "' currently has no leader: try again later"};
}

}  // namespace

result<actor_state> led_state(const node_context& node, std::string_view name) {
  if (const auto leads = check_leads_group(node, node.actors->group_of(name), name); !leads)
    return leads.error();
  auto found = node.store.read_state(actor_registry::path_of(name));
  if (!found) return found.error();
  return with_all_events(node, std::move(*found).value_or(actor_state{}));
}

result<std::vector<std::string>> led_names(const node_context& node, const actor_selection& which,
                                           const std::vector<group_id>& shards) {
  const auto& prefix = which.prefix;
  for (const auto group : shards.empty() ? std::vector<group_id>(1, node.actors->group_of(prefix)) : shards) {
    if (const auto leads = check_leads_group(node, group, prefix); !leads) return leads.error();
  }
  return node.actors->names(which, shards);
}

result<std::vector<history_event>> led_history(const node_context& node, std::string_view name,
                                               std::uint64_t from, std::size_t count_max) {
  if (const auto leads = check_leads_group(node, node.actors->group_of(name), name); !leads)
    return leads.error();
  return history_of(node, name, from, count_max);
}

// --- the node that asks -------------------------------------------------------------------------------------------

std::uint64_t actor_requests::send(const open_question& asked, actor_session::filler question) {
  const auto id = network_->next_id();
  const bool is_posted = network_->post([this, id, asked, fill = std::move(question)] {
    auto* to = network_->session_with(asked.node);
    if (to == nullptr) return asked.done(node_is_down(asked.node));
    open_.emplace(id, asked);
    to->send(id, fill);
  });
  if (!is_posted) asked.done(overloaded("the node is stopping"));
  return id;
}

result<actor_requests::answer> actor_requests::ask(const std::string& node, actor_session::filler question) {
  const auto promise = std::make_shared<std::promise<result<answer>>>();
  auto answered = promise->get_future();
  const auto id = send({node, [promise](result<answer> given) { promise->set_value(std::move(given)); }},
                       std::move(question));
  if (answered.wait_for(wait_max) == std::future_status::ready) return answered.get();
  network_->post([this, id] { open_.erase(id); });
  return overloaded("node '" + node + "' did not reply in time: try again later");
}

result<bool> actor_requests::has_path(const std::string& node, const std::string& path) {
  const auto given = ask(node, [path](auto out) { out.setAskPath(as_data(path)); });
  if (!given) return given.error();
  return given->found;
}

result<actor_state> actor_requests::state(const std::string& node, const std::string& name) {
  auto given = ask(node, [name](auto out) { out.setAskState(as_data(name)); });
  if (!given) return given.error();
  return std::move(given->state);
}

result<std::vector<std::string>> actor_requests::names(const std::string& node, actor_selection which,
                                                       const std::vector<group_id>& shards) {
  std::vector<std::string> all;
  while (all.size() < which.count_max) {
    const auto count = std::min(names_max, which.count_max - all.size());
    const auto given = ask(node, [which, count, shards](auto out) {
      auto question = out.initAskNames();
      question.setPrefix(as_data(which.prefix));
      question.setAfter(as_data(which.after));
      question.setIndex(as_data(which.index));
      question.setValue(as_data(which.value));
      question.setCountMax(static_cast<std::uint32_t>(count));
      auto led = question.initShards(static_cast<unsigned>(shards.size()));
      for (unsigned index = 0; index < led.size(); ++index) led.set(index, shards[index].value);
    });
    if (!given) return given.error();
    all.insert(all.end(), given->names.begin(), given->names.end());
    if (given->names.size() < count) break;
    which.after = all.back();
  }
  return all;
}

result<std::vector<history_event>> actor_requests::history(const std::string& node, const std::string& name,
                                                           std::uint64_t from, std::size_t count_max) {
  std::vector<history_event> all;
  while (all.size() < count_max) {
    auto given = ask(node, [name, from, count = std::min(names_max, count_max - all.size())](auto out) {
      auto question = out.initAskHistory();
      question.setName(as_data(name));
      question.setFrom(from);
      question.setCountMax(static_cast<std::uint32_t>(count));
    });
    if (!given) return given.error();
    if (given->events.empty()) break;
    std::move(given->events.begin(), given->events.end(), std::back_inserter(all));
    from = all.back().number + 1;
  }
  return all;
}

result<std::vector<std::string>> actor_requests::forget(const std::string& node,
                                                        const std::vector<std::string>& names) {
  auto given = ask(node, [names](auto out) {
    auto list = out.initAskForget(static_cast<unsigned>(names.size()));
    for (unsigned index = 0; index < list.size(); ++index) list.set(index, as_data(names[index]));
  });
  if (!given) return given.error();
  return std::move(given->names);
}

void actor_requests::search_runs(const std::string& node, const std::string& query,
                                 const std::function<void(result<std::string>)>& done) {
  const auto take = [done](const result<answer>& given) {
    if (!given) return done(given.error());
    done(std::string{reinterpret_cast<const char*>(given->state.state.data()), given->state.state.size()});
  };
  send({node, take}, [query](auto out) { out.setAskRuns(as_data(query)); });
}

void actor_requests::on_answer(std::uint64_t id, wire::PlainFrame::Answer::Reader given) {
  result<answer> read = answer{.found = given.getFound()};
  const auto octets = std::as_bytes(std::span{given.getState().begin(), given.getState().size()});
  read->state.state.assign(octets.begin(), octets.end());
  read->state.type = given.getStateType();
  for (const auto name : given.getNames()) read->names.push_back(text_of(name));
  for (const auto event : given.getEvents()) {
    const auto body = std::as_bytes(std::span{event.getBody().begin(), event.getBody().size()});
    read->events.push_back({event.getNumber(), text_of(event.getType()), {body.begin(), body.end()}});
  }
  if (given.getErrorCode() != 0)
    read = error{std::min(static_cast<errc>(given.getErrorCode()), errc::corrupted),
                 text_of(given.getErrorText())};
  if (const auto asked = open_.extract(id)) asked.mapped().done(std::move(read));
}

void actor_requests::on_down(const actor_session& with) {
  for (auto next = open_.begin(); next != open_.end();) {
    const auto one = next++;
    if (one->second.node != with.name()) continue;
    one->second.done(node_is_down(with.name()));
    open_.erase(one);
  }
}

// --- the node that answers ----------------------------------------------------------------------------------------

void actor_requests::reply(actor_session& to, std::uint64_t id, const result<answer>& with) {
  to.send(id, [&with](wire::PlainFrame::Builder out) {
    auto given = out.initAnswer();
    if (!with) {
      given.setErrorCode(static_cast<std::uint8_t>(with.error().code));
      given.setErrorText(as_data(with.error().text));
      return;
    }
    given.setFound(with->found);
    const auto& octets = with->state.state;
    if (!octets.empty()) given.setState({reinterpret_cast<const kj::byte*>(octets.data()), octets.size()});
    given.setStateType(with->state.type);
    auto list = given.initNames(static_cast<unsigned>(with->names.size()));
    for (unsigned index = 0; index < list.size(); ++index) list.set(index, as_data(with->names[index]));
    auto events = given.initEvents(static_cast<unsigned>(with->events.size()));
    for (unsigned index = 0; index < events.size(); ++index) {
      const auto& one = with->events[index];
      events[index].setNumber(one.number);
      events[index].setType(as_data(one.type));
      events[index].setBody({reinterpret_cast<const kj::byte*>(one.body.data()), one.body.size()});
    }
  });
}

void actor_requests::read_for(actor_session& from, std::uint64_t id, std::function<result<answer>()> read) {
  if (read_count_ >= reads_max)
    return reply(from, id, overloaded("the actor's node has too many pending reads: try again later"));
  ++read_count_;
  if (!reader_) reader_.emplace(1);
  boost::asio::post(*reader_, [this, to = from.shared_from_this(), id, work = std::move(read)] {
    network_->post([this, to, id, given = work()] {
      --read_count_;
      reply(*to, id, given);
    });
  });
}

void actor_requests::on_ask_path(actor_session& from, std::uint64_t id, const std::string& path) {
  reply(from, id, answer{.found = network_->find_own(path).has_value()});
}

void actor_requests::on_ask_state(actor_session& from, std::uint64_t id, const std::string& name) {
  read_for(from, id, [&node = network_->node, name]() -> result<answer> {
    auto found = led_state(node, name);
    if (!found) return found.error();
    if (found->state.size() > packed_message::size_max)
      return refused("the state of '" + name +
                     "' is too large for another node to read: ask the actor for a part of it");
    return answer{.state = std::move(*found)};
  });
}

void actor_requests::on_ask_names(actor_session& from, std::uint64_t id,
                                  wire::PlainFrame::AskNames::Reader question) {
  std::vector<group_id> shards;
  for (const auto shard : question.getShards()) shards.push_back({shard});
  const actor_selection which{text_of(question.getPrefix()), text_of(question.getAfter()),
                              std::min<std::size_t>(question.getCountMax(), names_max),
                              text_of(question.getIndex()), text_of(question.getValue())};
  read_for(from, id, [&node = network_->node, shards, which]() -> result<answer> {
    auto found = led_names(node, which, shards);
    if (!found) return found.error();
    return answer{.names = std::move(*found)};
  });
}

void actor_requests::on_ask_history(actor_session& from, std::uint64_t id,
                                    wire::PlainFrame::AskHistory::Reader question) {
  read_for(from, id,
           [&node = network_->node, name = text_of(question.getName()), first = question.getFrom(),
            count = std::min<std::size_t>(question.getCountMax(), names_max)]() -> result<answer> {
             auto found = led_history(node, name, first, count);
             if (!found) return found.error();
             answer out;
             std::size_t size = 0;
             for (auto& one : *found) {
               if ((size += one.body.size()) > packed_message::size_max) break;
               out.events.push_back(std::move(one));
             }
             if (out.events.empty() && !found->empty())
               return refused("an event of '" + name + "' is too large for another node to read");
             return out;
           });
}

void actor_requests::on_ask_runs(actor_session& from, std::uint64_t id, const std::string& query) {
  const auto take = [network = network_, to = from.weak_from_this(), id](const result<std::string>& page) {
    network->post([to, id, page] {
      const auto session = to.lock();
      if (!session) return;
      if (!page) return reply(*session, id, page.error());
      const auto bytes = std::as_bytes(std::span{*page});
      answer out;
      out.state.state.assign(bytes.begin(), bytes.end());
      reply(*session, id, out);
    });
  };
  states::is_state_request(query) ? states::answer_peer(network_->node, query, take)
                                  : search::search_for_peer(network_->node, query, take);
}

void actor_requests::on_ask_forget(actor_session& from, std::uint64_t id,
                                   capnp::List<capnp::Data>::Reader names) {
  if (names.size() > forgotten_at_once_max)
    return reply(from, id, refused("too many actors are named at once"));
  std::vector<std::string> all;
  for (const auto name : names) all.push_back(text_of(name));
  read_for(from, id, [&node = network_->node, all]() -> result<answer> {
    auto forgotten = forget_actors(node, all);
    if (!forgotten) return forgotten.error();
    return answer{.names = std::move(*forgotten)};
  });
}

}  // namespace posthorn::cluster
