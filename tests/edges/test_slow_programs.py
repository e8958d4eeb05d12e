"""The failure of a program gets the remedy that fits it."""

import pytest

from smeg.edges.firewalls.firewalld import RELOAD, Policy
from smeg.edges.system.commands import CommandResult, find_program, run
from smeg.problems.nftables import nft_remedy


def test_a_timeout_is_not_blamed_on_the_version_of_nftables():
    error = run(["sleep", "60"], timeout=0.01).error
    assert error == "sleep did not finish within 0.01 s"
    assert nft_remedy(error) == "nft_slow"


def test_a_crash_is_told_from_a_refusal():
    assert nft_remedy(run(["sh", "-c", "ulimit -c 0; kill -SEGV $$"]).error) == "nft_crashes"


def test_an_error_is_understood_in_any_language(monkeypatch):
    monkeypatch.setenv("LC_ALL", "de_DE.UTF-8")
    monkeypatch.setenv("LANGUAGE", "de")
    assert nft_remedy(run(["cat", "/nowhere"]).error) == "nft_refuses"


@pytest.mark.parametrize(("error", "reloads"), [("INVALID_POLICY: smegmesh", True), ("Did not receive a reply", False)])
def test_firewalld_is_reloaded_only_if_it_lacks_the_policy(tmp_path, monkeypatch, error, reloads):
    program, calls = tmp_path / "firewall-cmd", tmp_path / "calls"
    program.write_text(f'#!/bin/sh\necho "$*" >>{calls}\ncase "$*" in *--list-rich*) echo {error} >&2; exit 1; esac')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert Policy()._set_rules({"rule"}, remove_unknown=False) == (({"rule"}, "") if reloads else (set(), error))
    assert (RELOAD in calls.read_text()) == reloads


def test_without_a_path_the_usual_folders_are_searched_and_not_the_current_one(monkeypatch, tmp_path):
    (tmp_path / "stray").touch(0o755)
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PATH")
    assert find_program("stray") is None
    assert find_program("sh") is not None


@pytest.mark.parametrize(("error", "reported"), [("timeout", "timeout"), ("FirewallD is not running", "")])
def test_rules_that_stay_in_firewalld_are_reported(monkeypatch, error, reported):
    policy = Policy()
    monkeypatch.setattr("smeg.edges.firewalls.firewalld.run", lambda *_, **__: CommandResult("", ""))
    policy._set_rules({"rule"}, remove_unknown=False)
    monkeypatch.setattr("smeg.edges.firewalls.firewalld.run", lambda *_, **__: CommandResult("", error))
    assert policy.ensure([], manage=True, is_alone=True) == reported
