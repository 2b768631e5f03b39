// posthornd with defects on demand, by which the crash tests prove that they notice. Never installed.
//
//   POSTHORN_FAULT=confirm_before_commit   confirms are sent before anything is on disk
//   POSTHORN_FAULT=confirm_long_before     the same with slow commits, so that the confirm wins over a link, too
//   POSTHORN_FAULT=skip_fsync              what is written is never forced to disk
//   POSTHORN_FAULT=slow_commits            what is to be written waits for two seconds before each commit
//   POSTHORN_FAULT=slow_start              a tenth of a second passes at each step of reading the store
//   POSTHORN_FAULT=slow_counts             a queue counts dead letters, and what an earlier lead has left, 0.4 s late
//   POSTHORN_FAULT=links_drop              a shovel acknowledges messages that have no route at its destination
//   POSTHORN_FAULT=limit_erases            a delivery limit without a dead-letter exchange erases what it stops
//   POSTHORN_FAULT=no_mask                 policymakers see the passwords of links
//   POSTHORN_FAULT=loud_errors             a caller who may only write gets the text of an exception
//   POSTHORN_FAULT=no_claims               a new leader does not learn which messages clients hold
//   POSTHORN_FAULT=no_permit               deliveries go out however long they have lain in a socket
//   POSTHORN_FAULT=standby_ignores_after   changes do not tell a standby which changes of other groups they follow
//   POSTHORN_FAULT=crash:POINT:N           the process exits with 86 when it reaches that point for the Nth time
//   POSTHORN_FAULT=exceptions              handlers throw as the named pipe POSTHORN_FAULT_PIPE says: see injector.hpp
#include "node/daemon.hpp"
#include "tests/faulty_node/injector.hpp"

#include <cstdlib>
#include <iostream>
#include <string>

int main(int argc, char** argv) {
  posthorn::fault_plan faults;
  const char* const value = std::getenv("POSTHORN_FAULT");
  const std::string fault = value == nullptr ? "" : value;
  if (fault == "confirm_before_commit") {
    faults.confirm_before_commit = true;
  } else if (fault == "confirm_long_before") {
    faults.confirm_before_commit = true;
    faults.commit_delay = std::chrono::seconds{2};
  } else if (fault == "skip_fsync") {
    faults.skip_fsync = true;
  } else if (fault == "slow_commits") {
    faults.commit_delay = std::chrono::seconds{2};
  } else if (fault == "links_drop") {
    faults.links_drop = true;
  } else if (fault == "limit_erases") {
    faults.limit_erases = true;
  } else if (fault == "no_mask") {
    faults.no_mask = true;
  } else if (fault == "loud_errors") {
    faults.loud_errors = true;
  } else if (fault == "slow_start") {
    faults.slow_start = true;
  } else if (fault == "slow_counts") {
    faults.count_delay = std::chrono::milliseconds{400};
  } else if (fault == "no_claims" || fault == "no_permit" || fault == "standby_ignores_after") {
    faults.in_cluster = fault;
  } else if (const std::string prefix = "crash:"; fault.starts_with(prefix)) {
    const auto end = fault.rfind(':');
    faults.crash_at = fault.substr(prefix.size(), end - prefix.size());
    faults.crash_on = static_cast<unsigned>(std::strtoul(&fault[end + 1], nullptr, 10));
  } else if (fault == "exceptions") {
    if (!posthorn::faulty_node::injector::install(std::getenv("POSTHORN_FAULT_PIPE"))) {
      std::cerr << "faulty_node: POSTHORN_FAULT=exceptions needs a named pipe in POSTHORN_FAULT_PIPE\n";
      return 64;
    }
  } else if (!fault.empty()) {
    std::cerr << "faulty_node: POSTHORN_FAULT=" << fault
              << " is no fault: confirm_before_commit, skip_fsync, slow_commits, slow_start, slow_counts, "
                 "links_drop, limit_erases, no_mask, loud_errors, no_claims, no_permit, crash:POINT:N, "
                 "exceptions\n";
    return 64;
  }
  return posthorn::run_daemon(argc, argv, faults);
}
