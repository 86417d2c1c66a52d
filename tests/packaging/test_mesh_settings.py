"""The mesh recipe's settings and passphrase, as people type and save them, and what the daemons get."""

import subprocess
from pathlib import Path

import pytest

RECIPE = Path(__file__).resolve().parents[2] / "packaging" / "examples" / "mesh-node"
SHIPPED = (RECIPE / "etc/default/mesh-node").read_text()


def read(directory: Path, text: str, expression: str = "", encoding: str = "utf-8") -> subprocess.CompletedProcess[str]:
    (directory / "settings").write_bytes(text.encode(encoding))
    return run(directory, f'accept_settings; load_accepted_settings; printf %s "{expression}"')


def run(directory: Path, script: str) -> subprocess.CompletedProcess[str]:
    """Run shell code beside copies of the recipe's scripts, which find the machine's files in ``directory``."""
    for original in (RECIPE / "usr/local/sbin").iterdir():
        text = original.read_text().replace("/etc/default/mesh-node", "settings")
        for folder in ("/etc/", "/var/lib/", "/sys/class/net/"):
            text = text.replace(folder, "./machine/")
        (directory / original.name).write_text(text)
    command = ["sh", "-eufc", f". ./mesh-settings\n{script}", "mesh-node"]
    return subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("lines", "expression", "expected"),
    [
        ("NODE = 8", "$own_address", "10.0.128.8"),
        ("  NODE=8  # the barn", "$NODE", "8"),
        ("export NODE=$((4 + 4))", "$NODE", "8"),
        ("MESH_PORTS = eth1 wlan1 # both", "$MESH_PORTS", "eth1 wlan1"),
        ("MESH_PORTS= # none yet", "$MESH_PORTS", ""),
        ("MESH_ID='Dorf = #1 für alle'", "$MESH_ID", "Dorf = #1 für alle"),
        ("MESH_ID='my$mesh'", "$MESH_ID", "my$mesh"),
        ('MESH_ID="Ann\'s mesh"', "$MESH_ID", "Ann's mesh"),
        ("", "$network", "10.0.128.0/17"),
        ("PREFIX=192.168.5\nPREFIX_LENGTH=22", "$network", "192.168.4.0/22"),
        ("NODE=2", "$UPLINK", "yes"),
        ("NODE=2\nUPLINK=no", "$UPLINK", "no"),
    ],
)
def test_a_setting_is_understood(tmp_path, lines, expression, expected):
    result = read(tmp_path, f"{SHIPPED}NODE=7\n{lines}", expression)
    assert (result.stdout, result.stderr) == (expected, "")


def test_a_file_from_windows_is_understood(tmp_path):
    text = "\ufeff" + SHIPPED.replace("NODE=", "NODE=7").replace("\n", "\r\n")
    assert read(tmp_path, text, "$own_address $MESH_PORTS $network").stdout == "10.0.128.7 eth1 10.0.128.0/17"


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("NODE=", "from 2 to 99"),
        ("NODE=100", "from 2 to 99"),
        ("PREFIX=10.0.128.0", "first three numbers"),
        ("PREFIX_LENGTH=255.255.128.0", "from 8 to 29"),
        ("UPLINK=eth0", "yes or no"),
        ("UPLINK_TEST_HOSTS=example.org", "IPv4 addresses"),
        ("SHARED_NETWORKS=192.168.1.10,192.168.1.11", "separated by spaces"),
        ("SHARED_NETWORKS=192.168.1.10/24", "192.168.1.0/24 for its network"),
        ('MESH_PORTS="eth1', 'NAME="value"'),
        ('MESH_ID="my$mesh"', "NAME='value' if the value has a $"),
        ("MESH_FREQUENCY_MHZ=6", "such as 2412"),
        ("IPV6_ROUTER_PORTS=lan", "not in CLIENT_PORTS"),
        ("CLIENT_PORTS=lan0 eth1", "eth1 is in MESH_PORTS too"),
    ],
)
def test_a_wrong_setting_gets_one_line_with_its_cause(tmp_path, line, cause):
    result = read(tmp_path, f"{SHIPPED}NODE=7\n{line}\n")
    (message,) = result.stderr.splitlines()
    assert cause in message
    assert result.returncode == 1


def test_a_file_in_utf_16_gets_one_line_with_its_cause(tmp_path):
    (message,) = read(tmp_path, f"{SHIPPED}NODE=7\n", encoding="utf-16").stderr.splitlines()
    assert "save it as UTF-8" in message


