#include "client/unconfirmed_messages.hpp"

#include "broker/interfaces/requests.hpp"
#include "client/amqp_client.hpp"
#include "durable/state/known_senders.hpp"
#include "gateway/amqp091/methods.hpp"
#include "gateway/amqp091/wait_probe.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/sender_stamp.hpp"

#include <algorithm>
#include <charconv>

namespace posthorn {

namespace {

constexpr std::string_view direct_replies = "amq.rabbitmq.reply-to";
constexpr std::chrono::milliseconds wait_probe_interval{1000};
// A copy of a question may still be on its way at its deadline.
constexpr std::chrono::milliseconds question_key_slack{60'000};
constexpr std::size_t probed_messages_max = 256, wait_reasons_max = 4096;

std::string probed_name_of(const light_publish& message) {
  return message.exchange.empty() ? message.key : "";
}

// A router may hand the second copy to another member, so numbers would be of no use to it.
bool may_be_for_actor(const light_publish& message) {
  return message.exchange.empty() && message.key.find('/') != std::string::npos &&
         !message.key.starts_with("routers/");
}

std::string receiver_of(const light_publish& message) {
  return message.exchange.empty() ? "'" + message.key + "'" : "the exchange '" + message.exchange + "'";
}

}  // namespace

void unconfirmed_messages::add(light_publish message, teller tell, time_point now) {
  if (all_.size() >= count_max_ || (!all_.empty() && size_ + message.body.size() > size_max_)) {
    return tell(overloaded(std::to_string(all_.size()) + " messages of " + std::to_string(size_) +
                           " bytes are already pending, and this one was not sent: wait for the oldest, or "
                           "raise waiting_max and waiting_size_max"));
  }
  const auto id = ++last_id_;
  const auto deadline = now + message.within;
  auto properties = properties_of(message, id);
  size_ += message.body.size();
  const auto probe_at = now + std::min(message.within / 2, wait_probe_interval);
  all_.emplace(id, entry{.message = std::move(message),
                         .properties = std::move(properties),
                         .tell = std::move(tell),
                         .deadline = deadline,
                         .probe_at = probe_at});
  deadlines_.emplace(deadline, id);
  unsent_.insert(id);
}

// They are the same in each copy. A question has a key instead of a number, so that its copy gets the first reply.
std::string unconfirmed_messages::properties_of(const light_publish& message, message_id id) {
  basic_properties properties;
  if (!message.content_type.empty()) properties.content_type = message.content_type;
  if (!message.type.empty()) properties.type = message.type;
  properties.delivery_mode = std::uint8_t{2};
  properties.message_id = name_ + '-' + std::to_string(id);
  properties.headers.emplace().add("x-deduplication-header", field_value::of_string(*properties.message_id));
  if (message.is_question) {
    properties.correlation_id = properties.message_id;
    properties.reply_to = std::string{direct_replies};
    if (may_be_for_actor(message)) {
      properties.headers->add(std::string{requests::key_header},
                              field_value::of_string(*properties.message_id));
      properties.headers->add(std::string{requests::key_retention_header},
                              field_value::of_long((message.within + question_key_slack).count()));
    }
  } else if (may_be_for_actor(message)) {
    auto& headers = *properties.headers;
    if (actors_.size() >= actors_max && !actors_.contains(message.key)) actors_.clear();
    auto& actor = actors_[message.key];
    if (actor.ordinal == 0) actor.ordinal = ++last_ordinal_;
    headers.add(std::string{sender_number::sender_header},
                field_value::of_string(name_ + '.' + std::to_string(actor.ordinal)));
    headers.add(std::string{sender_number::number_header}, field_value::of_long(++actor.last_number));
  }
  std::string out;
  encode_properties(properties, out);
  // Unlike the channel, this sender outlasts a reconnect.
  if (!message.is_question && may_be_for_actor(message)) append_stamp(out, {sender_named(name_), id});
  return out;
}

void unconfirmed_messages::write(amqp091::buffer& out, std::size_t size_enough, std::uint32_t frame_max,
                                 time_point now) {
  if (now >= rest_ends_) unsent_.merge(resting_);
  while (!unsent_.empty() && out.size() < size_enough && sent_.size() < count_max_) {
    const auto id = *unsent_.begin();
    if (!sent_.empty() && std::min(id, sent_.begin()->second) <= last_suspect_) return;
    unsent_.erase(unsent_.begin());
    auto& one = all_.at(id);
    prepare_channel(one.message.is_question, out);
    amqp091::method::basic_publish head;
    head.exchange = one.message.exchange;
    head.routing_key = one.message.key;
    head.mandatory = one.message.exchange.empty();
    amqp091::encode_with_content(channel, head, as_bytes(one.properties), one.message.body, frame_max, out);
    one.was_sent = true;
    sent_.emplace(++last_tag_, id);
  }
}

// Each step is taken for a message that needs it, so that its refusal is that of the message.
void unconfirmed_messages::prepare_channel(bool for_question, amqp091::buffer& out) {
  namespace method = amqp091::method;
  if (phase_ < channel_phase::open) amqp091::encode(channel, method::channel_open{}, out);
  if (phase_ < channel_phase::confirming) amqp091::encode(channel, method::confirm_select{true}, out);
  if (for_question && phase_ < channel_phase::takes_answers) {
    method::basic_consume answers;
    answers.queue = direct_replies;
    answers.consumer_tag = "answers";
    answers.no_ack = answers.no_wait = true;
    amqp091::encode(channel, answers, out);
  }
  phase_ = std::max(phase_, for_question ? channel_phase::takes_answers : channel_phase::confirming);
}

void unconfirmed_messages::write_probes(amqp091::buffer& out, std::set<std::string> names, time_point now) {
  if (all_.empty() || wait_reasons_.size() >= wait_reasons_max) wait_reasons_.clear();
  std::size_t count = 0;
  for (const auto& [deadline, id] : deadlines_) {
    if (++count > probed_messages_max) break;
    auto& one = all_.at(id);
    if (now < one.probe_at) continue;
    one.probe_at = now + wait_probe_interval;
    names.insert(probed_name_of(one.message));
  }
  for (const auto& name : names) {
    const auto realm = std::string{amqp091::wait_probe_prefix} + name;
    if (realm.size() > envelope::name_size_max) continue;
    if (phase_ == channel_phase::closed) amqp091::encode(channel, amqp091::method::channel_open{}, out);
    phase_ = std::max(phase_, channel_phase::open);
    amqp091::encode(channel, amqp091::method::access_request{realm}, out);
  }
}

void unconfirmed_messages::on_wait_reason(std::string_view receiver, std::string_view reason) {
  wait_reasons_[std::string{receiver}] = reason;
}

void unconfirmed_messages::end_overdue(time_point now, const std::optional<error>& trouble) {
  while (next_deadline() <= now) {
    const auto id = deadlines_.begin()->second;
    const auto& late = all_.at(id);
    auto text = (late.message.is_question ? "no reply from " : "no confirm from ") +
                receiver_of(late.message) + " within " + std::to_string(late.message.within.count()) +
                " ms, and the message " + (late.was_sent ? "may or may not have arrived" : "was not sent");
    if (late.was_refused) {
      text +=
          ": it was rejected because a mailbox is full, no program with its kind runs, or no majority of its "
          "replicas answers; see `posthorn cluster status`";
    } else if (trouble) {
      text += ": " + trouble->text;
    }
    if (const auto why = wait_reasons_.find(probed_name_of(late.message));
        why != wait_reasons_.end() && !why->second.empty())
      text += "; " + why->second;
    end(id, error{trouble && !late.was_refused ? trouble->code : errc::overloaded, std::move(text)});
  }
}

void unconfirmed_messages::end_all(const error& why) {
  while (!all_.empty()) end(all_.begin()->first, why);
}

void unconfirmed_messages::on_connected() { phase_ = channel_phase::open; }

// A question that was confirmed is asked again, too: the address for its answer is gone.
void unconfirmed_messages::on_connection_lost() {
  for (const auto& [id, one] : all_) unsent_.insert(id);
  resting_.clear();
  sent_.clear();
  last_tag_ = 0;
  phase_ = channel_phase::closed;
  first_refusal_ = last_refusal_ = {};
}

void unconfirmed_messages::on_channel_closed(const error& why) {
  if (sent_.size() == 1) {
    end(sent_.begin()->second, why);
  } else {
    for (const auto& [tag, id] : sent_) last_suspect_ = std::max(last_suspect_, id);
  }
  on_connection_lost();
}

void unconfirmed_messages::on_settled(std::uint64_t tag, bool is_multiple, bool is_taken, time_point now) {
  if (is_taken || first_refusal_ == time_point{}) first_refusal_ = is_taken ? time_point{} : now;
  last_refusal_ = is_taken ? time_point{} : now;
  auto at = is_multiple ? sent_.begin() : sent_.find(tag);
  for (; at != sent_.end() && at->first <= tag; at = sent_.erase(at)) {
    const auto found = all_.find(at->second);
    if (found == all_.end()) continue;
    found->second.was_refused = !is_taken;
    if (!is_taken) {
      if (resting_.empty()) rest_ends_ = now + rest;
      resting_.insert(at->second);
    } else if (!found->second.message.is_question) {
      end(at->second, envelope_ptr{});
    }
  }
}

void unconfirmed_messages::on_returned(const envelope& message) {
  end(id_in(message_id_of(message.properties())),
      refused("nothing has the name '" + std::string{message.routing_key()} +
              "': send to an actor of a kind that a node has added (\"kind/id\"), or to a queue that was "
              "declared"));
}

void unconfirmed_messages::on_answer(const envelope_ptr& message) {
  const auto found = all_.find(id_in(correlation_id_of(message->properties())));
  if (found != all_.end() && found->second.message.is_question) end(found->first, message);
}

unconfirmed_messages::time_point unconfirmed_messages::next_deadline() const {
  return deadlines_.empty() ? time_point::max() : deadlines_.begin()->first;
}

// 0: the text names no message of this client.
unconfirmed_messages::message_id unconfirmed_messages::id_in(std::optional<std::string_view> text) const {
  message_id id = 0;
  if (text && text->starts_with(name_ + '-'))
    std::from_chars(text->data() + name_.size() + 1, text->data() + text->size(), id);
  return id;
}

void unconfirmed_messages::end(message_id id, result<envelope_ptr> how) {
  const auto ended = all_.extract(id);
  if (ended.empty()) return;
  size_ -= ended.mapped().message.body.size();
  deadlines_.erase({ended.mapped().deadline, id});
  unsent_.erase(id);
  resting_.erase(id);
  ended.mapped().tell(std::move(how));
}

}  // namespace posthorn
