#include "broker/restore/stranded_messages.hpp"

#include "access/definitions/unlimited_queues.hpp"
#include "access/group_record.hpp"
#include "access/policy.hpp"
#include "actors/node_clock.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/outbox_order.hpp"
#include "broker/queues/queue_port.hpp"
#include "mailbox/message/addressed_message.hpp"
#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/routing/delayed.hpp"
#include "mailbox/routing/queue_arguments.hpp"
#include "persist/lmdb/keys.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <set>

namespace posthorn {

namespace {

bool is_filled_outbox(const std::pair<const mailbox_id, recovered_mailbox>& one) {
  return source_of(one.first) == id_source::outbox && one.second.count != 0;
}

// Returns the outboxes that have to be emptied before this one, in order.
result<std::vector<mailbox_id>> earlier_outboxes(store& in, const access_registry& access,
                                                 mailbox_id outbox) {
  std::vector<mailbox_id> out;
  if (!is_outbox_for_actors(outbox)) return out;
  const auto first = in.load(outbox, {{{1}, sequence_end}, 1, 0, true});
  if (!first) return first.error();
  if (first->empty()) return out;
  const auto letter = take_address(*first->front().message);
  if (!letter) return letter.error();
  // The id is a hash, so the sender is found by trying each.
  const auto try_sender = [&](node_number node, group_id group) {
    const auto all = outboxes_in_order(access, node, group, letter->to);
    if (const auto own = std::find(all.begin(), all.end(), outbox); own != all.end())
      out.assign(all.begin(), own);
  };
  for (const auto& group : access.groups()) try_sender({}, group->id);
  for (node_number node; out.empty() && node.value <= node_number_max; ++node.value) try_sender(node, {});
  return out;
}

class stranded_post {
public:
  stranded_post(store& in, recovered_store& recovered, const access_registry& access, std::int64_t now)
      : store_{in}, recovered_{recovered}, access_{access}, now_{now} {
    for (const auto& [name, vhost] : recovered.vhosts) {
      const auto rules = access.find_vhost(name);
      for (const auto& exchange : vhost.exchanges) vhosts_[exchange.id] = name;
      for (const auto& queue : vhost.queues) {
        vhosts_[queue.id] = name;
        const auto arguments = decode_table(as_key(queue.arguments));
        const auto given = arguments ? *arguments : field_table{};
        rules_[queue.id] = rules ? queue_rules_in(*rules, queue.name, given) : rules_of(given);
      }
    }
  }

  result<void> empty(mailbox_id outbox) {
    last_receipt_.reset();
    for (sequence next{1};;) {
      const auto letters = store_.load(outbox, {{next, sequence_end},
                                                load_request::count_most,
                                                load_request::size_most,
                                                true,
                                                /*as_stored=*/true});
      if (!letters) return letters.error();
      if (letters->empty()) return {};
      writes_ = {};
      actors_.clear();
      for (const auto& one : *letters) {
        if (auto r = hand_over(outbox, one); !r) return r;
      }
      journal_batch batch;
      batch.erasures.push_back({letters->front().at, letters->back().at});
      const mailbox_write both{outbox, &batch, &writes_};
      if (auto r = store_.commit({.mailboxes = {&both, 1}}); !r) return r;
      next = {letters->back().at.value + 1};
    }
  }

  stranded_counts counts;

private:
  result<void> hand_over(mailbox_id outbox, const loaded_message& one) {
    const auto letter = decrypt_addressed(one.message, store_.keys());
    if (!letter) return letter.error();
    const bool is_for_actor = is_outbox_for_actors(outbox);
    if (!is_for_actor && letter->to.size() < sizeof(mailbox_id))
      return corrupted("a message has no destination queue");
    if (!last_receipt_) {
      receiver_ = is_for_actor ? outbox : receiver_of(letter->to);
      const auto last = store_.read_receipt(receiver_, {outbox.value});
      if (!last) return last.error();
      last_receipt_.emplace();
      for (const auto& range : last->taken) last_receipt_->add(range);
    }
    if (last_receipt_->contains(one.at)) {
      ++counts.had_arrived;
      return {};
    }
    const auto to = is_for_actor ? mailbox_of_actor(letter->to) : result<mailbox_id>{if_there(receiver_)};
    if (!to) return to.error();
    // A message without a key was for a deleted virtual host, even if a new one has a queue of that name.
    const bool is_orphan = !letter->message && !is_for_actor && to->value != id_key::read(as_key(letter->to));
    if (*to == mailbox_id{} || is_orphan) {
      ++counts.for_nobody;
      return {};
    }
    if (!letter->message) return corrupted("a message in an outbox has an unknown key");
    const auto at = next_sequence(*to);
    if (!at) return at.error();
    writes_.transfers.push_back(
        {*to, *at, stored_form(*to, letter->message), time_for(*to, *letter->message)});
    ++counts.delivered;
    return {};
  }

