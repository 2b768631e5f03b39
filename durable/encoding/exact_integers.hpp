// Keeps all digits of the 64-bit integers in JSON. `capnp::JsonCodec` reads every number as a double, but it reads
// a string of digits exactly.
//
// Threads   pure functions.
#pragma once

#include <capnp/compat/json.capnp.h>
#include <capnp/schema.h>

#include <string_view>

namespace posthorn {

// Replaces each long integer of an Int64 or UInt64 field with its digits. `parsed` must be what the codec has made of
// `text`, so the codec's depth limit bounds the recursion.
void keep_integers_exact(std::string_view text, capnp::json::Value::Builder parsed, capnp::Type type);

}  // namespace posthorn
