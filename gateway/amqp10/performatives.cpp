#include "gateway/amqp10/performatives.hpp"

#include "base/readable_text.hpp"
#include "gateway/amqp10/performative_fields.hpp"

#include <algorithm>

namespace posthorn::amqp10 {

namespace {

constexpr std::pair<state_kind, descriptor> state_descriptors[] = {
    {state_kind::accepted, descriptor::accepted}, {state_kind::released, descriptor::released},
    {state_kind::rejected, descriptor::rejected}, {state_kind::modified, descriptor::modified},
    {state_kind::received, descriptor::received}, {state_kind::declared, descriptor::declared},
};

// Reads the fields of one composite. It takes a string for a symbol and any integer that fits, since clients in
// dynamically typed languages mix them up. Only the first failure is kept.
class composite_reader {
public:
  template <descriptor which, class Body>
  static bool read(const value& list, Body& into, std::string& failure) {
    if (list.described_as() != which || list.type() != value_type::list) return false;
    composite_reader reader{which, list, failure};
    visit_fields(layout<which>{}, into, reader);
    return failure.empty();
  }

  template <class Field>
  void operator()(std::string_view name, field_type type, Field& into, presence need = presence::optional) {
    if (fields_.empty() || (*fields_).is_null()) {
      if (need == presence::mandatory) fail(name, "is missing");
    } else if (!convert(*fields_, type, into)) {
      fail(name, "has an invalid value");
    }
    if (!fields_.empty()) ++fields_;
  }

private:
  composite_reader(descriptor which, const value& list, std::string& failure)
      : which_{which}, fields_{list}, failure_{failure} {}

  void fail(std::string_view name, const char* why) {
    if (failure_.empty())
      failure_ = "the field " + in_quotes(name) + " of " + std::string{symbol_of(which_)} + ' ' + why;
  }

  template <class Number>
  static bool convert_up_to(const value& given, Number most, Number& into) {
    const auto number = given.as_unsigned();
    if (!number || *number > static_cast<std::uint64_t>(most)) return false;
    into = static_cast<Number>(*number);
    return true;
  }
  template <std::unsigned_integral Number>
  static bool convert(const value& given, field_type, Number& into) {
    return convert_up_to(given, std::numeric_limits<Number>::max(), into);
  }
  static bool convert(const value& given, field_type, sender_settle_mode& into) {
    return convert_up_to(given, sender_settle_mode::mixed, into);
  }
  static bool convert(const value& given, field_type, receiver_settle_mode& into) {
    return convert_up_to(given, receiver_settle_mode::second, into);
  }
  static bool convert(const value& given, field_type, sasl_code& into) {
    return convert_up_to(given, sasl_code::sys_temp, into);
  }
  static bool convert(const value& given, field_type, bool& into) {
    into = given.as_bool() == true;
    return given.type() == value_type::boolean;
  }
  static bool convert(const value& given, field_type, link_role& into) {
    into = given.as_bool() == true ? link_role::receiver : link_role::sender;
    return given.type() == value_type::boolean;
  }
  static bool convert(const value& given, field_type type, std::string_view& into) {
    into = given.content();
    return (type == field_type::binary ? given.as_binary() : given.as_text()).has_value();
  }
  static bool convert(const value& given, field_type type, value& into) {
    into = given;
    return type != field_type::map || given.type() == value_type::map;
  }
  static bool convert(const value& given, field_type type, symbol_list& into) {
    if (given.type() != value_type::array && given.type() != value_type::list)
      return convert(given, type, into.emplace_back());
    for (const auto& one : given.elements()) {
      if (into.size() == symbol_count_max || !convert(one, type, into.emplace_back())) return false;
    }
    return true;
  }
  template <class Field>
  bool convert(const value& given, field_type type, std::optional<Field>& into) {
    return convert(given, type, into.emplace());
  }
  bool convert(const value& given, field_type, error_info& into) {
    return read<descriptor::error>(given, into, failure_);
  }
  bool convert(const value& given, field_type, source_terminus& into) {
    return read<descriptor::source>(given, into, failure_);
  }
  bool convert(const value& given, field_type, target_terminus& into) {
    into.is_coordinator = read<descriptor::coordinator>(given, into, failure_);
    return into.is_coordinator || read<descriptor::target>(given, into, failure_);
  }
  bool convert(const value& given, field_type type, delivery_state& into) {
    const auto which = given.described_as();
    if (which == descriptor::transactional_state && type == field_type::state)
      return read<descriptor::transactional_state>(given, into, failure_) &&
             into.kind != state_kind::declared;
    for (const auto& [kind, known] : state_descriptors) {
      if (known != which || given.type() != value_type::list) continue;
      into.kind = kind;
      composite_reader reader{which, given, failure_};
      visit_state_fields(into, reader);
      return kind != state_kind::received || type == field_type::state;
    }
    return false;
  }

