"""tools/package, and its packages on hosts with a real systemd, under a mounted volume."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import re
import subprocess
import tarfile

import pytest
from cluster.hosts.systemd_hosts import SystemdHost
from harness.paths import BUILD, ROOT
from harness.releases import PREVIOUS, RELEASES
from harness.wait import eventually

from curve_py.base.version import VERSION

pytestmark = [pytest.mark.long, pytest.mark.timeout(2400)]

CURVE = "/usr/bin/curve"
# Ends with its standard input, and fails if a write does, or if a file has lost its content.
WRITER = """$(ls /usr/lib/curve/bin/python /usr/bin/python3 2>/dev/null | tail -1) -c '
import os, select
written = {}
while not select.select([0], [], [], 0.02)[0]:
    path, data = f"/srv/{os.urandom(1).hex()}", os.urandom(8192)
    with open(path, "wb") as file:
        file.write(data), file.flush(), os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    written[path] = data
assert written and all(open(path, "rb").read() == data for path, data in written.items())
'"""


@pytest.fixture(scope="module")
def dist(module_directory):
    folder = module_directory("dist")
    subprocess.run([ROOT / "tools/package"], env=os.environ | {"CURVE_DIST": folder}, check=True)
    return folder


@pytest.fixture(scope="module")
def debs(dist):
    """The package, and the same as another build."""
    [first], second = dist.glob("*.deb"), dist / "next" / "curve.deb"
    script = """dpkg-deb -R "$0" "$1/root" && echo next >"$1/root/usr/lib/curve/package/build" &&
        sed -i 's/^Version: .*/&.1/' "$1/root/DEBIAN/control" &&
        dpkg-deb -Znone -b "$1/root" "$1/curve.deb" && rm -r "$1/root" """
    second.parent.mkdir()
    subprocess.run(["sh", "-c", script, first, second.parent], check=True)
    return first, second


@pytest.fixture
def three(hosts):
    for host in hosts[:3]:
        host.run("mkdir -p /var/lib/dpkg/info /var/lib/dpkg/updates")
        (host.root / "var/lib/dpkg/status").touch()
        host.run("mknod /dev/fuse c 10 229 && mknod /dev/loop-control c 10 237")
        host.run("mount --make-rshared /")  # as systemd does outside containers
    yield hosts[:3]
    hosts[0].spawn("umount -l /srv; systemctl stop curve-agent").communicate()


def install(host, deb):
    """The host has the machine's files, but not dpkg's list of them."""
    with open(deb, "rb") as file:
        (host.root / "var/lib/curve.deb").write_bytes(file.read())
    return host.run("dpkg --force-depends -i /var/lib/curve.deb 2>/dev/null")


def form_cluster(hosts, curve):
    one, *others = hosts
    [token] = re.findall(r"curve1-\S+", one.run(f"{curve} init --disk {one.disks[0]}"))
    for host in others:
        host.run(f"{curve} join {token} --disk {host.disks[0]}")
    one.run(f"{curve} volume create data 64MiB")
    one.run(f"device=$({curve} volume attach data) && mkfs.ext4 -q $device && mount $device /srv")
    return one.spawn(WRITER)


def finish(writer):
    assert writer.poll() is None
    errors = writer.communicate()[1]
    assert writer.returncode == 0, errors


def starts(hosts):
    """When each server has last stopped and started. The hosts share the monotonic clock."""
    properties = "-p ActiveExitTimestampMonotonic -p ActiveEnterTimestampMonotonic --value"
    return sorted(
        sorted(map(int, host.run(f"systemctl show {properties} curve-{unit}").split()))
        for host in hosts
        for unit in ("metaserver", "chunkserver@1")
    )


def check_took_turns(hosts, before):
    after = starts(hosts)
    assert after[0][0] > before[-1][1]
    assert all(one[1] < other[0] for one, other in itertools.pairwise(after)), after


def agent_is_back(host):
    eventually(
        lambda: '"serving"' in host.spawn(f"{CURVE} volume attachments --json").stdout.read()
    )


