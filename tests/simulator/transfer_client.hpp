// A connection to a simulated node that commits transfers as a gateway does. It outlives its node.
#pragma once

#include "broker/interfaces/transactions.hpp"
#include "broker/queues/queue_port.hpp"
#include "cluster/simulator/world.hpp"
#include "durable/actor_registry.hpp"
#include "mailbox/message/properties.hpp"
#include "tests/simulator/transfer_ledger.hpp"

namespace posthorn::cluster::simulated::transfers {

// Entries for this queue are published to a durable actor, which sends them on.
inline constexpr const char* audited_queue = "audited";

class transfer_client {
public:
  transfer_client(timeline& time, transfer_ledger& book, broker& node)
      : time_{time},
        book_{book},
        node_{node},
        id_{node_context::next_id<connection_id>(node.context().last_connection)} {
    self_ = node.system().spawn([this](connection_actor::pointer) -> connection_actor::behavior_type {
      return {[this](deliver& come) { on_deliver(come); },
              [this](settled& come) { on_settled(come); },
              [this](reply& come) { on_reply(come); },
              [](consumer_cancelled&) {},
              [](close_connection&) {},
              [](alarm_changed&) {}};
    });
  }

  // Call it before the node crashes.
  void end() {
    for (auto& [token, one] : open_) one.record->reported = transaction_outcome::unknown;
    open_.clear();
    self_ = nullptr;
  }

  // Returns null if the node does not know the queue yet.
  [[nodiscard]] queue_ptr find(const std::string& name) const {
    const auto known = node_.find_vhost("/")->snapshot();
    const auto* queue = known->find_queue(name);
    return queue == nullptr ? nullptr : *queue;
  }

  void declare(const std::string& name, const field_table& arguments) {
    declare_queue command;
    command.name = name;
    command.durable = true;
    command.by = id_;
    encode_table(arguments, command.arguments);
    command.arguments.erase(0, 4);  // These bytes are the table's length.
    node_.find_vhost("/")->post(topology_request{self_, 0, std::move(command)});
  }

  void mint(const std::string& source, std::size_t count) {
    publish_batch batch{self_, id_, {}};
    for (; batch.messages.size() < count; book_.sources_of_coins.push_back(source))
      batch.messages.push_back(
          {numbered(source, book_.sources_of_coins.size()), {id_.value << 16U}, ++published_});
    port_of(*find(source)).post(std::move(batch));
  }

  const transfer_record& start(transfer_plan plan) {
    auto& record = book_.records.emplace_back(transfer_record{book_.records.size(), std::move(plan)});
    time_.say("transfer " + std::to_string(record.number) + " begins");
    const request_token token = record.number + 1;
    open_[token].record = &record;
    proceed(token);
    return record;
  }

  // Copies all messages of the queue into the ledger.
  void read(const std::string& name) {
    const auto reader = next_consumer();
    readers_[reader] = name;
    consume request{self_, id_, 0, {reader, 60'000, true, 1 << 24}};
    request.reading = std::make_shared<stream_reading>(stream_reading{{stream_start::from::first}, {}});
    port_of(*find(name)).post(std::move(request));
  }

  [[nodiscard]] bool is_idle() const { return open_.empty() && confirmed_ == published_; }

private:
  struct taken {
    consumer_id holder{};
    std::vector<held_answer> answers;
  };
  struct open_transfer {
    transfer_record* record = nullptr;
    std::map<std::string, taken> sources;
  };

  static envelope_ptr numbered(const std::string& key, std::uint64_t number) {
    basic_properties properties;
    properties.delivery_mode = std::uint8_t{2};
    properties.content_type = "application/json";
    properties.type = "Entry";
    std::string encoded;
    encode_properties(properties, encoded);
    const auto body = std::to_string(number);
    return make_envelope("", key, std::as_bytes(std::span{encoded}), /*persistent=*/true,
                         std::as_bytes(std::span{body}));
  }

  static std::uint64_t number_of(const delivery& one) {
    const auto body = one.message->body();
    return std::stoull(std::string{reinterpret_cast<const char*>(body.data()), body.size()});
  }

  consumer_id next_consumer() { return node_context::next_id<consumer_id>(node_.context().last_consumer); }

  void proceed(request_token token) {
    auto& [record, sources] = open_.at(token);
    if (record->coins.size() == record->plan.sources.size()) return commit(token);
    const auto& name = record->plan.sources[record->coins.size()];
    if (!sources.contains(name)) sources[name].holder = next_consumer();
    port_of(*find(name)).post(fetch_message{self_, id_, token, sources[name].holder, true});
  }

  void on_reply(const reply& come) {
    if (!open_.contains(come.token)) return;
    const auto* got = std::get_if<fetched>(&come.what);
    if (got == nullptr || !got->message) return finish(come.token, transaction_outcome::aborted);
    auto& [record, sources] = open_.at(come.token);
    auto& from = sources.at(record->plan.sources.at(record->coins.size()));
    record->coins.push_back(number_of(*got->message));
    const bool rejects = record->plan.rejects_last && record->coins.size() == record->plan.sources.size();
    const auto at = got->message->at;
    from.answers.push_back({from.holder, rejects ? outcome::rejected : outcome::acknowledged, {{at, at}}});
    proceed(come.token);
  }

  void commit(request_token token) {
    const auto& [record, sources] = open_.at(token);
    transaction_work work{"/", {}, {}};
    for (const auto& [name, from] : sources) work.sources.push_back({find(name), from.answers});
    for (const auto& name : record->plan.targets) {
      auto& to = work.targets.emplace_back();
      to.queue = name == audited_queue ? node_.context().actors->definition_of("auditor/1") : find(name);
      if (!node_.context().transaction_manager->takes(*to.queue)) time_.fail("each target takes part", name);
      for (const auto entry : record->entries()) to.messages.push_back(numbered(to.queue->name, entry));
    }
    node_.context().transaction_manager->commit(std::move(work), [this, token](const commit_result& how) {
      if (how.why) time_.say(how.why->text);
      if (self_) finish(token, how.is);
    });
  }

  void finish(request_token token, transaction_outcome how) {
    const auto ended = open_.extract(token);
    if (ended.empty()) return time_.fail("a commit ends once", std::to_string(token - 1));
    const auto& [record, sources] = ended.mapped();
    const bool is_committed = how == transaction_outcome::committed;
    record->reported = how;
    time_.say("transfer " + std::to_string(record->number) + (is_committed ? " is confirmed" : " fails"));
    for (const auto& [name, from] : sources) {
      if (is_committed && !record->plan.disconnects) port_of(*find(name)).post(answer_held{from.answers, {}});
      port_of(*find(name)).post(release_holders{{from.holder}});
    }
  }

  void on_deliver(const deliver& come) {
    for (const auto& one : come.deliveries) book_.content[readers_.at(one.to)].push_back(number_of(one));
  }

  void on_settled(const settled& come) {
    for (const auto& range : come.settlements)
      confirmed_ += range.rejected ? 0 : range.last - range.first + 1;
  }

  timeline& time_;
  transfer_ledger& book_;
  broker& node_;
  const connection_id id_;
  connection_actor self_;  // Null once the node has crashed.
  std::map<request_token, open_transfer> open_;
  std::map<consumer_id, std::string> readers_;
  std::uint64_t published_ = 0, confirmed_ = 0;
};

}  // namespace posthorn::cluster::simulated::transfers