  descriptor which_;
  element_range fields_;
  std::string& failure_;
};

// Writes the fields of one composite. An optional field that is false or empty becomes null.
class composite_writer {
public:
  template <descriptor which, class Body>
  static writer& write(writer& out, const Body& body) {
    return out.composite(which, [&](writer& fields) {
      composite_writer each{fields};
      visit_fields(layout<which>{}, body, each);
    });
  }

  template <class Field>
  void operator()(std::string_view, field_type type, const Field& given, presence need = presence::optional) {
    (need == presence::optional && is_unset(given)) ? out_.null() : put(type, given);
  }

private:
  explicit composite_writer(writer& out) : out_{out} {}

  template <class Field>
  static bool is_unset(const Field&) noexcept {
    return false;
  }
  static bool is_unset(bool given) noexcept { return !given; }
  static bool is_unset(std::string_view given) noexcept { return given.empty(); }
  static bool is_unset(const symbol_list& given) noexcept { return given.empty(); }

  writer& put(field_type, bool given) { return out_.boolean(given); }
  writer& put(field_type, link_role given) { return out_.boolean(given == link_role::receiver); }
  template <class Choice, std::enable_if_t<std::is_enum_v<Choice>, int> = 0>
  writer& put(field_type, Choice given) {
    return out_.uint8(static_cast<std::uint8_t>(given));
  }
  writer& put(field_type, std::uint16_t given) { return out_.uint16(given); }
  writer& put(field_type, std::uint32_t given) { return out_.uint32(given); }
  writer& put(field_type, std::uint64_t given) { return out_.uint64(given); }
  writer& put(field_type, const value& given) { return out_.copy(given); }
  writer& put(field_type, const symbol_list& given) { return out_.symbol_array(given); }
  // An error may quote the name of a queue, which can contain any bytes.
  writer& put(field_type type, std::string_view given) {
    if (type == field_type::string) return out_.string(utf8_text(given));
    return type == field_type::symbol ? out_.symbol(given) : out_.binary(given);
  }
  template <class Field>
  writer& put(field_type type, const std::optional<Field>& given) {
    return given ? put(type, *given) : out_.null();
  }
  writer& put(field_type, const error_info& given) { return write<descriptor::error>(out_, given); }
  writer& put(field_type, const source_terminus& given) { return write<descriptor::source>(out_, given); }
  writer& put(field_type, const target_terminus& given) {
    return given.is_coordinator ? write<descriptor::coordinator>(out_, given)
                                : write<descriptor::target>(out_, given);
  }
  writer& put(field_type type, const delivery_state& given) {
    if (type == field_type::state && given.txn_id && given.kind != state_kind::declared)
      return write<descriptor::transactional_state>(out_, given);
    for (const auto& [kind, which] : state_descriptors) {
      if (kind != given.kind) continue;
      return out_.composite(which, [&](writer& fields) {
        composite_writer each{fields};
        visit_state_fields(given, each);
      });
    }
    return out_.null();
  }

