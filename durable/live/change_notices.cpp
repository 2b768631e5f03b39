#include "durable/live/change_notices.hpp"

#include "broker/node_context.hpp"
#include "durable/actor_registry.hpp"
#include "durable/turns/key_epochs.hpp"
#include "mailbox/message/field_table.hpp"

#include <algorithm>

namespace posthorn::live {

namespace {

// Times are milliseconds. A standalone node needs no time limits, so that its idle watches set no timer.
constexpr std::int64_t notice_wait_max = 10'000, notice_call_timeout = 30'000, session_silence_max = 60'000;
constexpr std::size_t names_per_call = 2000;

// A request is a verb, the id of its session in 8 bytes, and names. A reply has only names. Each name follows a sign and its
// length in one byte.
constexpr char open_verb = 'o', update_verb = 'u', wait_verb = 'w', close_verb = 'c';
constexpr char added_sign = '+', removed_sign = '-';
constexpr std::size_t notice_head_size = 9;

call_payload notice_request(char verb, std::uint64_t session) {
  call_payload out{std::string(1, verb)};
  big_endian::append(out.bytes, session);
  return out;
}

// Moves names from `from` to `to`, and returns them.
std::vector<std::string> move_names(name_set& from, char sign, std::string& to) {
  std::vector<std::string> out;
  while (!from.empty() && out.size() < names_per_call) {
    auto name = std::move(from.extract(from.begin()).value());
    to.append({sign, static_cast<char>(name.size())}).append(name);
    out.push_back(std::move(name));
  }
  return out;
}

void each_name(std::string_view bytes, const std::function<void(char sign, const std::string&)>& visit) {
  while (bytes.size() >= 2) {
    const auto name = bytes.substr(2, static_cast<unsigned char>(bytes[1]));
    visit(bytes[0], std::string{name});
    bytes.remove_prefix(2 + name.size());
  }
}

}  // namespace

// --- the leader ---

void notice_source::on_call(journal_key to, const call_payload& request,
                            const leader_calls::responder& respond) {
  const std::string_view bytes = request.bytes;
  if (bytes.size() < notice_head_size) return respond(corrupted("the request of a watch is malformed"));
  if (to.group != group_id{} && !node_.actors->lead_of(to.group))
    return respond(refused("this node does not lead the group"));
  std::uint64_t id = 0;
  for (const char one : bytes.substr(1, notice_head_size - 1))
    id = id << 8U | static_cast<unsigned char>(one);
  const auto found =
      bytes[0] == open_verb ? sessions_.try_emplace(id, session{to.group}).first : sessions_.find(id);
  if (found == sessions_.end()) return respond(refused("the session has ended"));
  auto& own = found->second;
  own.called_at = node_.now();
  if (node_.others != nullptr && !std::exchange(is_sweep_due_, true))
    jobs_->post_after(std::chrono::milliseconds{notice_wait_max}, [this] { sweep(); });
  if (bytes[0] == wait_verb) {
    own.waiting = respond;
    return own.changed.empty() ? void() : send_changed(own);
  }
  each_name(bytes.substr(notice_head_size), [&](char sign, const std::string& actor) {
    if (sign == removed_sign && own.actors.erase(actor) != 0) {
      own.changed.erase(actor);
      forget_actor(id, actor);
    } else if (sign == added_sign && own.actors.insert(actor).second) {
      sessions_of_[actor].push_back(id);
      add(actor);
    }
  });
  if (bytes[0] == close_verb) end(found);
  respond(call_payload{});
}

void notice_source::report(const std::string& actor) {
  jobs_->post([this, actor] {
    const auto found = sessions_of_.find(actor);
    if (found == sessions_of_.end()) return;
    for (const auto id : found->second) {
      auto& own = sessions_.at(id);
      own.changed.insert(actor);
      send_changed(own);
    }
  });
}

void notice_source::send_changed(session& to) {
  if (!to.waiting) return;
  call_payload reply;
  move_names(to.changed, added_sign, reply.bytes);
  std::exchange(to.waiting, nullptr)(std::move(reply));
}

void notice_source::forget_actor(std::uint64_t id, const std::string& actor) {
  const auto found = sessions_of_.find(actor);
  std::erase(found->second, id);
  if (found->second.empty()) sessions_of_.erase(found);
  remove(actor);
}

// The call that waits fails with its responder.
notice_source::session_map::iterator notice_source::end(session_map::iterator which) {
  for (const auto& actor : which->second.actors) forget_actor(which->first, actor);
  return sessions_.erase(which);
}

void notice_source::on_lead_ended(group_id group) {
  for (auto one = sessions_.begin(); one != sessions_.end();)
    one = one->second.group == group ? end(one) : std::next(one);
}

void notice_source::sweep() {
  const auto now = node_.now();
  for (auto one = sessions_.begin(); one != sessions_.end();) {
    send_changed(one->second);
    one = now - one->second.called_at > session_silence_max ? end(one) : std::next(one);
  }
  is_sweep_due_ = !sessions_.empty();
  if (is_sweep_due_) jobs_->post_after(std::chrono::milliseconds{notice_wait_max}, [this] { sweep(); });
}

// --- the node with the watches ---

journal_key notice_sink::journal_of(std::string_view actor) const {
  if (node_.others == nullptr) return {{}, node_.number};
  if (const auto group = node_.actors->group_of(actor); group != group_id{}) return {group, {}};
  return {{}, node_.actors->home_of_actor(actor).value_or(node_.number)};
}

notice_sink::session* notice_sink::find(journal_key at, std::uint64_t id) {
  const auto found = sessions_.find(at);
  return found != sessions_.end() && found->second.id == id ? &found->second : nullptr;
}

void notice_sink::follow(journal_key at, const std::string& actor) {
  auto& own = sessions_[at];
  if (own.id == 0) own.id = random_id(node_);
  own.actors.insert(actor);
  own.to_remove.erase(actor);
  own.to_add.insert(actor);
  update(at);
}

void notice_sink::unfollow(journal_key at, const std::string& actor) {
  auto& own = sessions_.at(at);
  own.actors.erase(actor);
  own.to_add.erase(actor);
  own.to_remove.insert(actor);
  update(at);
}

void notice_sink::update(journal_key at) {
  auto& own = sessions_.at(at);
  if (own.is_updating) return;
  const auto call = [&](call_payload request, leader_calls::responder then) {
    node_.calls->call(at, call_service::watches, std::move(request), leader_calls::in_backup::goes_on,
                      std::move(then), std::chrono::milliseconds{notice_call_timeout});
  };
  if (own.actors.empty()) {
    if (!own.is_new) call(notice_request(close_verb, own.id), [](const result<call_payload>&) {});
    return void(sessions_.erase(at));
  }
  if (own.to_add.empty() && own.to_remove.empty()) return;
  own.is_updating = true;
  auto request = notice_request(own.is_new ? open_verb : update_verb, own.id);
  move_names(own.to_remove, removed_sign, request.bytes);
  auto added = move_names(own.to_add, added_sign, request.bytes);
  call(std::move(request),
       jobs_->wrap([this, at, id = own.id, added = std::move(added)](const result<call_payload>& how) {
         auto* const now = find(at, id);
         if (now == nullptr) return;
         if (!how) return restart(at);
         now->pause = 0;
         if (std::exchange(now->is_new, false)) wait(at, id);
         for (const auto& actor : added) {
           if (now->actors.contains(actor) && !now->to_add.contains(actor)) told_.on_following(actor);
         }
         now->is_updating = false;
         update(at);
       }));
}

void notice_sink::wait(journal_key at, std::uint64_t id) {
  node_.calls->call(
      at, call_service::watches, notice_request(wait_verb, id), leader_calls::in_backup::goes_on,
      jobs_->wrap([this, at, id](const result<call_payload>& reply) {
        if (find(at, id) == nullptr) return;
        if (!reply) return restart(at);
        wait(at, id);
        each_name(reply->bytes, [this](char, const std::string& actor) { told_.on_changed(actor); });
      }),
      std::chrono::milliseconds{notice_call_timeout});
}

void notice_sink::restart(journal_key at) {
  constexpr std::int64_t pause_min = 20, pause_max = 500;
  auto& own = sessions_.at(at);
  const auto was_open = !std::exchange(own.is_new, true);
  own.id = random_id(node_);
  own.to_add = own.actors;
  own.to_remove.clear();
  own.is_updating = true;
  own.pause = std::clamp(2 * own.pause, pause_min, pause_max);
  jobs_->post_after(std::chrono::milliseconds{own.pause}, [this, at, id = own.id] {
    auto* const now = find(at, id);
    if (now == nullptr) return;
    now->is_updating = false;
    update(at);
  });
  if (!was_open) return;
  for (const auto& actor : own.actors) told_.on_lost(actor);
}

}  // namespace posthorn::live
