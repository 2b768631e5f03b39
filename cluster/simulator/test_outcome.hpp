// The outcome of a message that a test has sent to a `test_cluster`. It changes only while the cluster runs.
//
// Ownership   cheap to copy; copies share the outcome, which outlives the cluster.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/envelope.hpp"

#include <chrono>
#include <cstdint>
#include <future>
#include <memory>
#include <string>

namespace posthorn {

class test_outcome {
public:
  // All possible outcomes. Only `open` changes later.
  enum class fate : std::uint8_t {
    open,       // not decided yet
    confirmed,  // the message is durable; for a request, its reply has arrived
    refused,    // the message was not sent, or the reply is an error
    unknown,    // the message may or may not arrive: a node crashed, had no majority, or the deadline passed
  };

  // The outcome so far.
  [[nodiscard]] fate what() const;
  // Returns true if the outcome is `fate::open`.
  [[nodiscard]] bool is_open() const { return what() == fate::open; }
  // Returns true if the outcome is `fate::confirmed`.
  [[nodiscard]] bool confirmed() const { return what() == fate::confirmed; }
  // Returns true if the outcome is `fate::refused`.
  [[nodiscard]] bool refused() const { return what() == fate::refused; }
  // Returns true if the outcome is `fate::unknown`.
  [[nodiscard]] bool unknown() const { return what() == fate::unknown; }
  // Says why the outcome is refused or unknown. Empty otherwise.
  [[nodiscard]] const std::string& reason() const;

protected:
  // Returns the reply. Throws `test_failure` if there is none.
  [[nodiscard]] const envelope& reply() const;

private:
  friend class raw_test_cluster;

  // At most one of the futures is valid, and only while the outcome is open.
  struct state {
    std::string to{};
    std::string replay{};  // ends the text of a failure
    std::string reply_type{}, reply_name{};
    std::chrono::milliseconds due_at{0};  // by the simulator's time
    std::future<result<void>> sent{};
    std::future<result<envelope_ptr>> asked{};
    fate now = fate::open;
    std::string reason{};
    envelope_ptr reply{};

    void poll();
    void on_reply(envelope_ptr message);
    void on_error(const error& why);
  };
  explicit test_outcome(std::shared_ptr<state> of) : state_{std::move(of)} {}

  std::shared_ptr<state> state_;
};

}  // namespace posthorn
