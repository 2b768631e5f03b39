#include "cluster/calls/member_calls.hpp"

#include <utility>

namespace posthorn::cluster {

namespace {

error call_paused_by_backup() { return overloaded("a backup of the cluster is taking its snapshots"); }

void put_call_result(call_frame& to, result<call_payload> reply) {
  if (reply) {
    to.what = call_frame::kind::reply;
    to.bytes = std::move(reply->bytes);
    to.messages = std::move(reply->messages);
    return;
  }
  to.bytes = reply.error().text;
  switch (reply.error().code) {
    case errc::refused: to.what = call_frame::kind::refused; break;
    case errc::overloaded: to.what = call_frame::kind::overloaded; break;
    default: to.what = call_frame::kind::unreachable;
  }
}

result<call_payload> call_result_in(call_frame& reply) {
  switch (reply.what) {
    case call_frame::kind::reply: return call_payload{std::move(reply.bytes), std::move(reply.messages)};
    case call_frame::kind::refused: return refused(std::move(reply.bytes));
    case call_frame::kind::overloaded: return overloaded(std::move(reply.bytes));
    default: return error{errc::unreachable, std::move(reply.bytes)};
  }
}

}  // namespace

member_calls::member_calls(parts with) : with_{std::move(with)} {
  const auto fail_all = [this](node_number node) {
    for (const auto number : calls_to(node)) fail(number, "its node is down");
  };
  const auto send_all = [this](node_number node) {
    for (const auto number : calls_to(node)) send(number);
  };
  with_.network.listen(topic::calls,
                       {.on_frame = [this](node_number from, const frame& what) { on_frame(from, what); },
                        .on_down = fail_all,
                        .on_room = send_all,
                        .on_refused = fail_all});
}

void member_calls::stop() {
  leader_calls::stop();
  std::map<std::uint64_t, open_call> dropped;
  const std::lock_guard guard{mutex_};
  is_closed_ = true;
  dropped.swap(open_);
}

// --- the caller ---------------------------------------------------------------------------------------------------

void member_calls::start(const call_terms& terms, call_payload request, responder then) {
  const bool is_causal = terms.rule == in_backup::fails;
  if (is_causal && is_paused()) return then(call_paused_by_backup());
  const auto receiver = writer_of(terms.to);
  if (!receiver) return then(refused("its Raft group has no leader"));
  if (*receiver != with_.self()) {
    if (request.local && request.bytes.empty()) return then(refused("another node leads its Raft group"));
    request.local = nullptr;
    if (const auto number = add({terms, *receiver, std::move(then), std::move(request)}); number != 0)
      with_.network.post([this, number] { send(number); });
    return;
  }
  const auto number = add({terms, *receiver, std::move(then)});
  if (number == 0) return;
  if (is_causal) with_.hear(with_.stamp());
  dispatch(terms.to, terms.service, std::move(request),
           [this, number, is_causal](result<call_payload> reply) {
             if (is_causal) with_.hear(with_.stamp());
             complete(number, std::move(reply));
           });
}

std::optional<node_number> member_calls::writer_of(journal_key journal) const {
  return journal.group == group_id{} ? std::optional{journal.node} : with_.leader_of(journal.group);
}

std::uint64_t member_calls::add(open_call made) {
  std::unique_lock lock{mutex_};
  if (is_closed_) return 0;
  const auto number = ++last_number_;
  open_.emplace_hint(open_.end(), number, std::move(made));
  const bool had_timer = std::exchange(has_timer_, true);
  lock.unlock();
  if (!had_timer) with_.network.post([this] { with_.network.after(check_interval, [this] { check(); }); });
  return number;
}

std::optional<member_calls::open_call> member_calls::remove(std::uint64_t number) {
  const std::lock_guard guard{mutex_};
  auto found = open_.extract(number);
  if (found.empty()) return std::nullopt;
  return std::move(found.mapped());
}

std::vector<std::uint64_t> member_calls::calls_to(node_number receiver) {
  std::vector<std::uint64_t> out;
  const std::lock_guard guard{mutex_};
  for (const auto& [number, one] : open_) {
    if (one.receiver == receiver) out.push_back(number);
  }
  return out;
}

// A request waits here while the link is full, so that repeated calls cannot pile up in the link.
void member_calls::send(std::uint64_t number) {
  std::unique_lock lock{mutex_};
  const auto found = open_.find(number);
  if (found == open_.end() || !found->second.unsent) return;
  auto& one = found->second;
  const auto receiver = one.receiver;
  if (!with_.network.is_up(receiver)) {
    lock.unlock();
    return fail(number, "its node is down");
  }
  if (!with_.network.has_room(receiver, topic::calls)) return;
  call_frame out{.incarnation = with_.incarnation,
                 .number = number,
                 .what = call_frame::kind::request,
                 .bytes = std::move(one.unsent->bytes),
                 .messages = std::move(one.unsent->messages),
                 .service = static_cast<std::uint8_t>(one.terms.service),
                 .group = one.terms.to.group,
                 .metadata_index = with_.known_index(),
                 .fails_in_backup = one.terms.rule == in_backup::fails};
  one.unsent.reset();
  lock.unlock();
  if (out.fails_in_backup) out.stamp = with_.stamp();
  with_.network.send(receiver, topic::calls, to_frame(out));
}

void member_calls::complete(std::uint64_t number, result<call_payload> reply) {
  const auto ended = remove(number);
  if (!ended) return;
  if (ended->terms.rule == in_backup::fails && is_paused()) return ended->then(call_paused_by_backup());
  ended->then(std::move(reply));
}

void member_calls::fail(std::uint64_t number, const char* why) {
  if (const auto ended = remove(number))
    ended->then(error{ended->unsent ? errc::refused : errc::unreachable, why});
}

// A timeout counts checks, so a node that was frozen first reads the replies that have arrived meanwhile.
void member_calls::check() {
  std::vector<std::pair<std::uint64_t, const char*>> failed;
  {
    const std::lock_guard guard{mutex_};
    has_timer_ = !open_.empty();
    if (!has_timer_) return;
    with_.network.after(check_interval, [this] { check(); });
    for (auto& [number, one] : open_) {
      if (writer_of(one.terms.to) != one.receiver) {
        failed.emplace_back(number, "its Raft group has lost its leader");
      } else if (one.terms.timeout.count() <= 0) {
        failed.emplace_back(number, "its node has not replied in time");
      }
      one.terms.timeout -= check_interval;
    }
  }
  for (const auto& [number, why] : failed) fail(number, why);
}

// --- the receiver -------------------------------------------------------------------------------------------------

void member_calls::on_frame(node_number from, const frame& what) {
  auto read = read_call_frame(what);
  if (!read) return with_.network.drop(from, read.error().text);
  if (!read->stamp.empty()) with_.hear(read->stamp);
  if (read->what != call_frame::kind::request) {
    // A slow handler may reply to a call that this node made before its restart.
    if (read->incarnation == with_.incarnation) complete(read->number, call_result_in(*read));
    return;
  }
  if (read->metadata_index <= with_.followed_index()) return on_request(from, std::move(*read));
  early_.push_back({from, std::move(*read), with_.network.now() + metadata_wait_max});
  with_.network.after(metadata_wait_max + check_interval, [this] { release_early_requests(); });
}

void member_calls::release_early_requests() {
  const auto followed = with_.followed_index();
  const auto now = with_.network.now();
  std::list<early_request> due;
  for (auto next = early_.begin(); next != early_.end();) {
    const auto one = next++;
    if (one->request.metadata_index <= followed || one->deadline <= now) due.splice(due.end(), early_, one);
  }
  for (auto& one : due) on_request(one.from, std::move(one.request));
}

void member_calls::on_request(node_number from, call_frame request) {
  auto then = responder_for(from, request);
  // A handler would take a queue that this node does not know yet for a deleted one.
  if (request.metadata_index > with_.followed_index())
    return then(refused("its node has not applied the latest cluster metadata"));
  if (request.fails_in_backup && is_paused()) return then(call_paused_by_backup());
  dispatch({request.group, request.group == group_id{} ? with_.self() : node_number{}},
           static_cast<call_service>(request.service),
           {std::move(request.bytes), std::move(request.messages)}, std::move(then));
}

leader_calls::responder member_calls::responder_for(node_number caller, const call_frame& request) {
  return [this, caller, incarnation = request.incarnation, number = request.number,
          is_causal = request.fails_in_backup](result<call_payload> reply) {
    call_frame out{.incarnation = incarnation, .number = number};
    put_call_result(out, std::move(reply));
    if (is_causal) out.stamp = with_.stamp();
    with_.network.post(
        [this, caller, out = std::move(out)] { with_.network.send(caller, topic::calls, to_frame(out)); });
  };
}

}  // namespace posthorn::cluster