def test_a_mounted_volume_outlasts_restarts_an_upgrade_and_the_removal(three, debs):
    one, two, _ = three
    for host in three:
        install(host, debs[0])
    assert "complete -o" in one.run("cat /usr/share/bash-completion/completions/curve")
    assert "/usr/share/man/man1/curve-volume-create.1.gz" in one.run("dpkg -L curve")
    plugin = (ROOT / "deploy/proxmox/CurvePlugin.pm").read_text()
    assert one.run("cat /usr/share/perl5/PVE/Storage/Custom/CurvePlugin.pm") == plugin
    for name in ("alerts.yaml", "grafana-dashboard.json"):
        in_chart = (ROOT / "deploy/helm/curve/files" / name).read_text()
        assert one.run(f"cat /usr/share/curve/{name}") == in_chart
    writer = form_cluster(three, CURVE)
    for order in ("restart", "kill --kill-who=main --signal=KILL", "try-restart"):
        before = one.run("systemctl show -p MainPID curve-agent")
        one.run(f"systemctl {order} curve-agent")
        eventually(lambda old=before: one.run("systemctl show -p MainPID curve-agent") != old)
        agent_is_back(one)
    assert json.loads(two.run(f"{CURVE} upgrade --json")) == {"restarted": [], "left": []}

    before = starts(three)
    for host in three:
        assert "curve upgrade" in install(host, debs[1])
    assert starts(three) == before
    two.run(f"{CURVE} chunkserver maintenance on --host host3")
    assert "is in maintenance" in two.run(f"{CURVE} upgrade --timeout 25s", code=1)
    assert starts(three) == before
    two.run(f"{CURVE} chunkserver maintenance off --host host3")
    two.run("systemctl stop curve-chunkserver@1")
    assert "is down" in two.run(f"{CURVE} upgrade --timeout 25s", code=1)
    two.run("systemctl start curve-chunkserver@1")
    two.run(f"timeout 8 {CURVE} upgrade; {CURVE} upgrade")
    check_took_turns(three[::2], before)  # the test itself has stopped a server of the second host
    assert json.loads(one.run(f"{CURVE} upgrade --json"))["restarted"] == []

    # As a security update of a library does.
    two.run("f=$(readlink -f /usr/lib/*/libgcc_s.so.1) && cp $f $f.new && mv $f.new $f")
    assert "chunkserver-1 on host2" in json.loads(one.run(f"{CURVE} upgrade --json"))["restarted"]

    assert "programs stay" in one.run("dpkg --purge curve 2>/dev/null")
    one.run(f"test ! -e {CURVE} && systemctl restart curve-agent curve-chunkserver@1")
    finish(writer)
    one.run("umount /srv && /usr/lib/curve/bin/curve volume detach data")
    assert one.run("systemctl show --value -p NFileDescriptorStore curve-agent") == "0\n"


def test_hosts_of_the_previous_release_move_to_the_package(three, debs):
    built = subprocess.check_output([ROOT / "tools/build-release", PREVIOUS], text=True)
    writer = form_cluster(three, f"{built.strip()}/curve")
    before = starts(three)
    for host in three:
        install(host, debs[0])
    commands = [host.spawn(f"{CURVE} upgrade") for host in three]
    for command in commands:
        said = command.communicate()
        assert command.returncode == 0, said
    check_took_turns(three, before)
    stores = json.loads(three[1].run(f"{CURVE} chunkserver list --json"))["chunkservers"]
    assert [each["version"] for each in stores] == [VERSION] * 3
    assert "curve_client_writes_total{" in three[0].run("curl -sSf 10.0.0.1:7801/metrics")
    three[0].run("systemctl restart curve-agent")
    agent_is_back(three[0])
    finish(writer)


@pytest.fixture(scope="module")
def old_debs():
    """The folder with the package of the previous release, which its own scripts build."""
    source = BUILD / "package-hosts" / PREVIOUS
    if not any(source.glob("dist/*.deb")):
        source.mkdir(parents=True, exist_ok=True)
        script = f"""unset CURVE_BUILD CURVE_VENV CURVE_DIST PYTHONPATH
            git -C {ROOT} archive {RELEASES[PREVIOUS]} | tar -x
            tools/package deb"""
        subprocess.run(["sh", "-ec", script], cwd=source, check=True)
    return source / "dist"


@pytest.fixture
def debian(request, new_disk, tmp_path):
    """A host of that Debian release, without Python."""
    root = subprocess.check_output(
        [ROOT / "tests/cluster/hosts/make-root", request.param], text=True
    )
    with contextlib.closing(
        SystemdHost(tmp_path / "1", 1, [new_disk()], root=root.strip())
    ) as host:
        host.connect()
        host.run("mknod /dev/fuse c 10 229 && mknod /dev/loop-control c 10 237")
        host.run("mount --make-rshared / && ! command -v python3")
        yield host
        host.spawn("umount -l /srv; systemctl stop curve-agent").communicate()


APT = "DEBIAN_FRONTEND=noninteractive apt-get -qq -y -o Dpkg::Options::=--force-confold"


def apt_install(host, deb):
    (host.root / "var/lib/curve.deb").write_bytes(deb.read_bytes())
    host.run(f"{APT} install /var/lib/curve.deb")


def serve_alone(host):
    host.run(f"curve init --disk {host.disks[0]}")
    host.run("curve pool create default --replicas 1 --accept-risk")
    host.run("curve volume create data 64MiB")
    host.run("device=$(curve volume attach data) && mkfs.ext4 -q $device && mount $device /srv")
    return host.spawn(WRITER)


