// Converts between the values of AMQP 1.0 and those of AMQP 0-9-1's field tables.
//
// Threads   pure functions.
#pragma once

#include "mailbox/message/amqp10_writer.hpp"
#include "mailbox/message/field_table.hpp"

namespace posthorn::amqp10 {

// A conversion omits the values beyond this count, since each takes far more memory than its encoding.
inline constexpr std::size_t converted_value_count_max = 16'384;

// Timestamps become seconds; a uuid becomes "urn:uuid:...", and a ulong above 2^63 its decimal text.
// Returns nullopt for a decimal.
[[nodiscard]] std::optional<field_value> to_field(const value& given);
// Keeps the first of repeated keys, and omits keys that are not text of up to 255 bytes.
[[nodiscard]] field_table to_table(const value& map);

// Text that is not UTF-8 becomes binary, an array becomes a list, and a table a map with strings as keys.
void write_field(writer& out, const field_value& given);
void write_table(writer& out, const field_table& given);
void write_text(writer& out, std::string_view given);

// These convert between the 16 bytes of a uuid and "urn:uuid:..." in lower case.
[[nodiscard]] std::string urn_of_uuid(std::string_view bytes);
[[nodiscard]] std::optional<std::string> uuid_of_urn(std::string_view text);

}  // namespace posthorn::amqp10
