"""A host that lacks the address of its servers says so, and names `curve host move`."""

import errno
import json
import os

import pytest

from curve_py.base.native_errors import native_error
from curve_py.cli.node import doctor
from curve_py.errors import ConfigError
from curve_py.host.lost_addresses import with_lost_addresses
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.diagnosis import diagnose, unknown
from curve_py.rules.health.findings import report_of
from curve_py.rules.health.platforms import Site
from curve_py.rules.health.survey import Survey
from curve_py.service import lifecycle
from curve_py.service.crashes import Crashes
from curve_py.service.server import listen

LOST = "203.0.113.7"  # for documentation (RFC 5737); it is only bound


@pytest.mark.parametrize(("host", "count"), [(LOST, 1), ("127.0.0.1", 0), ("0.0.0.0", 0), ("h", 0)])
def test_health_and_the_doctor_name_it_once(tmp_path, monkeypatch, capsys, host, count):
    monkeypatch.setenv("CURVE_ROOT", str(tmp_path))
    (settings := tmp_path / "etc/curve").mkdir(parents=True)
    (settings / "metaserver.toml").write_text(f'grpc_listen = "{host}:7101"')
    (settings / "chunkserver-1.toml").write_text(f'data_listen = "{host}:7401"')
    (settings / "chunkserver-2.toml").write_text("not TOML")
    report = with_lost_addresses(Site().report([unknown("the cluster", "")]))
    remedies = [each.remedy for each in report.findings if each.code == "address_lost"]
    doctor.run(json=True)
    findings = json.loads(capsys.readouterr().out)["findings"]
    assert [each["remedy"] for each in findings if each["name"] == "address"] == remedies
    assert ["curve host move" in each for each in remedies] == [True] * count
    assert not with_lost_addresses(report_of([])).findings


def test_the_errors_of_the_servers_have_the_remedy():
    with pytest.raises(ConfigError) as refusal:
        listen(None, f"{LOST}:7101")
    assert "curve host move" in refusal.value.remedy
    for number, has_remedy in ((errno.EADDRNOTAVAIL, True), (errno.EADDRINUSE, False)):
        error = native_error(6, f"{LOST}:7401: cannot listen: {os.strerror(number)}; advice")
        assert ("curve host move" in error.remedy) == has_remedy


def test_exits_with_an_error_are_reported_with_it(tmp_path, monkeypatch):
    async def service(stop):
        listen(None, f"{LOST}:7101")

    for _ in range(4):
        monkeypatch.setattr(lifecycle, "OWN_CRASHES", crashes := Crashes())
        assert lifecycle.run_service("server", service, tmp_path / "record") == 1
        crashes._locked.close()
    loop = {"crash_count": crashes.in_loop(), "exit_error": crashes.exit_error()}
    report = diagnose(Survey(pb.ClusterStatus(crash_loops=[loop])))
    [message] = (each.message for each in report.findings if each.code == "crash_loop")
    assert "has failed 3 times" in message
    assert f"{LOST}:7101 cannot be used" in message
