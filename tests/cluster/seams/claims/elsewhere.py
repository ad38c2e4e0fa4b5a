"""The commands that have no step here: they change nothing, or need another kind of cluster."""

_READING_VERBS = {"list", "show", "status"}
_READING_GROUPS = {"bench", "store", "node", "internal"}  # a benchmark removes what it creates
_READING = {
    *("health", "protection", "events", "top", "dashboard", "diagnostics", "security ca"),
    *("volume attachments", "volume check", "volume trace", "snapshot diff", "snapshot schedules"),
    *("task wait", "snapshot offers"),
}

# The test, below tests/, that compares the reports of these commands with what they have done.
TESTS = {
    "cluster/test_offers.py::test_a_receiver_clones_an_image_and_does_nothing_else": [
        *("snapshot offer", "snapshot withdraw"),
    ],
    "cluster/test_data_loss.py::test_a_host_is_given_up_and_the_team_learns_what_it_has_lost": [
        "volume acknowledge-loss"
    ],
    "cluster/hosts/test_claims.py::"
    "test_a_lost_host_is_fenced_and_only_unused_volumes_are_called_free": ["host remove"],
    "cluster/hosts/test_claims.py::test_disks_name_their_pools_and_a_removed_host_is_not_set_up": [
        *("init", "join", "leave", "disk replace", "disk remove"),
    ],
    "cluster/hosts/test_changes.py::test_a_store_is_taken_back_grows_and_leaves": ["disk grow"],
    "cluster/hosts/test_changes.py::test_an_expired_ca_is_replaced_once_and_fetched_by_each_key": [
        "security rotate-ca"
    ],
    "cluster/hosts/test_join.py::test_a_token_is_listed_and_ends_by_itself_or_with_its_maker": [
        "join-token"
    ],
    "cluster/hosts/test_runbooks.py::test_the_guides_set_up_gateways_share_servers_and_workers": [
        "host move"
    ],
    "cluster/hosts/test_upgrade.py::"
    "test_only_the_services_with_a_replaced_library_restart_and_io_goes_on": ["upgrade"],
    "cluster/test_up.py::test_a_chunkserver_whose_disk_is_lost_is_replaced": ["up"],
    "cluster/test_up.py::test_down_ends_what_runs_of_a_deleted_directory": ["down"],
    "cluster/test_agent.py::test_the_command_line_makes_devices": ["volume attach"],
    "cluster/test_metaserver_verbs.py::"
    "test_a_cluster_of_curve_up_changes_and_is_restored_with_its_present_list": [
        *("metaserver add", "metaserver remove", "metaserver replace"),
    ],
    "faults/reverted/test_metaservers.py::"
    "test_a_returning_metaserver_leaves_the_choice_to_the_operator": ["metaserver recover"],
    "cluster/test_metadata_copy.py::"
    "test_names_sizes_snapshots_policies_and_revocations_outlast_two_losses": [
        *("metadata restore", "security rotate-secret"),
    ],
    "cluster/test_maintenance.py::"
    "test_a_chunkserver_is_not_called_safe_to_stop_after_another_has_failed": [
        "chunkserver maintenance"
    ],
    "cluster/test_recovery.py::"
    "test_a_drained_chunkserver_is_empty_and_is_filled_when_it_is_undrained": [
        *("chunkserver drain", "chunkserver undrain"),
    ],
    "cluster/test_recovery.py::"
    "test_what_has_lost_its_majority_for_good_goes_on_with_what_is_left": [
        *("chunkserver remove", "copyset recover"),
    ],
    "cluster/test_security_changes.py::test_one_command_makes_a_busy_cluster_strict": [
        *("security strict", "security data-tls"),
    ],
    "cluster/test_security_changes.py::"
    "test_a_change_waits_for_clients_and_servers_and_outlives_its_leader": ["security open"],
    "long/test_rolling_upgrade.py::"
    "test_the_previous_release_follows_a_rise_to_the_floor_and_can_lead_again": ["feature enable"],
    "basic/test_projects.py::test_a_team_gets_a_project_and_a_key": [
        *("project create", "project update", "project delete"),
    ],
    "csi/test_repair.py::test_a_log_that_cannot_be_replayed_is_discarded": ["volume repair"],
    "csi/test_share_commands.py::test_the_life_of_a_share": [
        *("share create", "share resize", "share update", "share delete"),
    ],
    "unit/cli/test_share_cli.py::test_a_share_that_kubernetes_uses": ["share unpublish"],
}


def changes(command):
    words = command.split()
    return not (words[-1] in _READING_VERBS or words[0] in _READING_GROUPS or command in _READING)