  // A queue or an exchange whose node was replaced has the same name as before, and an id with another home.
  // The label contains the id (8 bytes), the length of the virtual host's name (2), and both names.
  [[nodiscard]] mailbox_id receiver_of(std::string_view label) const {
    constexpr std::size_t names_at = 10;
    const auto id = latest_mailbox(access_, {id_key::read(as_key(label))});
    if (if_there(id) == id || label.size() < names_at) return id;
    const auto size = big_endian::load<std::uint16_t>(&as_key(label)[sizeof id]);
    const auto names = label.substr(names_at);
    const auto vhost = recovered_.vhosts.find(std::string{names.substr(0, size)});
    if (vhost == recovered_.vhosts.end() || names.size() < size) return id;
    const auto is_successor = [&](const auto& one) {
      return one.id != mailbox_id{} && one.name == names.substr(size) && home_of(one.id) != home_of(id);
    };
    const auto& queues = vhost->second.queues;
    const auto& exchanges = vhost->second.exchanges;
    if (const auto queue = std::find_if(queues.begin(), queues.end(), is_successor); queue != queues.end())
      return queue->id;
    const auto exchange = std::find_if(exchanges.begin(), exchanges.end(), is_successor);
    return exchange != exchanges.end() ? exchange->id : id;
  }

  [[nodiscard]] envelope_ptr stored_form(mailbox_id to, const envelope_ptr& message) const {
    const auto vhost = vhosts_.find(to);
    auto key = store_.keys().current(vhost != vhosts_.end() ? vhost->second : default_key_vhost);
    if (!key) return message;
    encryptor cipher{std::move(key)};
    return encrypt_envelope(*message, cipher);
  }

  [[nodiscard]] mailbox_id if_there(mailbox_id id) const {
    return rules_.contains(id) || recovered_.stateful_exchanges.contains(id) ? id : mailbox_id{};
  }

  // An actor that was never written begins as it would with its first message.
  result<mailbox_id> mailbox_of_actor(const std::string& name) {
    if (is_name_of_client(name)) return mailbox_id{};
    const auto [known, is_new] = actors_.try_emplace(name);
    if (!is_new) return known->second;
    const auto path = actor_directory::path_of(name);
    auto state = store_.read_stored_state(path);
    if (!state) return state.error();
    if (!*state) {
      auto& first = state->emplace();
      first.path = path;
      first.mailbox = {++recovered_.mailbox_count};
      writes_.states.push_back({first});
    }
    auto& used = recovered_.mailboxes[(*state)->mailbox].used;
    used = std::max(used, (*state)->used);
    return known->second = (*state)->mailbox;
  }

  result<sequence> next_sequence(mailbox_id of) {
    const auto [last, is_first] = last_sequences_.try_emplace(of);
    if (is_first) {
      const auto stored = store_.last_stored(of);
      if (!stored) return stored.error();
      last->second = std::max(*stored, recovered_.mailboxes[of].used);
    }
    return sequence{++last->second.value};
  }

  // This is the time that `outgoing` stores with a message.
  [[nodiscard]] std::int64_t time_for(mailbox_id to, const envelope& message) const {
    if (recovered_.stateful_exchanges.contains(to)) return due_time_of(message, now_);
    const auto rules = rules_.find(to);
    if (rules == rules_.end()) return expiry_of(nullptr, message, now_);
    return rules->second.stream ? now_ : expiry_of(&rules->second, message, now_);
  }

  store& store_;
  recovered_store& recovered_;
  const access_registry& access_;
  const std::int64_t now_;
  std::map<mailbox_id, mailbox_rules> rules_;      // of the queues
  std::map<mailbox_id, std::string_view> vhosts_;  // of the queues and exchanges
  std::map<mailbox_id, sequence> last_sequences_;

  // These belong to the outbox that is being emptied. One for actors stands for its receivers itself.
  mailbox_id receiver_{};
  std::optional<sequence_set> last_receipt_;
  // These belong to the next commit.
  atomic_writes writes_;
  std::map<std::string, mailbox_id> actors_;
};

}  // namespace

bool has_stranded_letters(const recovered_store& recovered) {
  return std::any_of(recovered.mailboxes.begin(), recovered.mailboxes.end(), is_filled_outbox);
}

result<stranded_counts> deliver_stranded_letters(store& in, recovered_store& recovered,
                                                 const access_registry& access) {
  const auto kept = in.read_clock();
  if (!kept) return kept.error();
  node_clock clock;
  clock.go_on(*kept);
  stranded_post post{in, recovered, access, clock.now()};
  std::set<mailbox_id> filled;
  for (const auto& one : recovered.mailboxes) {
    if (is_filled_outbox(one)) filled.insert(one.first);
  }
  for (const auto& one : recovered.mailboxes) {
    if (!filled.contains(one.first)) continue;
    auto outboxes = earlier_outboxes(in, access, one.first);
    if (!outboxes) return outboxes.error();
    outboxes->push_back(one.first);
    for (const auto id : *outboxes) {
      if (auto r = filled.erase(id) != 0 ? post.empty(id) : result<void>{}; !r) return r.error();
    }
  }
  return post.counts;
}

}  // namespace posthorn
