#include "tests/simulator/client.hpp"

#include "durable/actor_registry.hpp"
#include "durable/turns/turn.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/routing/stream_arguments.hpp"

namespace posthorn::cluster::simulated {

namespace {

constexpr const char* counter_name = "counter/1";

field_table arguments_for(target which) {
  if (which == target::mirrored || which == target::plain) return {};
  if (which == target::stream) return {{"x-queue-type", field_value::of_string("stream")}};
  field_table out{{"x-queue-type", field_value::of_string("quorum")},
                  {"x-delivery-limit", field_value::of_int(1000)}};
  if (which == target::work) {
    out.add("x-dead-letter-exchange", field_value::of_string(""));
    out.add("x-dead-letter-routing-key", field_value::of_string("dead"));
  } else if (which == target::single) {
    out.add("x-single-active-consumer", field_value::of_bool(true));
  } else if (which == target::bounded) {
    out.add("x-max-length", field_value::of_int(2));
    out.add("x-overflow", field_value::of_string("reject-publish"));
  }
  return out;
}

declare_queue declaration(std::string name, target like, connection_id by) {
  declare_queue command;
  command.name = std::move(name);
  command.durable = true;
  command.by = by;
  encode_table(arguments_for(like), command.arguments);
  command.arguments.erase(0, 4);  // the table's length stands there
  return command;
}

std::uint64_t id_in(std::span<const std::byte> body) {
  return std::stoull(std::string{reinterpret_cast<const char*>(body.data()), body.size()});
}

// The state is a flat Cap'n Proto message whose root has one word, the count of turns.
void count_turn(raw_turn& turn, std::span<const std::byte> body, body_format) {
  std::array<std::uint64_t, 3> state{std::uint64_t{2} << 32U, std::uint64_t{1} << 32U, 0};
  const auto bytes = std::as_writable_bytes(std::span{state});
  if (turn.state_bytes().size() == bytes.size())
    std::memcpy(bytes.data(), turn.state_bytes().data(), bytes.size());
  const auto sent = std::to_string(id_in(body)) + "." + std::to_string(++state[2]);
  turn.set_state_bytes({bytes.begin(), bytes.end()});
  turn.send_raw("turns", {"Counted", std::as_bytes(std::span{sent}), body_format::json});
}

envelope_ptr message_for(target to, std::uint64_t id, dice& chance) {
  const bool is_persistent = to != target::work || chance.one_in(2);
  basic_properties properties;
  properties.delivery_mode = static_cast<std::uint8_t>(is_persistent ? 2 : 1);
  properties.content_type = "application/json";
  properties.type = "Count";
  std::string encoded;
  encode_properties(properties, encoded);
  const auto body = std::to_string(id) + std::string(1 + chance.below(chance.one_in(40) ? 20'000 : 50), ' ');
  return make_envelope("", to == target::turns ? counter_name : name_of(to),
                       std::as_bytes(std::span{encoded}), is_persistent, std::as_bytes(std::span{body}));
}

}  // namespace

node_client::node_client(timeline& time, ledger& book, process& on)
    : time_{time},
      book_{book},
      on_{on},
      id_{node_context::next_id<connection_id>(on.node->context().last_connection)} {
  self_ = on.node->system().spawn([this](connection_actor::pointer self) -> connection_actor::behavior_type {
    self->set_exception_handler([this](std::exception_ptr& thrown) {
      time_.fail("a client hears only of what it knows", to_string(failure_of(thrown)));
      return failure_of(thrown);
    });
    return {[this](deliver& come) { on_deliver(come); },
            [this](settled& come) { on_settled(come); },
            [this](reply& come) { on_reply(come); },
            [this](consumer_cancelled& come) { on_cancelled(come); },
            [this](close_connection& come) { time_.fail("a client keeps its connection", come.reason); },
            [](alarm_changed&) {}};
  });
}

void node_client::end() {
  withheld_ = {};
  for (auto& [id, one] : takers_) one.port.reset();
  self_ = nullptr;
}

request_token node_client::ask(std::function<void(const reply&)> then) {
  asked_[++last_token_] = std::move(then);
  return last_token_;
}

request_token node_client::ask_for(taker& who, std::function<void(const reply&)> then, ms since) {
  return ask([this, &who, told = std::move(then), begun = std::min(since, time_.now)](const reply& come) {
    if (!who.is_open) return;
    const auto* no = std::get_if<refusal>(&come.what);
    if (no == nullptr) return told(come);
    book_.on_cancelled(who, no->text, begun);
    close(who);
  });
}

void node_client::on_reply(const reply& come) {
  if (!self_) return;
  const auto asked = asked_.extract(come.token);
  if (asked.empty()) return time_.fail("a request is answered once", name_at(on_.place));
  asked.mapped()(come);
}

void node_client::declare(target which) { change_topology(declaration(name_of(which), which, id_)); }

void node_client::change_topology(decltype(topology_request::command) command) {
  const auto token = ask([this](const reply& come) {
    if (const auto* no = std::get_if<refusal>(&come.what)) time_.fail("a queue can be declared", no->text);
  });
  on_.node->find_vhost("/")->post(topology_request{self_, token, std::move(command)});
}

std::shared_ptr<queue_port> node_client::find(target which) const {
  const auto known = on_.node->find_vhost("/")->snapshot();
  const auto* queue = known->find_queue(name_of(which));
  return queue == nullptr ? nullptr : port_of(**queue).shared_from_this();
}

void node_client::add_kind() {
  const auto kind = std::make_shared<actor_kind>();
  kind->name = "counter";
  kind->handlers["Due"] = count_turn;
  kind->handlers["Count"] = [](raw_turn& turn, std::span<const std::byte> body, body_format format) {
    const auto id = id_in(body);
    if (!is_put_off(id)) return count_turn(turn, body, format);
    turn.remind_raw(std::to_string(id), ms{id * 7 % 400}, {"Due", body, format}, 0ms);
  };
  kind->idle_after = 400ms;
  if (const auto added = on_.node->context().actors->add({kind}); !added)
    time_.fail("a kind can be added", added.error().text);
}

void node_client::use_passing_queue() {
  const auto vhost = on_.node->find_vhost("/");
  const auto known = vhost->snapshot();
  const auto* queue = known->find_queue("passing");
  const auto token = [this](const std::string& verb) {
    time_.say(name_at(on_.place) + " " + verb + " the passing queue");
    return ask([this](const reply&) { time_.say(name_at(on_.place) + " hears of the passing queue"); });
  };
  if (queue == nullptr) {
    const auto like = time_.chance.one_in(3) ? target::stream : target::dead;
    vhost->post(topology_request{self_, token("declares"), declaration("passing", like, id_)});
  } else if (time_.chance.one_in(2)) {
    port_of(**queue).post(publish_batch{
        self_, id_, {{message_for(target::dead, 0, time_.chance), {id_.value << 16U}, ++last_token_}}});
  } else if (time_.chance.one_in(3)) {
    port_of(**queue).post(purge_queue{self_, token("purges")});
  } else {
    port_of(**queue).post(delete_queue{self_, token("deletes")});
  }
}

// --- publishing ---

void node_client::publish(target to, std::size_t count) {
  const auto port = to == target::turns ? on_.node->context().actors->find(counter_name) : find(to);
  if (!port) return time_.fail("every node knows every queue", name_of(to));
  publish_batch batch{self_, id_, {}};
  while (batch.messages.size() < count) {
    const auto id = published_.emplace_back(book_.on_publish(on_, to));
    batch.messages.push_back({message_for(to, id, time_.chance), {id_.value << 16U | 1U}, published_.size()});
  }
  port->post(std::move(batch));
}

void node_client::on_settled(const settled& come) {
  for (const auto& range : come.settlements) {
    if (range.by.value % 2 == 0) continue;  // it is about the passing queue
    for (auto number = range.first; number <= range.last; ++number)
      book_.on_settled(published_.at(number - 1), range.rejected);
  }
}

// --- consuming ---

taker* node_client::open_taker(target which, bool fetches) {
  for (auto& [id, one] : takers_) {
    if (one.is_open && one.from == which && one.fetches == fetches) return &one;
  }
  return nullptr;
}

taker& node_client::add_taker(target which, bool fetches) {
  const auto id = node_context::next_id<consumer_id>(on_.node->context().last_consumer);
  time_.say(name_at(on_.place) + (fetches ? " fetches from " : " consumes ") + name_of(which) + " as " +
            std::to_string(id.value % 65536));
  auto& made =
      takers_.emplace(id, taker{on_, which, id, which != target::casual, fetches, find(which)}).first->second;
  book_.takers.push_back(&made);
  return made;
}

void node_client::consume_from(target which) {
  if (open_taker(which, false) != nullptr) return;
  auto& who = add_taker(which, false);
  const auto prefetch = which == target::stream ? 50 : who.acknowledges ? 1 + time_.chance.below(6) : 0;
  consume request{self_,
                  id_,
                  ask_for(who, [](const reply&) {}),
                  {who.id, static_cast<std::uint32_t>(prefetch), who.acknowledges, 16 * 1024}};
  if (which == target::stream)
    request.reading = std::make_shared<stream_reading>(stream_reading{{stream_start::from::first}, {}});
  who.port->post(std::move(request));
}

void node_client::fetch_from(target which) {
  auto* who = open_taker(which, true);
  if (who == nullptr) who = &add_taker(which, true);
  const auto token = ask_for(*who, [this, who](const reply& come) {
    if (const auto& got = std::get<fetched>(come.what).message) book_.on_delivery(*who, *got);
  });
  who->port->post(fetch_message{self_, id_, token, who->id, true});
}

void node_client::on_deliver(deliver& come) {
  if (!self_) return;
  if (!come.permit) return take(come.deliveries, false);
  withheld_.add(std::move(come));
  const auto needs_no_permit = [this](const delivery& one) {
    const auto& who = takers_.at(one.to);
    return !who.is_open || !who.acknowledges || who.from == target::stream;
  };
  take(withheld_.take_if(needs_no_permit), false);
  const auto decided = withheld_.take_decided(on_.node->context().now(), self_);
  take(decided.revoked, true);
  take(decided.valid, false);
}

void node_client::take(const std::vector<delivery>& all, bool is_revoked) {
  for (const auto& one : all) {
    auto& who = takers_.at(one.to);
    if (!who.is_open) continue;
    answer_held back{{}, {{who.id, static_cast<std::int64_t>(one.message->footprint())}}};
    if (is_revoked) {
      ++time_.totals["deliveries revoked"];
      time_.say(name_at(on_.place) + " releases " + name_of(who.from) + " at " +
                std::to_string(one.at.value) + " unseen");
      back.answers.push_back({who.id, outcome::released, {{one.at, one.at}}});
    } else {
      book_.on_delivery(who, one);
      if (!who.acknowledges || who.from == target::stream)
        book_.on_answer(who, one.at, outcome::acknowledged);
      if (who.from == target::stream)
        back.answers.push_back({who.id, outcome::acknowledged, {{one.at, one.at}}});
    }
    who.port->post(std::move(back));
  }
}

void node_client::answer(taker& by, sequence at, outcome how) {
  book_.on_answer(by, at, how);
  auto& since = uncommitted_since_.try_emplace(by.port->group, time_.now).first->second;
  since = std::min(since, by.got_at.at(at));
  by.port->post(answer_held{{{by.id, how, {{at, at}}}}, {}});
}

void node_client::answer_one() {
  auto& chance = time_.chance;
  std::vector<std::pair<taker*, sequence>> all;
  for (auto& [consumer, one] : takers_) {
    for (const auto& [at, id] : one.held) all.emplace_back(&one, at);
  }
  if (all.empty()) return;
  const auto [by, at] = all[chance.below(all.size())];
  if (chance.one_in(6)) return answer(*by, at, chance.one_in(2) ? outcome::returned : outcome::released);
  const auto id = by->held.find(at)->second;
  answer(*by, at, by->from == target::work && chance.one_in(2) ? outcome::rejected : outcome::acknowledged);
  if (by->from == target::plain || !chance.one_in(4)) return;
  const auto token = ask_for(
      *by, [this, from = by->from, id](const reply&) { book_.on_erased(from, id); },
      uncommitted_since_.extract(by->port->group).mapped());
  by->port->post(await_erased{self_, token});
}

void node_client::acknowledge_all() {
  for (auto& [id, one] : takers_) {
    while (!one.held.empty()) answer(one, one.held.begin()->first, outcome::acknowledged);
  }
}

void node_client::leave_one() {
  const auto which = static_cast<target>(time_.chance.below(target_names.size()));
  auto* who = open_taker(which, false);
  if (who == nullptr || which == target::stream) return;
  // A closed channel would lose the messages on their way that want no answer.
  if (who->acknowledges && time_.chance.one_in(2)) return close(*who);
  time_.say(name_at(on_.place) + " cancels " + std::to_string(who->id.value % 65536));
  who->cancels = true;
  who->port->post(cancel_consumer{self_, ask_for(*who, [this, who](const reply&) { close(*who); }), who->id});
}

void node_client::close(taker& who) {
  time_.say(name_at(on_.place) + " closes " + std::to_string(who.id.value % 65536));
  while (!who.held.empty()) book_.on_answer(who, who.held.begin()->first, outcome::released);
  who.is_open = false;
  who.closed_at = time_.now;
  who.port->post(release_holders{{who.id}});
}

void node_client::on_cancelled(const consumer_cancelled& come) {
  auto& who = takers_.at(come.consumer);
  if (!self_ || !who.is_open) return;
  book_.on_cancelled(who, "the consumer is cancelled", time_.now);
  close(who);
}

sequence node_client::stream_position() const {
  for (const auto& [id, one] : takers_) {
    if (one.is_open && one.from == target::stream) return one.last;
  }
  return {};
}

}  // namespace posthorn::cluster::simulated
