// The part of the access registry that encrypts the secrets in its records (docs/internals/store.md).
#include "access/access_record.hpp"
#include "access/access_registry.hpp"
#include "access/links/link_passwords.hpp"
#include "access/links/vhost_links.hpp"
#include "base/answer_field.hpp"
#include "base/base64.hpp"
#include "base/json_text.hpp"
#include "base/key_ring.hpp"
#include "base/readable_text.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

namespace {

bool has_clear_passwords(const vhost_entry& vhost) {
  return vhost.encrypted_parameters.empty() && std::ranges::any_of(vhost.parameters, [](const auto& one) {
           return has_passwords(part(one, "value"));
         });
}

result<boost::json::value> decrypted_definition(const key_ring& ring, std::string_view record,
                                                std::string_view encrypted, boost::json::kind expected) {
  const auto clear = ring.decrypt(content_kind::definition, octets_of_base64(encrypted).value_or(""));
  const auto context = "the record " + in_quotes(record) + " of the access registry cannot be decrypted: ";
  if (!clear) return error{clear.error().code, context + clear.error().text};
  auto out = json_value(*clear);
  if (!out || out->kind() != expected) return corrupted(context + "it belongs to another record");
  return out;
}

}  // namespace

access_registry::touched access_registry::records_with_clear_secrets() const {
  touched out;
  vhosts_.for_each([&out](const std::string& name, const vhost_entry_ptr& vhost) {
    if (has_clear_passwords(*vhost)) out.insert(record_name(record_kind::vhost, name));
  });
  for (const auto& kind : builtins_) {
    kind.second.by_name.for_each([&](const std::string& name, const builtin_definition_ptr& one) {
      if (one->encrypted.empty()) out.insert(record_name(record_kind::builtin, kind.first + '/' + name));
    });
  }
  return out;
}

void access_registry::encrypt_secrets(const touched& records, const key_ring& ring) {
  auto key = ring.current(default_key_vhost);
  if (!key) return;
  encryptor cipher{std::move(key)};
  const auto encrypted = [&cipher](const auto& value) {
    return base64_of(cipher.encrypt(content_kind::definition, json_text(value)));
  };
  for (const auto& record : records) {
    if (record.starts_with(record_kind::vhost)) {
      const auto present = find_vhost(record.substr(1));
      if (!present || !has_clear_passwords(*present)) continue;
      auto next = *present;
      next.encrypted_parameters = encrypted(next.parameters);
      vhosts_.set(present->what.name, std::make_shared<const vhost_entry>(std::move(next)));
    } else if (record.starts_with(record_kind::builtin)) {
      const auto [kind, name] = builtin_named_in(record);
      const auto present = find_definition(kind, name);
      if (!present || !present->encrypted.empty()) continue;
      auto next = *present;
      next.encrypted = encrypted(next.value);
      builtins_.at(kind).by_name.set(name, std::make_shared<const builtin_definition>(std::move(next)));
    }
  }
}

result<void> access_registry::decrypt_secrets(const touched& records, const key_ring& ring) {
  for (const auto& record : records) {
    if (record.starts_with(record_kind::vhost)) {
      const auto present = find_vhost(record.substr(1));
      if (!present || present->encrypted_parameters.empty()) continue;
      auto clear =
          decrypted_definition(ring, record, present->encrypted_parameters, boost::json::kind::array);
      if (!clear) return clear.error();
      auto next = *present;
      next.parameters = std::move(clear->get_array());
      if (auto read = next.links ? restore_links(next, links_record(*next.links)) : result<void>{}; !read)
        return read;
      vhosts_.set(present->what.name, std::make_shared<const vhost_entry>(std::move(next)));
    } else if (record.starts_with(record_kind::builtin)) {
      const auto [kind, name] = builtin_named_in(record);
      const auto present = find_definition(kind, name);
      if (!present || present->encrypted.empty()) continue;
      auto clear = decrypted_definition(ring, record, present->encrypted, boost::json::kind::object);
      if (!clear) return clear.error();
      auto next = *present;
      next.value = std::move(clear->get_object());
      builtins_.at(kind).by_name.set(name, std::make_shared<const builtin_definition>(std::move(next)));
    }
  }
  return {};
}

}  // namespace posthorn