@pytest.mark.parametrize("debian", ["bookworm"], indirect=True)
def test_the_package_follows_that_of_the_previous_release(debian, dist, old_debs):
    apt_install(debian, *old_debs.glob("*.deb"))
    writer = serve_alone(debian)
    apt_install(debian, *dist.glob("*.deb"))
    assert json.loads(debian.run("curve upgrade --json"))["restarted"]
    assert json.loads(debian.run("curve upgrade --json")) == {"restarted": [], "left": []}
    debian.run("systemctl restart curve-agent")
    agent_is_back(debian)
    finish(writer)


@pytest.mark.parametrize("debian", ["bookworm", "trixie"], indirect=True)
def test_a_host_without_python_serves_and_outlasts_an_upgrade_of_debian(debian, dist):
    apt_install(debian, *dist.glob("*.deb"))
    writer = serve_alone(debian)
    trusted = "import ssl; assert ssl.create_default_context().get_ca_certs()"
    debian.run(f"/usr/lib/curve/bin/python -c '{trusted}'")
    debian.run("""site=~/.local/lib/python3.11/site-packages
        mkdir -p $site && echo 'raise SystemExit(1)' >$site/typer.py
        PYTHONHOME=/usr PYTHONPATH=$site curve volume list""")
    if (debian.root / "etc/apt/trixie.list").exists():
        debian.run(f"{APT} -o Dir::Etc::SourceList=trixie.list dist-upgrade")
        assert json.loads(debian.run("curve upgrade --json"))["restarted"]
    debian.run("grep trixie /etc/os-release && ! command -v python3 && curve volume list")
    finish(writer)


@pytest.mark.parametrize("debian", ["trixie"], indirect=True)
def test_rpm_installs_replaces_and_removes_its_package(debian, dist):
    [rpm] = dist.glob("*.rpm")
    (debian.root / "var/lib/curve.rpm").write_bytes(rpm.read_bytes())
    debian.run(f"{APT} install rpm")
    assert ".so" not in debian.run("rpm -qp --provides /var/lib/curve.rpm")
    for options in ("-i", "-U --force"):  # rpm does not know what dpkg has installed
        debian.run(
            f"rpm {options} --nodeps /var/lib/curve.rpm && grep -r curve-exports /etc/apparmor.d"
        )
        assert VERSION in debian.run("curve --version")
    debian.run(
        "rpm -e curve && test ! -e /usr/lib/curve && ! grep -r curve-exports /etc/apparmor.d"
    )


@pytest.mark.parametrize("debian", ["trixie"], indirect=True)
def test_the_programs_of_the_rpm_run_the_main_job_on_an_old_glibc(debian, host, dist, tmp_path):
    """`host` has the main job's clients, which keep the machine's glibc."""
    [rpm], old = dist.glob("*.rpm"), tmp_path / "old"
    (debian.root / "var/lib/curve.rpm").write_bytes(rpm.read_bytes())
    debian.run(f"{APT} install rpm && rpm -i --nodeps /var/lib/curve.rpm")
    script = f"""
        micromamba create -yq --override-channels -c conda-forge -p {old} \
          sysroot_linux-64=2.34 libstdcxx-ng=11 libgcc-ng=11 patchelf
        cp -a {debian.root}/usr/lib/curve {host.root}/usr/lib/
        cp -a {debian.root}/usr/libexec/curve {host.root}/usr/libexec/
        cp -a {old}/x86_64-conda-linux-gnu/sysroot/lib64/. {host.root}/var/lib/old
        cp -L {old}/lib/libstdc++.so.6 {old}/lib/libgcc_s.so.1 {host.root}/var/lib/old
        cp {ROOT}/tools/quickstart_steps.py {host.root}/var/lib
        {old}/bin/patchelf --set-interpreter /var/lib/old/ld-linux-x86-64.so.2 --force-rpath \
          --set-rpath '$ORIGIN/../lib:/var/lib/old' {host.root}/usr/lib/curve/releases/*/bin/python
    """
    subprocess.run(["sh", "-ec", script], check=True)
    said = host.run("""cd /var/lib && export PATH=/usr/lib/curve/bin:$PATH PYTHONPATH=
        ip link set lo up && python quickstart_steps.py &&
        cat /proc/$(pgrep -of curve-[c]hunk)/maps""")
    assert "nothing lost" in said
    assert "/var/lib/old/libc" in said
    assert not re.findall(r"/usr/lib/x86_64-linux-gnu/lib\S*", said)


def test_a_host_without_services_keeps_nothing(three, debs):
    for deb in debs:
        install(three[0], deb)
    three[0].run("grep -r curve-exports /etc/apparmor.d")
    three[0].run("dpkg --purge curve && test ! -e /usr/lib/curve -a ! -e /usr/libexec/curve")
    three[0].run("grep -r curve-exports /etc/apparmor.d", code=1)


def test_the_chart_is_packed(dist):
    with tarfile.open(dist / f"curve-{VERSION}.tgz") as chart:
        assert {"curve/Chart.yaml", "curve/templates/node.yaml"} <= set(chart.getnames())
