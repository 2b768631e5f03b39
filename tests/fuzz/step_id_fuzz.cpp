// The correlation id of a message for a run's step, which any sender may choose.
//
// Beyond not crashing, this must hold: an id that names a step is written the same way again.
#include "durable/workflows/step_id.hpp"

#include "broker/interfaces/requests.hpp"
#include "tests/fuzz/invariant.hpp"

#include <cstddef>
#include <cstdint>

using posthorn::fuzz::require;
using posthorn::workflows::step_id;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view rest{reinterpret_cast<const char*>(data), size};
  (void)step_id::in("run/1", rest);
  const auto text = posthorn::requests::correlation_for("run/1", posthorn::requests::step_prefix, rest);
  const auto id = step_id::in("run/1", text);
  require(!id.nonce || step_id::text_of("run/1", id.what, *id.nonce, id.step) == text,
          "the id of a step has one spelling");
  return 0;
}
