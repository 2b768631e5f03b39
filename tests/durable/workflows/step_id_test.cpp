// The correlation ids of steps. Their texts are stored, and must stay those of 0.5.0.
#include "durable/workflows/step_id.hpp"

#include "broker/interfaces/requests.hpp"

#include <catch2/catch_test_macros.hpp>

namespace step_id_test {

using posthorn::workflows::step_id;
using role = step_id::role;

std::string with_prefix(std::string_view rest) {
  return posthorn::requests::correlation_for("run/1", posthorn::requests::step_prefix, rest);
}

TEST_CASE("the id of a step has the text that earlier releases have stored", "[workflows]") {
  CHECK(step_id::text_of("run/1", role::reply, 70, 0) == with_prefix("70.0"));
  CHECK(step_id::text_of("run/1", role::attempt, 70, 3) == with_prefix("70.3.attempt"));
  CHECK(step_id::text_of("run/1", role::overdue, UINT64_MAX, UINT32_MAX) ==
        with_prefix("18446744073709551615.4294967295.overdue"));
  CHECK(step_id::text_of("run/1", role::resend, 70, 3) == with_prefix("resend"));
  CHECK(step_id::text_of("run/1", role::cancellation, 70, 3) == with_prefix("cancel"));
}

TEST_CASE("the id of a step is read as it was written", "[workflows]") {
  for (const auto what : {role::reply, role::attempt, role::overdue}) {
    const auto text = step_id::text_of("run/1", what, 70, 3);
    const auto id = step_id::in("run/1", text);
    CHECK((id.what == what && id.nonce == 70U && id.step == 3));
    CHECK(id.of_reply == with_prefix("70.3"));
    CHECK(!step_id::in("run/2", text).nonce);
  }
  CHECK(step_id::in("run/1", with_prefix("resend")).what == role::resend);
  CHECK(step_id::in("run/1", with_prefix("cancel")).what == role::cancellation);
}

TEST_CASE("another spelling of its numbers names no step", "[workflows]") {
  for (const auto* const rest : {"", "70", "70.", ".3", "070.3", "70.03", "70.3x", "70.-3", "70.4294967296"})
    CHECK(!step_id::in("run/1", with_prefix(rest)).nonce);
}

}  // namespace step_id_test