  writer& out_;
};

// The alternatives of each variant have consecutive descriptors.
constexpr descriptor descriptor_after(descriptor first, std::size_t steps) noexcept {
  return static_cast<descriptor>(static_cast<std::uint64_t>(first) + steps);
}

// Returns the number of alternatives if `Body` is none of them.
template <class Body, class... Alternatives>
constexpr std::size_t alternative_index(std::type_identity<std::variant<Alternatives...>>) noexcept {
  constexpr bool matches[] = {std::is_same_v<Body, Alternatives>...};
  return static_cast<std::size_t>(std::find(std::begin(matches), std::end(matches), true) - matches);
}

template <class Variant, descriptor which, std::size_t index>
result<Variant> decode_alternative(const value& list, [[maybe_unused]] std::string_view rest) {
  result<Variant> out{boost::system::in_place_value, std::in_place_index<index>};
  auto& body = std::get<index>(*out);
  if constexpr (which == descriptor::transfer) body.payload = rest;
  if (std::string failure; !composite_reader::read<which>(list, body, failure))
    out = refused(std::move(failure));
  return out;
}

template <class Variant, descriptor first, std::size_t index = 0>
result<Variant> decode_one_of(const value& list, std::string_view rest, const char* expected) {
  constexpr auto which = descriptor_after(first, index);
  if (list.described_as() == which && list.type() == value_type::list)
    return decode_alternative<Variant, which, index>(list, rest);
  if constexpr (index + 1 < std::variant_size_v<Variant>) {
    return decode_one_of<Variant, first, index + 1>(list, rest, expected);
  } else {
    return refused(std::string{"expected "} + expected);
  }
}

template <class Variant, descriptor first>
result<Variant> decode_frame_body(std::string_view body, const char* expected) {
  const auto list = value::read(body);
  if (!list) return refused("invalid frame: " + list.error().text);
  return decode_one_of<Variant, first>(*list, body, expected);
}

// Appends a frame up to its payload, and returns its offset.
template <class Body>
std::size_t start_frame_with(std::string& out, std::uint16_t channel, const Body& body) {
  constexpr auto index = alternative_index<Body>(std::type_identity<performative>{});
  constexpr bool is_sasl = index == std::variant_size_v<performative>;
  constexpr auto sasl_index = alternative_index<Body>(std::type_identity<sasl_performative>{});
  constexpr auto which = is_sasl ? descriptor_after(descriptor::sasl_mechanisms, sasl_index)
                                 : descriptor_after(descriptor::open, index);
  const auto start = start_frame(out, is_sasl ? frame_type::sasl : frame_type::amqp, channel);
  writer values{out};
  composite_writer::write<which>(values, body);
  return start;
}

}  // namespace

bool has_symbol(const symbol_list& symbols, std::string_view wanted) noexcept {
  return std::find(symbols.begin(), symbols.end(), wanted) != symbols.end();
}

result<performative> decode_performative(std::string_view body) {
  return decode_frame_body<performative, descriptor::open>(body, "a performative in the frame");
}

result<sasl_performative> decode_sasl(std::string_view body) {
  return decode_frame_body<sasl_performative, descriptor::sasl_mechanisms>(
      body, "a SASL performative in the frame");
}

result<txn_request> decode_txn_request(const value& body) {
  return decode_one_of<txn_request, descriptor::declare>(body, {},
                                                         "declare or discharge as the message's amqp-value");
}

template <class Body>
void append_frame(std::string& out, std::uint16_t channel, const Body& body) {
  const auto start = start_frame_with(out, channel, body);
  if constexpr (std::is_same_v<Body, transfer_frame>) out += body.payload;
  finish_frame(out, start);
}

template void append_frame(std::string&, std::uint16_t, const open_frame&);
template void append_frame(std::string&, std::uint16_t, const begin_frame&);
template void append_frame(std::string&, std::uint16_t, const attach_frame&);
template void append_frame(std::string&, std::uint16_t, const flow_frame&);
template void append_frame(std::string&, std::uint16_t, const transfer_frame&);
template void append_frame(std::string&, std::uint16_t, const disposition_frame&);
template void append_frame(std::string&, std::uint16_t, const detach_frame&);
template void append_frame(std::string&, std::uint16_t, const end_frame&);
template void append_frame(std::string&, std::uint16_t, const close_frame&);
template void append_frame(std::string&, std::uint16_t, const sasl_mechanisms&);
template void append_frame(std::string&, std::uint16_t, const sasl_init&);
template void append_frame(std::string&, std::uint16_t, const sasl_challenge&);
template void append_frame(std::string&, std::uint16_t, const sasl_response&);
template void append_frame(std::string&, std::uint16_t, const sasl_outcome&);

void append_transfer(std::string& out, std::uint16_t channel, const transfer_frame& transfer,
                     payload_parts& rest, std::size_t frame_size_max) {
  const auto start = start_frame_with(out, channel, transfer);
  if (!transfer.more && out.size() - start + rest.size() > frame_size_max) {
    auto continued = transfer;
    continued.more = true;
    start_frame_with(out.erase(start), channel, continued);
  }
  expects(out.size() - start < frame_size_max, "a transfer leaves space for payload in its frame");
  for (auto* part : {&rest.head, &rest.body, &rest.tail}) {
    const auto piece = part->substr(0, frame_size_max - (out.size() - start));
    out += piece;
    part->remove_prefix(piece.size());
  }
  finish_frame(out, start);
}

}  // namespace posthorn::amqp10
