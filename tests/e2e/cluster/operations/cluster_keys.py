"""Master keys in a cluster and on its standby: docs/operating/encryption.md."""
from cluster_harness import cluster
from cluster_standby import add_standbys, content, promote, start_following, wait_followed
from harness import equal, poll, require
from keys import (OPTIONS, add_master, backed_up_of, define_secrets, exported_of, fails, files_of, finish_rewrap, give, is_on_disk, master,
                  refuses_to_start, reload, rotate_through_kills, store, stored, succeeds, wait_reported)
from older_release import upgrade
from replicas import WITHIN, leader_of, wait_whole


def encrypted_cluster(t, count, key):
    group = cluster(t, count, OPTIONS, start=False)
    for each in group:
        give(each, key)
    group.start()
    return group


def is_encrypted(node):
    return all(each["encrypted"] for each in node.api("GET", "keys")["vhosts"])


def test_members_and_standbys_need_the_master_key(t):
    old, new = master(), master()
    group = encrypted_cluster(t, 1, old)
    main = group[0]
    store(main, "secret 1")
    standby, stranger = add_standbys(group)[0], group.add()
    stranger.listed = [main.address]
    for each in (stranger, standby):
        for masters in ((), (new,)):
            give(each, *masters)
            refuses_to_start(each, f"the cluster is encrypted with the master key {old.id}")
    equal(len(main.api("GET", "cluster")["nodes"]), 1)

    give(standby, old)
    start_following(standby)
    wait_reported(main, "master_keys", [old.id])
    reload(main, new, old)
    fails(main.posthorn("keys", "rewrap"), f"'far1' lacks the master key {new.id}")
    add_master([main, standby], new, old)
    standby.kill()
    poll("the standby's report is dropped", lambda: not main.api("GET", "keys")["nodes"][1]["master_keys"], WITHIN)
    fails(main.posthorn("keys", "rewrap"), "'far1' is down")
    before = files_of(standby)
    give(standby, new)
    refuses_to_start(standby, old.id)
    require(files_of(standby) == before, "a refused start has changed files")

    give(standby, new, old)
    start_following(standby)
    finish_rewrap([main, standby], new)
    succeeds(main.posthorn("keys", "rotate", "/"))
    store(main, "secret 2")
    wait_followed(standby, standby)
    main.kill()
    standby.wait_down(main)
    promote(standby)
    equal(content(standby, "kept"), [b"secret 1", b"secret 2"])


def test_encryption_begins_when_the_last_member_has_the_key(t):
    group, key = cluster(t, 3, OPTIONS), master()
    store(group[0], "in the clear")
    wait_whole(group)
    for each in group:
        if each is group[2]:
            require(not is_encrypted(group[0]), "the cluster encrypts although a member has no key")
            poll("the problem names the member", lambda: "encrypted yet: the node 'mq3'" in str(group[0].api("GET", "problems")), WITHIN)
        give(each, key)
        each.restart()
        group.wait_formed()
    poll("all members encrypt", lambda: all(map(is_encrypted, group)), WITHIN)
    require("encrypted yet" not in str(group[0].api("GET", "problems")), "the problem is still listed")
    wait_whole(group)
    group[1].api("PUT", "vhosts/tenant", {}, 201)
    store(group[1], "secret 1", "tenant")
    store(group[2], "secret 2")
    equal(stored(group[0]) | stored(group[1], "tenant"), {"in the clear", "secret 1", "secret 2"})
    group.stop()
    equal([(is_on_disk(each, "in the clear"), is_on_disk(each, "secret ")) for each in group], [(True, False)] * 3)


def test_no_member_writes_the_secrets_of_definitions_in_the_clear(t):
    key = master()
    group = encrypted_cluster(t, 3, key)
    texts = define_secrets(t, group[1], "hidden")
    group[0].restart()
    poll("all members have the secrets", lambda: all(exported_of(each, texts) == texts for each in group), WITHIN)
    group.stop()
    equal([(each, text) for each in group for text in texts if is_on_disk(each, text)], [])


def test_an_upgrade_encrypts_the_secrets_of_definitions(t, older):
    first, _, last = group = cluster(t, 3, OPTIONS, start=False)
    key = master()
    for each in group:
        give(each, key)
    older.start_mixed(group, last)
    texts = define_secrets(t, first, "mixed")
    poll("the older member has the secrets", lambda: exported_of(last, texts) == texts, WITHIN)
    upgrade(t, group, last)
    for each in group:
        poll(f"{each} has encrypted them", lambda each=each: not backed_up_of(t, each, texts), WITHIN, 0.5)
        equal(exported_of(each, texts), texts)


def test_kills_during_rotations_lose_nothing(t):
    first = master()
    group = encrypted_cluster(t, 3, first)
    require(all(map(is_encrypted, group)), "a new cluster is ready before it encrypts")

    def choose_victim(number):
        wait_whole(group)
        return group.leader() if number % 2 else leader_of(group, "kept")
    confirmed = rotate_through_kills(t, group.nodes, first, t.rounds(2), choose_victim)
    wait_whole(group)
    equal(confirmed - set(content(group[1], "kept")), set(), "lost messages")
