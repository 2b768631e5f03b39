#include "tests/simulator/ledger.hpp"

#include <charconv>

namespace posthorn::cluster::simulated {

namespace {

// After a fault has ended, the links need so long to notice.
constexpr ms reconnection_time{500};

// A body begins with its message's id. Behind that, an actor puts the number of its turn.
std::pair<std::uint64_t, std::uint64_t> numbers_in(const envelope& message) {
  const auto* begin = reinterpret_cast<const char*>(message.body().data());
  const auto* end = begin + message.body().size();
  std::pair<std::uint64_t, std::uint64_t> out;
  std::from_chars(std::from_chars(begin, end, out.first).ptr + 1, end, out.second);
  return out;
}

}  // namespace

void ledger::demand(bool holds, const char* promise, target in, std::uint64_t id) {
  if (!holds) all_.time.fail(promise, "#" + std::to_string(id) + " in " + name_of(in));
}

bool ledger::is_excused(const process& who, ms since) const {
  return who.troubled_at >= since - reconnection_time;
}

std::uint64_t ledger::on_publish(process& by, target to) {
  const auto id = published_.size();
  published_.push_back({&by, to, all_.time.now});
  unsettled_.insert(id);
  if (all_.time.is_traced)
    all_.time.say(name_at(by.place) + " publishes #" + std::to_string(id) + " to " + name_of(to));
  return id;
}

void ledger::on_settled(std::uint64_t id, bool is_refused) {
  auto& one = published_[id];
  if (all_.time.is_traced)
    all_.time.say("#" + std::to_string(id) + (is_refused ? " is refused" : " is confirmed"));
  all_.time.mix(id);
  demand(unsettled_.erase(id) == 1, "a publish is settled once", one.to, id);
  one.is_confirmed = !is_refused;
  ++all_.time.totals[is_refused ? "refused" : "confirmed"];
  if (one.to == target::plain || is_excused(*one.by, one.at)) return;
  demand(!pause_max || all_.time.now - one.at <= *pause_max, "a pause is short", one.to, id);
  if (!is_refused || allows_refusals || all_.disks_troubled_at >= one.at - 2s) return;
  demand(one.to == target::bounded, "a connected node takes publishes", one.to, id);
  one.must_not_come = true;
  demand(!books_[one.to].entries.contains(id), "a full queue drops what it refuses", one.to, id);
}

void ledger::on_delivery(taker& to, const delivery& what) {
  const auto [id, turn] = numbers_in(*what.message);
  const auto now = all_.time.now;
  if (all_.time.is_traced) {
    all_.time.say(name_at(to.on.place) + " gets #" + std::to_string(id) + " from " + name_of(to.from) +
                  " at " + std::to_string(what.at.value) + " for " + std::to_string(to.id.value % 65536) +
                  (what.redelivered ? ", marked" : ""));
  }
  all_.time.mix(id);
  ++all_.time.totals[what.redelivered ? "delivered with a mark" : "delivered"];
  const auto& origin = published_.at(id);
  demand(to.from == target::dead ? origin.was_rejected : origin.to == to.from, "nothing is made up", to.from,
         id);
  demand(!origin.must_not_come, "a full queue drops what it refuses", to.from, id);
  auto& book = books_[to.from];
  auto& known = book.entries.try_emplace(id, entry{what.at, turn}).first->second;
  to.held.emplace(what.at, id);
  to.got_at.try_emplace(what.at, now);
  if (to.from == target::plain) return;
  demand(known.at == what.at && known.turn == turn, "nothing is doubled", to.from, id);
  demand(book.ids.try_emplace(what.at, id).first->second == id, "no place is given twice", to.from, id);
  if (to.from == target::stream) {
    demand(what.at.value == ++to.last.value, "a reader gets each offset once, in order", to.from, id);
    demand(!pause_max || now - origin.at <= *pause_max || is_excused(to.on, origin.at) ||
               is_excused(*origin.by, origin.at),
           "a pause is short", to.from, id);
    return;
  }
  // The answer to a get and a delivery that wants no answer have no permit. In a node that is cut off, they can be as late as
  // if they had lain in the client's socket.
  if ((to.acknowledges && !to.fetches) || !is_excused(to.on, now)) check_hand_out(to, what, id);
}

// As on a node alone, a single active consumer that cancels keeps its messages while the next one goes on, and messages come again
// in the order of their return, which a second departure can change.
bool ledger::may_be_overtaken(std::uint64_t id) const {
  const auto since = published_[id].at;
  int departures = 0;
  for (const auto* one : takers) {
    const bool has_departed = one->is_open ? is_excused(one->on, since) : one->closed_at >= since;
    if (one->from == target::single && has_departed && (one->cancels || ++departures == 2)) return true;
  }
  return false;
}

void ledger::check_hand_out(taker& to, const delivery& what, std::uint64_t id) {
  const auto now = all_.time.now;
  auto& known = books_[to.from].entries.at(id);
  demand(!known.is_erased, "a committed answer is certain", to.from, id);
  demand(what.redelivered || !known.was_out, "a second delivery is marked", to.from, id);
  for (const auto& before : known.holdings) {
    const bool may_be_lost = is_excused(before.by->on, before.since);
    if (!before.answered_at) {
      demand(may_be_lost, "a connected client keeps what it holds", to.from, id);
      continue;
    }
    // An answer can die with its node only until the cluster has had time to commit it.
    const auto quiet =
        std::lower_bound(quiet_times_.begin(), quiet_times_.end(), *before.answered_at + 200ms);
    const bool had_time = quiet != quiet_times_.end() && *quiet - before.since < 1s;
    demand(may_be_lost && !had_time, "acknowledged means gone", to.from, id);
  }
  if (!what.redelivered || (to.from == target::single && !known.was_out && !may_be_overtaken(id)))
    demand(std::exchange(to.last, what.at) < what.at, "order is kept", to.from, id);
  if (to.from == target::single && !to.cancels) {
    const auto* before = std::exchange(active_, &to);
    demand(before == nullptr || before == &to || before->cancels || before->held.empty() ||
               is_excused(before->on, before->served_at),
           "a single active consumer is never two", to.from, id);
  }
  to.served_at = now;
  known.was_out = true;
  known.holdings.push_back({&to, now});
}

void ledger::on_answer(taker& by, sequence at, outcome how) {
  const auto id = by.held.extract(at).mapped();
  if (all_.time.is_traced && by.from != target::stream) {
    all_.time.say(name_at(by.on.place) +
                  (comes_back(how)                ? " returns #"
                   : how == outcome::acknowledged ? " acknowledges #"
                                                  : " rejects #") +
                  std::to_string(id) + " in " + name_of(by.from));
  }
  auto& known = books_[by.from].entries.at(id);
  const auto is_own = [&by](const holding& one) { return one.by == &by && !one.answered_at; };
  if (comes_back(how)) {
    // Of two deliveries, it gives back the one that it has lost anyway.
    if (const auto first = std::find_if(known.holdings.begin(), known.holdings.end(), is_own);
        first != known.holdings.end())
      known.holdings.erase(first);
    return;
  }
  known.is_answered = true;
  for (auto& one : known.holdings) {
    if (is_own(one)) one.answered_at = all_.time.now;
  }
  if (by.from == target::work)
    (how == outcome::acknowledged ? published_[id].was_acknowledged : published_[id].was_rejected) = true;
}

void ledger::on_erased(target from, std::uint64_t id) {
  all_.time.say("#" + std::to_string(id) + " is certainly gone from " + name_of(from));
  ++all_.time.totals["answers made certain"];
  books_[from].entries.at(id).is_erased = true;
}

void ledger::on_cancelled(const taker& who, const std::string& why, ms since) {
  const auto what = name_at(who.on.place) + " at " + name_of(who.from) + " (" + why + ")";
  all_.time.say(what);
  if (allows_refusals && why.starts_with("this node reaches no leader")) return;
  if (who.from != target::plain && !is_excused(who.on, since))
    all_.time.fail("a connected client keeps its consumers and channels", what);
}

void ledger::watch() {
  const auto now = all_.time.now;
  if (now - all_.unquiet_at > 2500ms) quiet_times_.push_back(now);
  std::erase_if(unsettled_, [this](std::uint64_t id) { return !published_[id].by->node; });
  for (const auto id : unsettled_) {
    const auto& one = published_[id];
    if (one.to == target::plain) continue;
    demand(!one.by->alone_since ||
               now - std::max(one.at, *one.by->alone_since) <= (all_.net.delays.empty() ? 2s : 4s),
           "a minority refuses within 2 s", one.to, id);
    demand(!pause_max || now - one.at <= *pause_max || is_excused(*one.by, one.at), "a pause is short",
           one.to, id);
  }
}

bool ledger::may_be_missing(const published& one) const {
  if (one.to == target::plain) return is_plain_wiped;
  // A message that wants no answer may be lost with its consumer's node.
  return one.to == target::casual && std::any_of(takers.begin(), takers.end(), [&](const taker* who) {
           return who->from == one.to && is_excused(who->on, one.at);
         });
}

std::string ledger::missing() const {
  const auto is_answered = [this](target in, std::uint64_t id) {
    const auto book = books_.find(in);
    return book != books_.end() && book->second.entries.contains(id) &&
           book->second.entries.at(id).is_answered;
  };
  for (std::uint64_t id = 0; id < published_.size(); ++id) {
    const auto& one = published_[id];
    if (one.is_confirmed && !is_answered(one.to, id) && !may_be_missing(one))
      return "#" + std::to_string(id) + " in " + name_of(one.to);
    if (one.was_rejected && !one.was_acknowledged && !is_answered(target::dead, id))
      return "#" + std::to_string(id) + " in dead";
  }
  return {};
}

void ledger::check_order() {
  for (const auto& [which, book] : books_) {
    std::map<const process*, std::uint64_t> last;
    std::uint64_t turn = 0;
    for (const auto& [at, id] : book.ids) {
      if (which != target::dead && !(which == target::turns && is_put_off(id)))
        demand(std::exchange(last[published_[id].by], id) <= id, "order is kept", which, id);
      if (which == target::turns)
        demand(book.entries.at(id).turn == ++turn, "a turn takes effect once", which, id);
    }
  }
}

sequence ledger::stream_end() const {
  const auto book = books_.find(target::stream);
  return {book == books_.end() ? 0 : book->second.ids.size()};
}

}  // namespace posthorn::cluster::simulated
