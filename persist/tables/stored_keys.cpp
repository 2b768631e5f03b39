#include "persist/tables/stored_keys.hpp"

#include "access/access_record.hpp"
#include "base/key_ring.hpp"
#include "base/wrapped_key.hpp"
#include "persist/lmdb/environment.hpp"
#include "persist/tables/access_table.hpp"

namespace posthorn {

result<void> load_stored_keys(MDB_txn* txn, key_ring& ring) {
  table_id table = 0;
  if (mdb_dbi_open(txn, "access", 0, &table) != MDB_SUCCESS) return {};
  auto records = cursor::open(txn, table);
  if (!records) return {};
  for (auto item = records->first(); item && *item; item = records->next()) {
    const auto stored = read_access_record((*item)->key, (*item)->value);
    if (!stored || !stored->name.starts_with(record_kind::vhost)) continue;
    const auto key = wrapped_key::in_record(*stored->text);
    if (!key) continue;
    if (auto put = ring.put(stored->name.substr(1), *key); !put) return put;
  }
  return {};
}

result<void> load_stored_keys(const std::filesystem::path& directory, key_ring& ring) {
  const auto environment = open_to_look(directory);
  if (!environment) return environment.error();
  const auto txn = read_transaction::begin(environment->get());
  if (!txn) return txn.error();
  const auto loaded = load_stored_keys(txn->handle(), ring);
  if (loaded) return {};
  return with_context("the store in " + directory.string() + " was left unchanged: ", loaded.error());
}

}  // namespace posthorn
