#include "cluster/discovery/discovery.hpp"

#include "base/readable_text.hpp"
#include "cluster/discovery/absences.hpp"
#include "cluster/discovery/source.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "cluster/links/address.hpp"

#include <boost/asio/ip/host_name.hpp>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <mutex>
#include <thread>

namespace posthorn::cluster {
namespace discovering {
namespace {

using namespace std::chrono_literals;

// The source is asked often while the node has no cluster or misses a member, and soon again after a failure.
constexpr std::chrono::milliseconds hurried_interval = 1s, calm_interval = 3s, retry_interval = 1s;
// However often etcd's keys change, looks lie so far apart.
constexpr auto look_pause_min = 50ms;
constexpr auto stop_wait_max = 500ms;
// A failure that lasts is logged again after the first time, and one with another reason after the second.
constexpr auto same_failure_pause = 60s, other_failure_pause = 2s;
constexpr std::size_t listed_max = 256;

result<std::unique_ptr<source>> open_source(const discovery_settings& settings, const own_entry& self) {
  const auto name = parse_source_name(settings.source);
  if (!name) return refused("--cluster-discovery: " + name.error().text);
  auto made = std::visit([&](const auto& one) { return make_source(one, self, settings); }, *name);
  if (!made) return refused("--cluster-discovery: " + made.error().text);
  return made;
}

// The thread shares this with its owner, since a name server may keep it for longer than the node runs.
struct lookout {
  std::unique_ptr<source> from;
  stop_signal stop;
  std::promise<void> ended;
  std::atomic<bool> is_calm = false;
  std::mutex mutex;
  std::function<void(result<listing>)> tell;  // is used under the mutex, and is empty when the owner has gone

  result<listing> look() {
    // A library throws when the process has no files left.
    try {
      auto found = from->look(stop);
      if (!found) return found;
      if (found->nodes.size() + found->skipped.size() > listed_max)
        return corrupted("it lists more than " + std::to_string(listed_max) + " nodes");
      std::sort(found->nodes.begin(), found->nodes.end());
      return found;
    } catch (const boost::system::system_error& failure) {
      return overloaded(failure.code().message());
    }
  }

  void run() {
    do {
      auto found = look();
      const bool has_answered = found.has_value();
      if (const std::lock_guard lock{mutex}; tell && !stop.is_raised()) tell(std::move(found));
      if (stop.wait_for(has_answered ? look_pause_min : retry_interval)) break;
      if (has_answered) from->await_change(is_calm ? calm_interval : hurried_interval, stop);
    } while (!stop.is_raised());
    from->sign_off();
    ended.set_value();
  }
};

template <class Items, class Text>
std::string with_commas(const Items& items, Text text_of) {
  std::string out;
  for (const auto& one : items) out += (out.empty() ? "" : ", ") + text_of(one);
  return one_line(out);
}

class running_discovery final : public discovery {
public:
  running_discovery(parts with, std::unique_ptr<source> from)
      : with_{std::move(with)}, absences_{with_.settings.forget_after} {
    lookout_->from = std::move(from);
    lookout_->tell = [this](result<listing> found) {
      with_.network.post(
          [this, told = std::move(found)] { told ? on_listing(*told) : on_failure(told.error()); });
    };
    thread_ = std::thread{[shared = lookout_] { shared->run(); }};
  }
  ~running_discovery() override { running_discovery::stop(); }

  void stop() override {
    if (!thread_.joinable()) return;
    lookout_->stop.raise();
    ended_.wait_for(stop_wait_max) == std::future_status::ready ? thread_.join() : thread_.detach();
    const std::lock_guard lock{lookout_->mutex};
    lookout_->tell = nullptr;
  }

  discovery_figures figures() const noexcept override { return {answers_, listed_count_}; }

private:
  // The following run on the cluster's thread.

  void say(severity how, const std::string& text) const {
    with_.log(how, "discovery by " + with_.settings.source + ' ' + text);
  }

  void on_failure(const error& why) {
    answers_ = false;
    absences_.on_failure();
    const auto now = with_.network.now();
    if (failure_ && now - failure_logged_at_ < (*failure_ == why ? same_failure_pause : other_failure_pause))
      return;
    failure_ = why;
    failure_logged_at_ = now;
    say(severity::warning, "fails and is retried every second: " + one_line(why.text));
  }

