"""The commands of state_commands.py with the backups of a cluster."""
from state_commands import bank, check_backups, repair_drill, says


def test_a_piped_backup_is_restored_and_exported(t):
    site = bank(t, 3)
    check_backups(site, {"monday": "posthorn backup --cluster monday", "piped": "posthorn backup --cluster - | cat > piped"})
    says(site.run("posthorn restore - restored < piped && posthorn verify restored").stdout, "of a cluster, whole")


def test_damaged_actors_are_repaired_from_a_backup(t):
    repair_drill(bank(t, 3), "posthorn backup --cluster - > monday.posthorn")
