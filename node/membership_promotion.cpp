// The part of a node's membership that concerns a standby and its promotion: docs/operating/standby.md.
#include "node/membership.hpp"

#include "cluster/standby/promotion.hpp"
#include "management/peers/member_watch.hpp"
#include "node/private_file.hpp"

#include <fstream>

namespace posthorn {

void node_membership::promote(bool is_forced, promotion_outcome answer) {
  if (is_changing())
    return answer(overloaded("the node is already changing its cluster: try again in a moment"));
  if (part_ == nullptr) return answer(refused("this node is standalone: there is nothing to promote"));
  // A removal of the node answers by this, too.
  asked_ = [answer](const result<std::string>& how) {
    answer(how ? refused("the node was removed from its cluster in the meantime") : how.error());
  };
  part_->standbys().judge_promotion(
      is_forced, [this, answer, ordered_at = broker_->context().clock.date()](const auto& verdict) {
        later_([this, verdict, ordered_at, answer] { on_verdict(verdict, ordered_at, answer); });
      });
}

void node_membership::on_verdict(const result<cluster::promotion_verdict>& verdict, std::int64_t ordered_at,
                                 const promotion_outcome& answer) {
  if (!verdict) return refuse(verdict.error());
  if (!std::exchange(asked_, nullptr)) return;
  const auto& age = verdict->lag.age;
  promotion_ = {ordered_at, verdict->has_caught_up ? 0 : age ? age->count() : -1};
  log_.write(log_level::warning, "the node is promoted: it restarts as a new cluster with all its data");
  answer(http::promotion_summary{peers::summary_of(verdict->lag, broker_->context().clock.date()),
                                 verdict->has_caught_up, verdict->empty_groups});
  on_change_();
}

result<void> node_membership::record_promotion() const {
  return write_private_file(directory_ / cluster::promotion_file,
                            std::to_string(promotion_->date) + ' ' + std::to_string(promotion_->lag) + '\n');
}

// The file counts by being there; what it says only serves the figures.
void node_membership::read_promotion() {
  ordered_promotion read;
  if (std::ifstream{directory_ / cluster::promotion_file} >> read.date >> read.lag && read.date > 0)
    completed_ = read;
}

void node_membership::tell_of_standby() {
  auto& standbys = part_->standbys();
  if (completed_) {
    using std::chrono::milliseconds;
    const milliseconds took{std::max<std::int64_t>(broker_->context().clock.date() - completed_->date, 0)};
    const auto lag = completed_->lag >= 0 ? std::optional{milliseconds{completed_->lag}} : std::nullopt;
    standbys.note_promotion({took, lag});
    log_.write(log_level::info, "the node has founded a cluster by promotion",
               {{"milliseconds", std::to_string(took.count())},
                {"lag_milliseconds", lag ? std::to_string(lag->count()) : "unknown"}});
  }
  if (!is_standby()) {
    if (cluster_->is_standby)
      log_.write(log_level::warning,
                 "cluster.standby applies only to an empty data directory, so the node serves clients: "
                 "remove the setting, and list this cluster's nodes in cluster.nodes");
    return;
  }
  log_.write(log_level::info,
             "the node is a standby: it replicates its cluster and rejects clients until `posthorn cluster "
             "promote`");
  part_->network().post([this, &standbys] {
    standbys.on_site_promoted(
        [this](const std::string& address) { later_([this, address] { follow_promoted(address); }); });
  });
}

// This store may have entries that the promoted one lacks, so it is kept aside, and the node joins with an empty one.
void node_membership::follow_promoted(const std::string& address) {
  if (is_changing()) return;
  log_.write(log_level::warning,
             "this site was promoted: the node is stopping to join the cluster of " + address);
  change_to({.joins = address, .ends_standby = true});
}

}  // namespace posthorn