  void on_listing(const listing& found) {
    answers_ = true;
    listed_count_ = found.nodes.size();
    if (std::exchange(failure_, std::nullopt)) say(severity::info, "works again");
    const auto before = std::exchange(last_, found);
    if (!found.skipped.empty() && (!before || before->skipped != found.skipped))
      say(severity::warning,
          "skips entries without a host and port: " + with_commas(found.skipped, in_quotes));
    if (!before || before->nodes != found.nodes) {
      std::vector<std::string> addresses;
      for (const auto& one : found.nodes) addresses.push_back(one.address);
      say(severity::info,
          "finds " + (addresses.empty() ? "no node" : with_commas(addresses, std::identity{})));
      with_.on_found(std::move(addresses));
    }
    if (const auto all = with_.group.members()) look_after(*all, found);
  }

  void look_after(const roster& all, const listing& found) {
    std::set<store_id> running{with_.self.store};
    for (const auto& link : with_.network.figures()) running.insert(link.peer.store);
    lookout_->is_calm = std::all_of(all.members.begin(), all.members.end(),
                                    [&](const member& one) { return running.contains(one.store); });
    if (with_.settings.forget_after.count() == 0) return;
    const bool is_listed = absences_.on_listed(found.nodes, all, running, with_.network.now());
    if (all.leader != all.self || is_forgetting_ || lookout_->is_calm) return;
    if (!is_listed)
      return refrain("discovery lists this node neither by its name nor as " + with_.self.address);
    if (const auto who = absences_.overdue()) forget(*all.find(*who));
  }

  void forget(const member& who) {
    if (with_.is_present(who.number)) return;
    // Its store may be the only way back for a group that stands still.
    for (const auto& group : with_.groups.figures()) {
      const bool needs_it = group.replicas.size() > 1 &&
                            std::any_of(group.replicas.begin(), group.replicas.end(),
                                        [&](const auto& one) { return one.node == who.number && one.votes; });
      if (needs_it && !with_.groups.hears_majority(group.id))
        return refrain(in_quotes(who.name) + " has a replica of a group that has no majority");
    }
    is_forgetting_ = true;
    with_.group.remove(who.number, [this, name = who.name](const result<void>& done) {
      is_forgetting_ = false;
      if (!done) return refrain(done.error().text);
      reason_to_refrain_.clear();
      with_.log(severity::warning, "the node " + in_quotes(name) +
                                       " was forgotten, with the queues stored only on it: it was down and "
                                       "missing from discovery for longer than cluster.forget_after");
    });
  }

  void refrain(const std::string& why) {
    if (std::exchange(reason_to_refrain_, why) != why)
      with_.log(severity::warning, "no member is forgotten for now: " + why);
  }

  const parts with_;
  const std::shared_ptr<lookout> lookout_ = std::make_shared<lookout>();
  const std::future<void> ended_ = lookout_->ended.get_future();
  std::thread thread_;
  std::atomic<bool> answers_ = false;
  std::atomic<std::uint64_t> listed_count_ = 0;

  // These belong to the cluster's thread.
  std::optional<listing> last_;
  std::optional<error> failure_;
  std::chrono::milliseconds failure_logged_at_{0};
  absences absences_;
  bool is_forgetting_ = false;
  std::string reason_to_refrain_;
};

}  // namespace
}  // namespace discovering

result<void> check_discovery(const discovery_settings& settings) {
  if (settings.source.empty()) return {};
  if (const auto opened = discovering::open_source(settings, {}); !opened) return opened.error();
  return {};
}

cluster_settings with_address_of_pod(cluster_settings settings) {
  const auto at = linking::parse_address(settings.listen);
  const bool is_pod = std::getenv("KUBERNETES_SERVICE_HOST") != nullptr;
  if (settings.discovery.source.empty() || !is_pod || !settings.advertise.empty() || !at || !at->is_any())
    return settings;
  // Kubernetes writes the pod's name and address into its /etc/hosts.
  const auto own = linking::resolve({boost::asio::ip::host_name(), at->port});
  if (own && !own->front().address().is_loopback())
    settings.advertise = linking::host_and_port{own->front().address().to_string(), at->port}.text();
  return settings;
}

result<std::unique_ptr<discovery>> discovery::start(parts with) {
  const auto at = linking::parse_address(with.self.address);
  if (!at) return at.error();
  // Other nodes do not use the port of AMQP, so one that is not known yet may be told as the usual one.
  constexpr std::uint16_t usual_amqp_port = 5672;
  const auto amqp_port = with.settings.amqp_port != 0 ? with.settings.amqp_port : usual_amqp_port;
  auto opened = discovering::open_source(with.settings, {with.self.name, at->host, at->port, amqp_port});
  if (!opened) return opened.error();
  return std::unique_ptr<discovery>{
      std::make_unique<discovering::running_discovery>(std::move(with), std::move(*opened))};
}

}  // namespace posthorn::cluster
