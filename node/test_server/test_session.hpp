// Applies the items of a test to its nodes and connections: docs/internals/worker-protocol.md, "The test
// server".
//
// Threads   the test server's.
// Errors    an exception ends the test.
#pragma once

#include "node/test_server/test_connection.hpp"

namespace posthorn::test_server {

class test_session {
public:
  // Returns the items of the frame that answers these.
  [[nodiscard]] std::vector<workers::item> answer(std::vector<workers::item> items);

private:
  void begin(const workers::fields& given);
  void on_control(const workers::fields& given);
  void on_connection_item(workers::item next);
  void run(std::int64_t until);
  void inject(fault what, std::size_t place);
  void report();
  [[nodiscard]] std::size_t place_in(const workers::fields& given) const;

  std::vector<workers::item> out_, log_;
  std::unique_ptr<simulated_nodes> nodes_;
  std::map<std::int64_t, test_connection> connections_;
};

}  // namespace posthorn::test_server