@pytest.mark.parametrize("name", ["uplink", "UPLNK", "SHARED_NETWORK"])
def test_an_unknown_name_gets_a_warning_but_works_as_a_variable(tmp_path, name):
    result = read(tmp_path, f"{SHIPPED}{name}=7\nNODE=${name}\n", "$NODE")
    assert f"{name} in settings is not a setting" in result.stderr
    assert result.stdout == "7"


def test_a_wired_node_needs_no_settings_for_radios(tmp_path):
    (tmp_path / "machine/eth1").mkdir(parents=True)
    assert read(tmp_path, f"{SHIPPED}NODE=7\nMESH_ID=\nMESH_FREQUENCY_MHZ=\n", "$NODE").stdout == "7"


def test_the_accepted_settings_outlast_a_typo(tmp_path):
    read(tmp_path, f"{SHIPPED}NODE=7\n")
    read(tmp_path, f"{SHIPPED}NODE=8\nUPLINK=Yes\n")
    assert run(tmp_path, "load_accepted_settings; echo $NODE").stdout == "7\n"


@pytest.mark.parametrize("line", ['NODE="7\n8"', 'UPLINK="\nyes"', 'UPLINK_TEST_HOSTS="192.0.2.1\nexample.org"'])
def test_one_good_line_does_not_excuse_the_rest_of_a_value(tmp_path, line):
    result = read(tmp_path, f"{SHIPPED}NODE=7\n{line}\n")
    assert "; set it to" in result.stderr
    assert result.returncode == 1


def test_keepalived_gets_the_test_hosts_on_one_line(tmp_path):
    read(tmp_path, f'{SHIPPED}NODE=2\nUPLINK_TEST_HOSTS="\n192.0.2.1\n\t192.0.2.2\n"\n')
    assert 'reaches 192.0.2.1 192.0.2.2"\n' in run(tmp_path, "sh ./mesh-uplink config").stdout


def test_a_blank_list_of_test_hosts_is_no_failing_test(tmp_path):
    read(tmp_path, f'{SHIPPED}NODE=2\nUPLINK_TEST_HOSTS=" "\n')
    assert "priority 50" in run(tmp_path, "sh ./mesh-uplink config").stdout


@pytest.mark.parametrize(("file", "text", "cause"), [("bridge", "", "is a bridge"), ("type", "65534", "no Ethernet")])
def test_a_port_that_no_bridge_takes_is_refused(tmp_path, file, text, cause):
    read(tmp_path, f"{SHIPPED}NODE=7\n")
    (tmp_path / "machine/odd0").mkdir()
    (tmp_path / "machine/odd0" / file).write_text(text)
    assert cause in read(tmp_path, f"{SHIPPED}NODE=7\nCLIENT_PORTS=odd0\n").stderr
    assert run(tmp_path, "load_accepted_settings; echo $CLIENT_PORTS").stdout == "lan0\n"


def configure_radio(directory: Path, passphrase: str | None) -> subprocess.CompletedProcess[str]:
    read(directory, f"{SHIPPED}NODE=7\n")
    if passphrase is not None:
        (directory / "machine/mesh-node.passphrase").write_bytes(passphrase.encode())
    return run(directory, "sh ./mesh-radio config")


@pytest.mark.parametrize(
    ("saved", "used", "warns"),
    [
        ('Tür "auf" #1 $HOME\n', 'Tür "auf" #1 $HOME', False),
        ("\ufeffopen sesame\r\n\r\n", "open sesame", False),
        ("sesame \n", "sesame ", True),
        ("\tsesame", "\tsesame", True),
        ("\nsesame\n", "\nsesame", True),
    ],
)
def test_a_passphrase_closes_the_radio_link_and_keeps_its_whitespace(tmp_path, saved, used, warns):
    result = configure_radio(tmp_path, saved)
    security = [word for word in result.stdout.split() if word.startswith(("key_mgmt=", "sae_password="))]
    assert security == ["key_mgmt=SAE", f"sae_password={used.encode().hex()}"]
    assert ("whitespace" in result.stderr) == warns
    assert "sesame" not in result.stderr


def test_only_a_missing_passphrase_file_opens_the_radio_link(tmp_path):
    assert "key_mgmt=NONE" in configure_radio(tmp_path, None).stdout
    result = configure_radio(tmp_path, "\n")
    assert (result.returncode, result.stdout) == (1, "")
